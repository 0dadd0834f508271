//! StreamsGroupHeartbeat (KIP-1071). The coordinator names the missing internal topics, and they are created here, with
//! the member's rights and quota.

use super::streams_fields::{
    read_endpoint, read_offsets, read_pairs, read_tasks, read_topology, write_endpoint, write_tasks,
};
use crate::changes::change_one;
use crate::topics::create_topics::{create_implicitly, require_create};
use crate::{ApiContext, Cluster, Session, with_error};
use klamm_engine::group::streams::{
    InternalTopic, Role, ServedPartitions, StatusCode, StreamsHeartbeatAnswer,
    StreamsHeartbeatRequest, Topology,
};
use klamm_engine::group::{self, Answer, ConsumerHeartbeatRequest, TopicPartitions};
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::create_topics::NewTopic;
use klamm_engine::metadata::internal_topics::is_coordinator_topic;
use klamm_engine::metadata::{StreamsConfig, VERSION_OF_QUEUES};
use klamm_model::{ErrorCode, Operation, Refusal, Resource, TopicId};
use klamm_protocol::streams_group_heartbeat::{
    EndpointToPartitions, Request, Response, Status, TopicPartition,
};

/// First version whose clients know the status MISSING_CLIENT_TAGS.
const CLIENT_TAGS_VERSION: i16 = 1;

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let response = heartbeat(context, request, session).await;
    response.unwrap_or_else(|refusal| with_error!(refusal, Response))
}

async fn heartbeat(
    context: &ApiContext,
    request: Request,
    session: &Session,
) -> Result<Response, Refusal> {
    let id = request.group_id.clone();
    session.require(Operation::Read, Resource::group(&id))?;
    let request = read(&context.cluster, request, session)?;
    if let Some(topology) = &request.topology {
        check_topics(topology, session)?;
        enable_streams_groups(&context.cluster, session).await?;
    }
    let request = group::Request::StreamsHeartbeat(Box::new(request));
    let Answer::StreamsHeartbeat(answer) = context.coordinators.ask_group(&id, request).await?
    else {
        return Err(ErrorCode::UnknownServerError.into());
    };
    let mut answer = answer?;
    if let Some(status) = answer
        .statuses
        .iter_mut()
        .find(|it| it.code == StatusCode::MissingInternalTopics)
        && let Err(reason) = create(context, session, &answer.missing_topics).await
    {
        status.detail = format!("{}; {reason}", status.detail);
    }
    if session.predates(CLIENT_TAGS_VERSION) {
        answer
            .statuses
            .retain(|it| it.code != StatusCode::MissingClientTags);
    }
    Ok(response(
        answer,
        &context
            .cluster
            .image()
            .streams_config(&id, &context.replicas.settings.defaults),
    ))
}

fn read(
    cluster: &Cluster,
    request: Request,
    session: &Session,
) -> Result<StreamsHeartbeatRequest, Refusal> {
    Ok(StreamsHeartbeatRequest {
        common: ConsumerHeartbeatRequest {
            owned: read_tasks(&request)?,
            group: request.group_id.into(),
            member: request.member_id.into(),
            epoch: request.member_epoch,
            instance: request.instance_id.map(Into::into),
            rack: request.rack_id.map(Into::into),
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            client_id: session.client_id(),
            client_host: session.host(),
            image: cluster.image(),
            viewer: session.guard.viewer(),
            ..Default::default()
        },
        topology: request.topology.map(read_topology).transpose()?,
        process: request.process_id.map(Into::into),
        endpoint: request.user_endpoint.map(read_endpoint),
        tags: request.client_tags.map(read_pairs),
        offsets: request.task_offsets.map(read_offsets),
        end_offsets: request.task_end_offsets.map(read_offsets),
        endpoints_epoch: request.endpoint_information_epoch,
        requests_shutdown: request.shutdown_application,
    })
}

fn check_topics(topology: &Topology, session: &Session) -> Result<(), Refusal> {
    for name in topology.topics() {
        if is_coordinator_topic(name) {
            let message = format!("A topology can't use the internal topic {name}.");
            return Err(Refusal::new(ErrorCode::StreamsInvalidTopology, message));
        }
        session.require(Operation::Describe, Resource::topic(name))?;
    }
    Ok(())
}

/// A node of an earlier build would skip the group's records, so all must be upgraded. Until then, the member retries.
async fn enable_streams_groups(cluster: &Cluster, session: &Session) -> Result<(), Refusal> {
    if cluster.image().metadata_version() < VERSION_OF_QUEUES {
        let raised = change_one(cluster, session, Change::RaiseVersion(VERSION_OF_QUEUES)).await;
        raised.map_err(|it| Refusal::new(ErrorCode::CoordinatorNotAvailable, it.to_string()))?;
    }
    Ok(())
}

/// Returns the first failure. The next heartbeat tries again.
async fn create(
    context: &ApiContext,
    session: &Session,
    missing: &[InternalTopic],
) -> Result<(), String> {
    let topics = missing.iter().map(|topic| {
        require_create(session, &topic.name)?;
        let configs = topic
            .configs
            .iter()
            .map(|(name, value)| (name.to_string(), Some(value.to_string())));
        Ok(NewTopic {
            name: topic.name.to_string(),
            id: TopicId::random(),
            partitions: topic.partitions,
            replication_factor: match topic.replication_factor {
                0 => -1,
                given => given,
            },
            assignments: Vec::new(),
            configs: configs.collect(),
        })
    });
    for (topic, decided) in missing
        .iter()
        .zip(create_implicitly(context, session, topics).await)
    {
        if let Some(refusal) = decided
            .err()
            .filter(|it| it.code != ErrorCode::TopicAlreadyExists)
        {
            return Err(format!("{} can't be created: {refusal}", topic.name));
        }
    }
    Ok(())
}

fn response(answer: StreamsHeartbeatAnswer, config: &StreamsConfig) -> Response {
    let assignment = answer.common.assignment.as_ref();
    let statuses = answer.statuses.into_iter().map(|it| Status {
        status_code: it.code as i8,
        status_detail: it.detail,
    });
    Response {
        member_id: answer.common.member.to_string(),
        member_epoch: answer.common.epoch,
        heartbeat_interval_ms: answer.common.heartbeat_interval_ms,
        task_offset_interval_ms: config.offset_interval_ms,
        acceptable_recovery_lag: config.recovery_lag,
        status: Some(statuses.collect()),
        active_tasks: assignment.map(|it| write_tasks(it, Role::Active)),
        standby_tasks: assignment.map(|it| write_tasks(it, Role::Standby)),
        warmup_tasks: assignment.map(|_| Vec::new()),
        endpoint_information_epoch: answer.endpoints_epoch,
        partitions_by_user_endpoint: answer
            .endpoints
            .map(|all| all.into_iter().map(served).collect()),
        ..Default::default()
    }
}

fn served(served: ServedPartitions) -> EndpointToPartitions {
    let by_topic = |topics: TopicPartitions| {
        topics
            .into_iter()
            .map(|(name, partitions)| TopicPartition {
                topic: name.to_string(),
                partitions,
            })
            .collect()
    };
    EndpointToPartitions {
        user_endpoint: write_endpoint(served.endpoint),
        active_partitions: by_topic(served.active),
        standby_partitions: by_topic(served.standby),
    }
}
