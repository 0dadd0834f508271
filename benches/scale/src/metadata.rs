//! What the metadata of many partitions cost, without any node.

use std::sync::Arc;
use std::time::Instant;

use klamm_engine::metadata::change::Change;
use klamm_model::{PartitionId, Uptime};
use klamm_platform::platform;

use crate::controller::{Controller, TOPIC_PARTITIONS, topic_id};

const CHANGES: usize = 10_000;

/// A table in Markdown.
pub fn measure(nodes: usize, partitions: usize) -> String {
    let resident_mib = || platform().rss_kib(std::process::id()).unwrap_or(0) / 1024;
    let (before, began) = (resident_mib(), Instant::now());
    let mut controller = Controller::new();
    for node in 0..nodes {
        controller.register(node, 0);
    }
    controller.step(Uptime(0), &mut |_| ());
    controller.create_topics(partitions, &mut |_| ());
    let (created, mib) = (began.elapsed(), resident_mib() - before);

    let began = Instant::now();
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..CHANGES {
        let earlier = Arc::clone(&controller.image);
        let id = PartitionId {
            topic_id: topic_id(random.usize(..partitions / TOPIC_PARTITIONS)),
            partition: random.i32(0..TOPIC_PARTITIONS as i32),
        };
        let now = earlier.partition(id).expect("it was created");
        let change = Change::ChangeLeader {
            partition: id,
            leader: now.leader,
            seen: now.leader_epoch,
        };
        controller.decide(&change, &mut |_| ());
        let deltas = controller.image.topics_changed_since(&earlier);
        assert_eq!(deltas.flat_map(|it| it.changed_partitions()).count(), 1);
    }
    let change = began.elapsed() / CHANGES as u32;
    let snapshot = rmp_serde::to_vec_named(&*controller.image).expect("an image can be encoded");
    format!(
        "| The metadata of {partitions} partitions, in topics of {TOPIC_PARTITIONS}, on {nodes} nodes | |\n|---|---|\n\
         | placing and creating them | {created:.1?} |\n\
         | memory | {mib} MiB |\n\
         | deciding and replaying one change, and finding it in the new image | {change:.1?} |\n\
         | a snapshot | {} MB |\n",
        snapshot.len() / 1_000_000
    )
}
