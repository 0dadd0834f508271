//! StreamsGroupDescribe: the topologies, members and tasks of streams groups (KIP-1071).

use std::collections::HashSet;
use std::sync::Arc;

use super::consumer_group_describe::ask_coordinator;
use super::describe_groups::explained;
use super::streams_fields::{write_endpoint, write_offsets, write_pairs, write_tasks};
use crate::access::authorized_operations;
use crate::{Coordinators, Session};
use klamm_engine::group::streams::{DescribedStreams, InternalTopic, Role};
use klamm_engine::group::{self, DescribedConsumer, Partitions};
use klamm_model::{Operation, Refusal};
use klamm_protocol::streams_group_describe::{
    Assignment, DescribedGroup, Member, Request, Response, Subtopology, Topology,
};
use klamm_protocol::streams_group_heartbeat::TopicInfo;

/// The status of a topology's description (KIP-1331), which Kafka only stores with a plugin.
const NOT_STORED: i8 = 1;

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let (mut groups, mut seen) = (Vec::new(), HashSet::new());
    for id in request.group_ids.iter().filter(|id| seen.insert(*id)) {
        let mut group = describe(coordinators, session, id)
            .await
            .unwrap_or_else(|refusal| DescribedGroup {
                error_code: refusal.code,
                error_message: explained(refusal, id),
                group_id: id.clone(),
                ..Default::default()
            });
        if request.include_authorized_operations && group.error_code.is_ok() {
            group.authorized_operations = authorized_operations::of_group(session, id);
        }
        if request.include_topology_description && group.error_code.is_ok() {
            group.topology_description_status = NOT_STORED;
        }
        groups.push(group);
    }
    Response {
        groups,
        ..Default::default()
    }
}

async fn describe(
    coordinators: &Coordinators,
    session: &Session,
    id: &str,
) -> Result<DescribedGroup, Refusal> {
    let request = group::Request::DescribeStreams(id.into(), coordinators.cluster.image());
    let described = ask_coordinator(coordinators, session, id, request).await?;
    let mut streams = described.streams.unwrap_or_default();
    for topic in streams.topology.topics() {
        session.guard.require_unnamed(Operation::Describe, topic)?;
    }
    Ok(DescribedGroup {
        group_id: id.to_owned(),
        group_state: described.state.name().to_owned(),
        group_epoch: described.epoch,
        assignment_epoch: described.target_epoch,
        topology: Some(topology(&streams)),
        members: described
            .members
            .into_iter()
            .map(|it| member(it, &mut streams))
            .collect(),
        assignor_name: Some(described.assignor.to_owned()),
        ..Default::default()
    })
}

fn topology(
    DescribedStreams {
        topology, layout, ..
    }: &DescribedStreams,
) -> Topology {
    let names = |names: &[Arc<str>]| names.iter().map(ToString::to_string).collect();
    let topic = |topic: &InternalTopic| TopicInfo {
        name: topic.name.to_string(),
        partitions: *layout
            .as_ref()
            .and_then(|it| it.partitions.get(&topic.name))
            .unwrap_or(&topic.partitions),
        replication_factor: topic.replication_factor,
        topic_configs: write_pairs(&topic.configs),
    };
    let parts = topology.subtopologies.iter().map(|part| Subtopology {
        subtopology_id: part.id.to_string(),
        source_topics: names(&part.sources),
        repartition_sink_topics: names(&part.repartition_sinks),
        state_changelog_topics: part.changelogs.iter().map(topic).collect(),
        repartition_source_topics: part.repartition_sources.iter().map(topic).collect(),
    });
    Topology {
        epoch: topology.epoch,
        subtopologies: Some(parts.collect()),
    }
}

fn member(
    DescribedConsumer {
        member,
        metadata,
        current,
        target,
    }: DescribedConsumer,
    group: &mut DescribedStreams,
) -> Member {
    let streams = metadata.streams.unwrap_or_default();
    let progress = group.progress.remove(&member).unwrap_or_default();
    Member {
        member_id: member.to_string(),
        member_epoch: current.epoch,
        instance_id: metadata.instance.map(|it| it.to_string()),
        rack_id: metadata.rack.map(|it| it.to_string()),
        client_id: metadata.client_id.to_string(),
        client_host: metadata.client_host.to_string(),
        topology_epoch: streams.topology_epoch,
        process_id: streams.process.to_string(),
        user_endpoint: streams.endpoint.map(write_endpoint),
        client_tags: write_pairs(&streams.tags),
        task_offsets: write_offsets(progress.offsets),
        task_end_offsets: write_offsets(progress.end_offsets),
        assignment: assignment(&current.assigned),
        target_assignment: assignment(&target),
        is_classic: false,
    }
}

fn assignment(tasks: &Partitions) -> Assignment {
    Assignment {
        active_tasks: write_tasks(tasks, Role::Active),
        standby_tasks: write_tasks(tasks, Role::Standby),
        warmup_tasks: Vec::new(),
    }
}
