//! What a broker accepts for a mirror topic, and from whom.

use klamm::client::{ProducerConfig, ProducerRecord, Resource as Configured};
use klamm::model::{Acl, ErrorCode, Operation, Principal, Resource};
use klamm::protocol::add_partitions_to_txn::{self, AddPartitionsToTxnTopic};
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm::protocol::{init_producer_id, produce};
use klamm::record::{Batch, ProducerStamp};
use klamm_harness::batches;
use klamm_harness::requests::{only_result, produce_request};
use klamm_harness::security::create_user;

use super::*;

pub const WITH_ACLS: [(&str, &str); 3] = [
    ("KLAMM__LISTENERS__NATIVE__AUTHENTICATION", "none,scram"),
    ("KLAMM__SECURITY__AUTHORIZATION", "acls"),
    ("KLAMM__SECURITY__SUPER_USERS", "User:ANONYMOUS"),
];

pub fn copy_request(topic: &str, source: &str, batch: &Batch) -> produce::Request {
    let mut request = produce_request(topic, 0, -1, batch.bytes().clone());
    request.topic_data[0].mirror_source = Some(source.into());
    request.topic_data[0].partition_data[0].expected_offset = batch.header().base_offset;
    request
}

pub async fn set_config(client: &Client, topic: &str, name: &str, value: &str) {
    let change = [(name.into(), AlterConfigOp::Set, Some(value.into()))];
    let topic = Configured::Topic(topic.into());
    client.admin().alter_configs(&topic, &change).await.unwrap();
}

#[tokio::test]
async fn a_copy_needs_its_rights_its_source_and_its_offset() {
    let node = Node::start_with(&WITH_ACLS);
    let (mut admin, mut user) = (wire(&node), wire(&node));
    admin.create_topic("mirror", 1, &[("klamm.mirror.source", "kafka")]);
    admin.create_topic("ordinary", 1, &[]);
    create_user(&mut admin, "app", "password");
    user.log_in("app", "password");
    let client = Client::connect(&*node.address).await.unwrap();
    let allow = async |operation| {
        let acl = Acl::allow(Principal::user("app"), operation, Resource::topic("*"));
        client.admin().create_acls(&[acl]).await.unwrap();
    };
    let mut code = |topic, source, batch: &Batch| {
        only_result(user.call::<produce::Api>(&copy_request(topic, source, batch))).error_code
    };
    let copy = Batch::parse(batches::batch(&["a"])).unwrap();
    allow(Operation::Write).await;
    assert_eq!(
        code("mirror", "kafka", &copy),
        ErrorCode::TopicAuthorizationFailed
    );
    allow(Operation::AlterConfigs).await;
    assert_eq!(code("ordinary", "kafka", &copy), ErrorCode::PolicyViolation);
    assert_eq!(code("mirror", "another", &copy), ErrorCode::PolicyViolation);
    let stamp = ProducerStamp {
        producer_id: 0,
        producer_epoch: 0,
        base_sequence: 0,
    };
    let of_producer = Batch::parse(batches::stamped(&["a"], stamp)).unwrap();
    assert_eq!(
        code("mirror", "kafka", &of_producer),
        ErrorCode::InvalidRecord
    );
    assert_eq!(code("mirror", "kafka", &copy), ErrorCode::None);
    assert_eq!(code("mirror", "kafka", &copy), ErrorCode::UnexpectedOffset);
}

#[tokio::test]
async fn clients_that_write_too_early_wait_for_the_cut_over() {
    let pair = Pair::start();
    let (mut at_source, mut at_target) = pair.wires();
    at_source.create_topic("orders", 1, &[]);
    at_source.append("orders", &["first"]);
    let mirror = pair.mirror("orders");
    let mut running = mirror.run();
    mirror.await_copied(&running);

    let refused = at_target.produce("orders", 0, -1, batches::batch(&["refused"]));
    assert_eq!(refused.error_code, ErrorCode::NotEnoughReplicas);
    assert!(refused.error_message.unwrap().contains("is a mirror"));
    // The marker of a transaction would take an offset too.
    let (_, target) = pair.clients().await;
    let of_transactions =
        target.transactional_producer(ProducerConfig::default(), "creates the topic");
    drop(of_transactions.begin().await.unwrap());
    let identity = at_target.call::<init_producer_id::Api>(&init_producer_id::Request {
        transactional_id: Some("early".into()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    });
    assert_eq!(identity.error_code, ErrorCode::None);
    let added = at_target.call::<add_partitions_to_txn::Api>(&add_partitions_to_txn::Request {
        transactional_id: "early".into(),
        producer_id: identity.producer_id,
        producer_epoch: identity.producer_epoch,
        topics: vec![AddPartitionsToTxnTopic {
            name: "orders".into(),
            partitions: vec![0],
        }],
    });
    assert_eq!(
        added.results[0].results[0].error_code,
        ErrorCode::ConcurrentTransactions
    );

    let producer = target.producer(ProducerConfig::default());
    let early = producer
        .send(ProducerRecord::to("orders").value(b"early"))
        .await
        .unwrap();
    at_source.append("orders", &["last"]);
    tokio::task::spawn_blocking(move || mirror.cut_over())
        .await
        .unwrap();
    assert_eq!(early.await.unwrap().offset, Offset(2));
    assert!(running.wait().success(), "{}", running.log());
}
