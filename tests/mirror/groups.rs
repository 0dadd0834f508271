//! Groups whose offsets at the target aren't simply copies.

use klamm::client::GroupOffsets;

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
async fn a_trial_at_the_target_is_named() {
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
    mirror.expect(
        &CHECK,
        0,
        "group trial: has run at the target, and continues ahead",
    );
}

#[tokio::test]
async fn copies_of_a_deleted_group_are_deleted_and_other_offsets_are_named() {
    let pair = pair_with_orders();
    let (source, target) = pair.clients().await;
    commit(&source, "gone", 4).await;
    let running = pair.mirror("orders").run();
    await_offsets(&target, "gone", at(4)).await;
    commit(&target, "own", 2).await;
    source.admin().delete_group("gone").await.unwrap();
    await_offsets(&target, "gone", GroupOffsets::new()).await;
    await_output(&running, "group own: only the target has offsets");
    await_offsets(&target, "own", at(2)).await;
}

#[tokio::test]
async fn an_offset_that_was_committed_at_the_target_is_not_replaced_silently() {
    let pair = pair_with_orders();
    let (source, target) = pair.clients().await;
    commit(&source, "reset", 5).await;
    let mirror = pair.mirror("orders");
    let running = mirror.run();
    await_offsets(&target, "reset", at(5)).await;
    commit(&target, "reset", 2).await;
    // Each takes a round.
    for offset in 1..=3 {
        commit(&source, "witness", offset).await;
        await_offsets(&target, "witness", at(offset)).await;
    }
    assert_eq!(target.admin().group_offsets("reset").await.unwrap(), at(2));
    await_output(&running, "group reset: was committed to at the target");
    drop(running);
    mirror.expect(
        &CHECK,
        0,
        "group reset: the source's offsets have replaced lower ones",
    );
}
