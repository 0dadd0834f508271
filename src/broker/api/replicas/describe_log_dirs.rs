//! DescribeLogDirs: the size of this broker's replicas, and of the disk.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::{Replicas, Session};
use klamm_protocol::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
    Request, Response,
};

pub async fn answer(replicas: &Replicas, request: Request, _: &Session) -> Response {
    let requested = request.topics.as_deref().map(by_topic);
    let is_requested = |topic: &str, partition: i32| match &requested {
        None => true,
        Some(requested) => requested.get(topic).is_some_and(|a| a.contains(&partition)),
    };
    let directory = replicas.partitions.current();
    let mut topics = BTreeMap::<&str, Vec<DescribeLogDirsPartition>>::new();
    for (name, topic) in directory.topics() {
        let wanted = topic.partitions.iter();
        let wanted = wanted.filter(|(index, _)| is_requested(name.as_str(), **index));
        for (index, handle) in wanted {
            let partitions = topics.entry(name.as_str()).or_default();
            partitions.push(DescribeLogDirsPartition {
                partition_index: *index,
                partition_size: i64::try_from(handle.gauges().size_bytes()).unwrap_or(i64::MAX),
                offset_lag: 0,
                is_future_key: false,
            });
        }
    }
    let topics = topics.into_iter().map(|(name, mut partitions)| {
        partitions.sort_by_key(|partition| partition.partition_index);
        DescribeLogDirsTopic {
            name: name.to_owned(),
            partitions,
        }
    });
    let space = replicas.log_dir.space().ok();
    let size = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    let result = DescribeLogDirsResult {
        log_dir: replicas.log_dir.path().display().to_string(),
        topics: topics.collect(),
        total_bytes: space.map_or(-1, |space| size(space.total_bytes)),
        usable_bytes: space.map_or(-1, |space| size(space.usable_bytes)),
        ..Default::default()
    };
    Response {
        results: vec![result],
        ..Default::default()
    }
}

/// Groups the partitions by topic, so that the names, which may be long, are compared less often.
fn by_topic(topics: &[DescribableLogDirTopic]) -> HashMap<&str, HashSet<i32>> {
    let mut partitions = HashMap::<&str, HashSet<i32>>::new();
    for topic in topics {
        partitions
            .entry(&topic.topic)
            .or_default()
            .extend(&topic.partitions);
    }
    partitions
}
