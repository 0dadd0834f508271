//! ACLs that deny something, or that change around the cut-over.

use klamm::model::{Acl, AclFilter, Operation, PatternType, Permission, Principal, Resource};

use super::broker::WITH_ACLS;
use super::state::await_value;
use super::*;

fn allow(user: &str, operation: Operation, topic: &str) -> Acl {
    Acl::allow(Principal::user(user), operation, Resource::topic(topic))
}

fn deny(user: &str, operation: Operation, topic: &str) -> Acl {
    Acl {
        permission: Permission::Deny,
        ..allow(user, operation, topic)
    }
}

async fn await_acls(client: &Client, expected: &[Acl]) {
    let set = std::collections::BTreeSet::from_iter;
    await_value(set(expected.to_vec()), async || {
        set(client
            .admin()
            .describe_acls(&AclFilter::default())
            .await
            .unwrap())
    })
    .await;
}

async fn delete(client: &Client, acls: &[Acl]) {
    for acl in acls {
        client.admin().delete_acls(&acl.into()).await.unwrap();
    }
}

#[tokio::test]
async fn producers_that_are_stopped_at_the_source_keep_their_right_or_are_named() {
    let pair = Pair::start_with(&WITH_ACLS);
    let (source, target) = pair.clients().await;
    create(&source, "orders", 1, &[]).await;
    let granted = [
        allow("ann", Operation::Write, "orders"),
        allow("bob", Operation::All, "orders"),
    ];
    source.admin().create_acls(&granted).await.unwrap();
    let mirror = pair.mirror("orders");
    let _running = mirror.run();
    await_acls(&target, &granted).await;
    delete(&source, &granted).await;
    let denied = [deny("eve", Operation::Write, "orders")];
    source.admin().create_acls(&denied).await.unwrap();
    let kept = ["ann", "bob"].map(|user| allow(user, Operation::Write, "orders"));
    await_acls(&target, &[&kept[..], &denied].concat()).await;
    let output = mirror.cut_over();
    for note in [
        "ann may write to topic orders",
        "eve is denied writing to topic orders",
    ] {
        assert!(output.contains(note), "{output}");
    }
}

#[tokio::test]
async fn all_denials_are_copied_but_no_acl_of_a_topic_that_is_cut_over() {
    let pair = Pair::start_with(&WITH_ACLS);
    let (source, target) = pair.clients().await;
    for topic in ["first", "second"] {
        create(&source, topic, 1, &[]).await;
    }
    let general = [
        allow("bob", Operation::Read, "*"),
        Acl {
            pattern_type: PatternType::Prefixed,
            ..deny("bob", Operation::Read, "secret-")
        },
    ];
    let of_first = [
        allow("ann", Operation::Read, "first"),
        deny("ann", Operation::Write, "first"),
    ];
    let all = [&general[..], &of_first].concat();
    source.admin().create_acls(&all).await.unwrap();
    pair.mirror("first").cut_over();
    await_acls(&target, &all).await;
    delete(&target, &of_first).await;
    for topics in ["second", ".*"] {
        pair.mirror(topics)
            .expect(&["cutover", "--quiet", "0s", "--check"], 0, "It is safe");
        await_acls(&target, &general).await;
    }
}
