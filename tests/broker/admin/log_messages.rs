//! What the broker's log says about changes.

use klamm::client::{Client, Resource};
use klamm::model::{Acl, Host, Operation, PatternType, Permission, Principal, ResourceType};
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm_harness::Setup;

#[tokio::test]
async fn changes_of_the_metadata_are_logged_in_sentences() {
    let broker = Setup::new().start();
    let client = Client::connect(&*broker.address.to_string()).await;
    let admin = client.unwrap().admin();
    (broker.connect()).create_topic("orders", 2, &[("retention.ms", "5000")]);
    let id = admin.describe_topic("orders").await.unwrap().id;
    admin.create_partitions("orders", 3).await.unwrap();
    let set = |key: &str, value: &str| (key.into(), AlterConfigOp::Set, Some(value.into()));
    let reset = ("retention.ms".into(), AlterConfigOp::Delete, None);
    let (topic, changes) = (
        Resource::Topic("orders".into()),
        [set("segment.ms", "9"), reset],
    );
    admin.alter_configs(&topic, &changes).await.unwrap();
    admin.delete_topic("orders").await.unwrap();

    broker.wait_for_log(&format!("deleted topic orders (id {id})"));
    let log = broker.log();
    for sentence in [
        "registered broker 1",
        &format!(
            "created topic orders (id {id}) with 2 partitions, replication factor 1, retention.ms=5000"
        ),
        "added 1 partition to topic orders",
        "changed the configs of topic orders: segment.ms=9, retention.ms reset to its default",
    ] {
        assert!(log.contains(sentence), "{sentence}:\n{log}");
    }
    assert!(!log.contains("BrokerId("), "{log}");
}

#[tokio::test]
async fn names_that_users_choose_stay_within_their_line() {
    let setup = Setup::new().with("security.authorization", r#""acls""#);
    let broker = setup
        .with("security.super_users", r#""User:ANONYMOUS""#)
        .start();
    let client = Client::connect(&*broker.address.to_string()).await;
    let acl = Acl {
        resource_type: ResourceType::Group,
        pattern_type: PatternType::Prefixed,
        resource_name: "shop\r\n[ERROR klamm] forged".into(),
        principal: Principal::user("eve\u{202e}"),
        host: Host::any(),
        operation: Operation::Read,
        permission: Permission::Allow,
    };
    client.unwrap().admin().create_acls(&[acl]).await.unwrap();
    let line = broker.wait_for_log("forged");
    assert!(
        line.contains("created the ACL that allows User:eve"),
        "{line}"
    );
    assert!(line.is_ascii() && !line.contains('\r'), "{line}");
}
