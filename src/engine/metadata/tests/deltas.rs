//! The differences between two images, compared with those that a look at every partition finds.

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use klamm_model::{PartitionId, TopicId};

/// Enough for three levels of the map.
const TOPICS: u128 = 400;

/// The changed topics, whether they exist, and the numbers of their changed partitions.
type Differences = Vec<(TopicId, bool, Vec<i32>)>;

fn create(number: u128, partitions: usize) -> MetadataCommand {
    MetadataCommand::CreateTopic {
        name: format!("topic.{number}").parse().unwrap(),
        id: topic_id(number),
        partitions: vec![brokers(&[1, 2]); partitions],
        configs: BTreeMap::new(),
    }
}

/// Every hundredth topic has several chunks of partitions.
fn large_image() -> MetadataImage {
    let size = |number| if number % 100 == 0 { 300 } else { 2 };
    image(&Vec::from_iter((0..TOPICS).map(|n| create(n, size(n)))))
}

fn command(image: &MetadataImage, (kind, topic, number): (u8, u128, i32)) -> MetadataCommand {
    let id = topic_id(topic);
    let count = image.topic(id).map_or(1, |it| it.partitions.len() as i32);
    let partition = PartitionId {
        topic_id: id,
        partition: number % count,
    };
    let change = PartitionChange {
        partition: partition.partition,
        seen: image
            .partition(partition)
            .map(|it| it.partition_epoch)
            .unwrap_or_default(),
        replicas: Some(brokers(&[1, 2, 3, 4, 5][..2 + number as usize % 4]).into()),
        ..PartitionChange::default()
    };
    match kind {
        0 => create(topic, 1),
        1 => MetadataCommand::DeleteTopic { id },
        2 => MetadataCommand::AddPartitions {
            id,
            first: count,
            partitions: vec![brokers(&[2]); number as usize],
        },
        _ => MetadataCommand::ChangePartitions {
            topic: id,
            changes: vec![change],
        },
    }
}

fn by_deltas(before: &MetadataImage, after: &MetadataImage) -> Differences {
    let numbers = |delta: TopicDelta| {
        delta
            .changed_partitions()
            .map(|(number, _)| number)
            .collect()
    };
    let deltas = after.topics_changed_since(before);
    deltas
        .map(|it| (it.id, it.after.is_some(), numbers(it)))
        .collect()
}

fn by_scan(before: &MetadataImage, after: &MetadataImage) -> Differences {
    let numbers = |topic: &Topic| {
        let is_new = |(number, now): &(i32, &Partition)| {
            before.partition(topic.partition_id(*number)) != Some(now)
        };
        topic
            .partitions
            .numbered()
            .filter(is_new)
            .map(|(number, _)| number)
            .collect()
    };
    (0..2 * TOPICS)
        .map(topic_id)
        .filter(|id| before.topic(*id) != after.topic(*id))
        .map(|id| match after.topic(id) {
            Some(topic) => (id, true, numbers(topic)),
            None => (id, false, Vec::new()),
        })
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        cases: 48,
        rng_seed: prop::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn deltas_and_indexes_agree_with_a_scan(
        steps in vec((0..5u8, prop_oneof![0..2 * TOPICS, Just(100), Just(200)], 0..300i32), 0..200),
    ) {
        let first = large_image();
        let mut image = first.clone();
        for step in steps {
            image.replay(&command(&image, step));
        }
        let expected = by_scan(&first, &image);
        prop_assert_eq!(&by_deltas(&first, &image), &expected);

        // A snapshot shares nothing with earlier images, and its indexes are built anew.
        let written = rmp_serde::to_vec_named(&image).unwrap();
        let read: MetadataImage = rmp_serde::from_slice(&written).unwrap();
        prop_assert_eq!(by_deltas(&first, &read), expected);
        prop_assert!(read == image);
        for broker in (1..=5).map(BrokerId) {
            prop_assert_eq!(image.replica_counts(broker).replicas, image.partitions_on(broker).count());
        }
    }
}

#[test]
fn a_change_copies_only_the_partitions_near_it() {
    let before = large_image();
    let mut after = before.clone();
    after.replay(&command(&before, (3, 100, 7)));
    let all = |image: &MetadataImage| {
        Vec::from_iter(
            image
                .partitions_on(BrokerId(1))
                .map(|(_, _, it)| std::ptr::from_ref(it)),
        )
    };
    let copied = std::iter::zip(all(&before), all(&after)).filter(|(a, b)| a != b);
    assert_eq!(copied.count(), 128);
}
