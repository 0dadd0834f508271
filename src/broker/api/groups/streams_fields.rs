//! Converts the parts of StreamsGroupHeartbeat and StreamsGroupDescribe from and to the coordinator's types.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::invalid;
use klamm_engine::group::Partitions;
use klamm_engine::group::streams::{
    Copartitioning, Endpoint, InternalTopic, Role, Subtopology, TaskOffsets, Topology,
};
use klamm_model::{Collect, ErrorCode, Refusal};
use klamm_protocol::streams_group_heartbeat::{self as wire, KeyValue, TaskIds, TaskOffset};

pub fn read_topology(topology: wire::Topology) -> Result<Arc<Topology>, Refusal> {
    let subtopologies = topology.subtopologies.into_iter().map(read_subtopology);
    Ok(Arc::new(Topology {
        epoch: topology.epoch,
        subtopologies: subtopologies.collect::<Result<_, _>>()?,
    }))
}

fn read_subtopology(part: wire::Subtopology) -> Result<Subtopology, Refusal> {
    if !part.source_topic_regex.is_empty() {
        return Err(invalid(
            "A streams group can't subscribe by a regular expression. Use group.protocol=classic.",
        ));
    }
    let topic = |it: wire::TopicInfo| InternalTopic {
        name: it.name.into(),
        partitions: it.partitions,
        replication_factor: it.replication_factor,
        configs: read_pairs(it.topic_configs),
    };
    let copartitionings = part
        .copartition_groups
        .into_iter()
        .map(|it| Copartitioning {
            sources: it.source_topics,
            repartition_sources: it.repartition_source_topics,
        });
    Ok(Subtopology {
        id: part
            .subtopology_id
            .parse()
            .map_err(|reason: String| Refusal::new(ErrorCode::StreamsInvalidTopology, reason))?,
        sources: part.source_topics.into_iter().map(Into::into).collect(),
        changelogs: part.state_changelog_topics.into_iter().map(topic).collect(),
        repartition_sinks: part
            .repartition_sink_topics
            .into_iter()
            .map(Into::into)
            .collect(),
        repartition_sources: part
            .repartition_source_topics
            .into_iter()
            .map(topic)
            .collect(),
        copartitionings: copartitionings.collect(),
    })
}

/// The tasks that a member reports as its own.
pub fn read_tasks(request: &wire::Request) -> Result<Option<Partitions>, Refusal> {
    let lists = match (
        &request.active_tasks,
        &request.standby_tasks,
        &request.warmup_tasks,
    ) {
        (None, None, None) => return Ok(None),
        (Some(active), Some(standby), Some(warm_up)) => [
            (Role::Active, active),
            (Role::Standby, standby),
            (Role::Standby, warm_up),
        ],
        _ => {
            return Err(invalid(
                "If one task-type is non-null, all must be non-null.",
            ));
        }
    };
    let mut tasks = Partitions::default();
    for (role, list) in lists {
        for ids in list {
            let id = ids
                .subtopology_id
                .parse()
                .map_err(|reason: String| invalid(reason))?;
            ids.partitions
                .iter()
                .for_each(|number| tasks.insert_task(role, (id, *number)));
        }
    }
    Ok(Some(tasks))
}

pub fn write_tasks(tasks: &Partitions, role: Role) -> Vec<TaskIds> {
    let ids = tasks.tasks(role).into_iter().map(|(id, numbers)| TaskIds {
        subtopology_id: id.to_string(),
        partitions: numbers.iter().copied().collect(),
    });
    ids.collect()
}

pub fn read_offsets(offsets: Vec<TaskOffset>) -> TaskOffsets {
    offsets
        .into_iter()
        .filter_map(|it| Some(((it.subtopology_id.parse().ok()?, it.partition), it.offset)))
        .collect_map()
}

pub fn write_offsets(offsets: TaskOffsets) -> Vec<TaskOffset> {
    let offsets = offsets
        .into_iter()
        .map(|((id, partition), offset)| TaskOffset {
            subtopology_id: id.to_string(),
            partition,
            offset,
        });
    offsets.collect()
}

pub fn read_pairs(pairs: Vec<KeyValue>) -> BTreeMap<Arc<str>, Arc<str>> {
    pairs
        .into_iter()
        .map(|it| (it.key.into(), it.value.into()))
        .collect_map()
}

pub fn write_pairs(pairs: &BTreeMap<Arc<str>, Arc<str>>) -> Vec<KeyValue> {
    let pairs = pairs.iter().map(|(key, value)| KeyValue {
        key: key.to_string(),
        value: value.to_string(),
    });
    pairs.collect()
}

pub fn read_endpoint(wire::Endpoint { host, port }: wire::Endpoint) -> Endpoint {
    Endpoint {
        host: host.into(),
        port,
    }
}

pub fn write_endpoint(Endpoint { host, port }: Endpoint) -> wire::Endpoint {
    wire::Endpoint {
        host: host.to_string(),
        port,
    }
}
