//! AlterReplicaLogDirs. A broker has only one directory, which already contains all its replicas.

use std::collections::BTreeMap;

use crate::{Replicas, Session};
use klamm_engine::metadata::MetadataImage;
use klamm_model::{BrokerId, ErrorCode};
use klamm_protocol::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, Request, Response,
};

pub async fn answer(replicas: &Replicas, request: Request, _: &Session) -> Response {
    let image = replicas.cluster.image();
    let own = replicas.log_dir.path().display().to_string();
    let results = requested_dirs(&request)
        .into_iter()
        .map(|(topic, partitions)| {
            let is_here = |partition| is_replica(&image, replicas.cluster.node, topic, partition);
            let result = |(partition_index, path): (i32, &str)| AlterReplicaLogDirPartitionResult {
                partition_index,
                error_code: match path == own {
                    false => ErrorCode::LogDirNotFound,
                    true if is_here(partition_index) => ErrorCode::None,
                    true => ErrorCode::ReplicaNotAvailable,
                },
            };
            AlterReplicaLogDirTopicResult {
                topic_name: topic.to_owned(),
                partitions: partitions.into_iter().map(result).collect(),
            }
        });
    Response {
        results: results.collect(),
        ..Default::default()
    }
}

/// The directory for each partition of each topic. If a partition has several, the last one counts.
fn requested_dirs(request: &Request) -> BTreeMap<&str, BTreeMap<i32, &str>> {
    let mut dirs = BTreeMap::<&str, BTreeMap<i32, &str>>::new();
    for dir in &request.dirs {
        for topic in &dir.topics {
            let partitions = topic.partitions.iter();
            let partitions = partitions.map(|partition| (*partition, &*dir.path));
            dirs.entry(&topic.name).or_default().extend(partitions);
        }
    }
    dirs
}

fn is_replica(image: &MetadataImage, node: BrokerId, topic: &str, partition: i32) -> bool {
    let topic = image.topic_by_name(topic);
    let partition = topic.and_then(|topic| topic.partition(partition));
    partition.is_some_and(|partition| partition.replicas.contains(&node))
}
