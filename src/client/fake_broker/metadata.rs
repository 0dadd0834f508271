//! Metadata requests.

use super::{State, TOPIC, View};
use klamm_model::{BrokerId, ErrorCode, LeaderEpoch};
use klamm_protocol::metadata;

pub(super) fn metadata(state: &State, request: metadata::Request) -> metadata::Response {
    let names: Vec<String> = match request.topics {
        None => vec![TOPIC.into()],
        Some(topics) => topics.into_iter().filter_map(|topic| topic.name).collect(),
    };
    let view = state.view.clone().unwrap_or_else(|| View {
        ports: [Some(state.port), state.led_at]
            .into_iter()
            .flatten()
            .collect(),
        leader: BrokerId(1 + i32::from(state.led_at.is_some())),
        epoch: LeaderEpoch(0),
        controller: BrokerId(1),
    });
    let topics = names.into_iter().map(|name| {
        let known = (name == TOPIC || state.aliases.contains(&name)) && !state.deleted;
        let logs = state.logs.iter().enumerate();
        let partitions = logs.map(|(index, log)| metadata::MetadataResponsePartition {
            error_code: ErrorCode::None,
            partition_index: index as i32,
            leader_id: match log.leaderless {
                true => BrokerId::NONE,
                false => view.leader,
            },
            leader_epoch: view.epoch,
            replica_nodes: vec![BrokerId(1)],
            isr_nodes: vec![BrokerId(1)],
            offline_replicas: vec![],
        });
        metadata::MetadataResponseTopic {
            error_code: match known {
                true => ErrorCode::None,
                false => ErrorCode::UnknownTopicOrPartition,
            },
            name: Some(name),
            topic_id: state.topic_id,
            is_internal: false,
            partitions: if known { partitions.collect() } else { vec![] },
            ..Default::default()
        }
    });
    let brokers = (1..)
        .zip(&view.ports)
        .map(|(id, port)| metadata::MetadataResponseBroker {
            node_id: BrokerId(id),
            host: "127.0.0.1".into(),
            port: i32::from(*port),
            rack: None,
        });
    metadata::Response {
        brokers: brokers.collect(),
        cluster_id: "fake".into(),
        controller_id: view.controller,
        topics: topics.collect(),
        ..Default::default()
    }
}
