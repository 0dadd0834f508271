//! Groups whose offsets at the target aren't simply copies.

use klamm::client::GroupOffsets;
use klamm::client::raw::Raw;
use klamm::model::LeaderEpoch;
use klamm::protocol::offset_fetch;

use super::state::{at, await_value};
use super::*;

const CHECK: [&str; 4] = ["cutover", "--quiet", "0s", "--check"];

/// The source has the topic `orders` with 10 records.
fn pair_with_orders() -> Pair {
    let pair = Pair::start();
    let mut at_source = wire(&pair.source);
    at_source.create_topic("orders", 1, &[]);
    at_source.append("orders", &["a"; 10]);
    pair
}

async fn commit(client: &Client, group: &str, offset: i64) {
    client
        .admin()
        .set_group_offsets(group, &at(offset))
        .await
        .unwrap();
}

async fn await_offsets(client: &Client, group: &str, expected: GroupOffsets) {
    await_value(expected, async || {
        client.admin().group_offsets(group).await.unwrap()
    })
    .await;
}

#[tokio::test]
async fn a_group_that_is_ahead_at_the_target_blocks_unless_its_offsets_are_to_be_kept() {
    let pair = pair_with_orders();
    let (source, target) = pair.clients().await;
    commit(&source, "trial", 1).await;
    let mirror = pair.mirror("orders");
    mirror.expect(&CHECK, 0, "It is safe");
    let mut consumer = target.consumer(ConsumerConfig::default());
    consumer.subscribe(["orders"], "trial").unwrap();
    while consumer.position("orders", 0) != Some(Offset(10)) {
        consumer.poll(Duration::from_millis(100)).await.unwrap();
    }
    consumer.close().await.unwrap();
    commit(&source, "trial", 3).await;
    mirror.expect(&["status"], 0, "moved, ahead in 1 partition");
    let blocked = "group trial: has its own offsets at the target, and is ahead in 1 partition";
    mirror.expect(&CHECK, 3, blocked);
    mirror
        .with(&["--keep-offsets", "tri.*"])
        .expect(&CHECK, 0, "It is safe");
    target.admin().delete_group("trial").await.unwrap();
    mirror.cut_over();
    await_offsets(&target, "trial", at(3)).await;
}

#[tokio::test]
async fn a_new_mirror_moves_copies_back_and_deletes_them_but_no_other_offsets() {
    let pair = pair_with_orders();
    let (source, target) = pair.clients().await;
    for group in ["gone", "rewound"] {
        commit(&source, group, 4).await;
    }
    let mirror = pair.mirror("orders");
    mirror.expect(&CHECK, 0, "It is safe");
    commit(&target, "own", 2).await;
    commit(&source, "rewound", 1).await;
    source.admin().delete_group("gone").await.unwrap();
    mirror.cut_over();
    await_offsets(&target, "gone", GroupOffsets::new()).await;
    await_offsets(&target, "rewound", at(1)).await;
    await_offsets(&target, "own", at(2)).await;
}

#[tokio::test]
async fn a_new_mirror_leaves_an_offset_that_was_reset_at_the_target() {
    let pair = pair_with_orders();
    let (source, target) = pair.clients().await;
    commit(&source, "reset", 5).await;
    let mirror = pair.mirror("orders");
    mirror.expect(&CHECK, 0, "It is safe");
    commit(&target, "reset", 2).await;
    let blocked = "group reset: has its own offsets at the target, and is behind in 1 partition";
    mirror.expect(&CHECK, 3, blocked);
    mirror.expect(&["status"], 0, "own offsets, behind in 1 partition");
    mirror.with(&["--keep-offsets", "reset"]).cut_over();
    await_offsets(&target, "reset", at(2)).await;
}

#[tokio::test]
async fn a_copy_that_waits_at_the_targets_end_is_shown_as_behind() {
    let pair = pair_with_orders();
    let (source, _) = pair.clients().await;
    let mirror = pair.mirror("orders");
    commit(&source, "billing", 10).await;
    mirror.expect(&CHECK, 0, "It is safe");
    mirror.expect(&["status"], 0, "same offsets");
    wire(&pair.source).append("orders", &["b"]);
    commit(&source, "billing", 11).await;
    mirror.expect(&["status"], 0, "behind in 1 partition");
}

#[tokio::test]
async fn kafkas_clients_do_not_see_the_mark_of_a_copy() {
    let pair = pair_with_orders();
    let (source, target) = pair.clients().await;
    commit(&source, "billing", 5).await;
    pair.mirror("orders").cut_over();
    let kafka = Client::connect_to_kafka((&*pair.target.kafka).into(), Default::default());
    let mut request = offset_fetch::Request {
        groups: vec![Default::default()],
        ..Default::default()
    };
    (request.groups[0].group_id, request.groups[0].topics) = ("billing".into(), None);
    for (client, epoch) in [
        (target, LeaderEpoch::MIRRORED),
        (kafka.await.unwrap(), LeaderEpoch::NONE),
    ] {
        let response = Raw(&client).call::<offset_fetch::Api>(None, &request).await;
        let found = &response.unwrap().groups[0].topics[0].partitions[0];
        assert_eq!(found.committed_leader_epoch, epoch);
    }
}
