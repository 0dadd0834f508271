//! CreateTopics. The response is sent when the partitions accept records, or after the timeout.

use crate::configs::described_config::describe_entry;
use crate::{ApiContext, Session, change_partitions, invalid, wait_time, with_error};
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_engine::metadata::create_topics::NewTopic;
use klamm_engine::metadata::{MetadataCommand, TopicConfig};
use klamm_model::{ErrorCode, Operation, Refusal, Resource, TopicId};
use klamm_protocol::create_topics::{
    CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, Request, Response,
};
use klamm_protocol::describe_quorum::METADATA_TOPIC;
use klamm_security::quotas::OverQuota;

/// How long a Metadata request waits for the topics that it creates.
const AUTO_CREATION_TIMEOUT_MS: i32 = 5_000;
/// First version with THROTTLING_QUOTA_EXCEEDED.
const QUOTA_VERSION: i16 = 6;

/// Creates topics with the rights and the quota of the session's caller.
pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let intent = Intent::from_flag(request.validate_only);
    let names: Vec<String> = request.topics.iter().map(|t| t.name.clone()).collect();
    let topics = request.topics.into_iter().map(|topic| {
        require_create(session, &topic.name)?;
        Ok(new_topic(topic))
    });
    let over_quota = session.over_quota(QUOTA_VERSION);
    let topics = creatable(context, topics);
    let decided = change_partitions(&context.cluster, session, over_quota, intent, topics).await;
    if intent == Intent::Apply {
        await_leaders(context, &decided, request.timeout_ms).await;
    }
    let topics = names.into_iter().zip(decided);
    Response {
        topics: topics
            .map(|(name, decided)| result(context, session, name, decided))
            .collect(),
        ..Default::default()
    }
}

/// Fails if the caller may not create this topic.
pub fn require_create(session: &Session, name: &str) -> Result<(), Refusal> {
    let topic = Resource::topic(name);
    session
        .guard
        .require_unless(Operation::Create, Operation::Create, topic)
}

/// Creates topics for a Metadata request: `auto.create.topics.enable`.
pub async fn auto_create(context: &ApiContext, session: &Session, names: &[&str]) {
    let decided = create_implicitly(
        context,
        session,
        names.iter().map(|name| Ok(with_defaults(name))),
    )
    .await;
    for refusal in decided.iter().filter_map(|decided| decided.as_ref().err()) {
        log::debug!("can't create a topic automatically: {refusal}");
    }
    await_leaders(context, &decided, AUTO_CREATION_TIMEOUT_MS).await;
}

/// Creates topics as a side effect of a request, as far as the caller's quota allows.
pub async fn create_implicitly(
    context: &ApiContext,
    session: &Session,
    topics: impl Iterator<Item = Result<NewTopic, Refusal>>,
) -> Vec<Decided> {
    let topics = creatable(context, topics);
    change_partitions(
        &context.cluster,
        session,
        OverQuota::Skip,
        Intent::Apply,
        topics,
    )
    .await
}

/// Asks the active controller whether a topic exists. This node may not have heard of it yet.
pub async fn is_topic_created(context: &ApiContext, name: &str) -> Result<bool, Refusal> {
    let change = Change::CreateTopics(vec![with_defaults(name)]);
    let controller = &context.cluster.controller;
    let decided = controller.change(change, Intent::ValidateOnly).await?;
    Ok(matches!(&decided[..], [Err(refusal)] if refusal.code == ErrorCode::TopicAlreadyExists))
}

fn with_defaults(name: &str) -> NewTopic {
    NewTopic {
        name: name.to_owned(),
        id: TopicId::random(),
        partitions: -1,
        replication_factor: -1,
        assignments: Vec::new(),
        configs: Vec::new(),
    }
}

/// Applies the rules for internal topics.
fn creatable(
    context: &ApiContext,
    topics: impl Iterator<Item = Result<NewTopic, Refusal>>,
) -> Vec<Result<NewTopic, Refusal>> {
    let check = |topic: NewTopic| match &*topic.name {
        // DescribeQuorum uses this name for the log of the metadata.
        METADATA_TOPIC => {
            let message = format!("Creation of internal topic {METADATA_TOPIC} is prohibited.");
            Err(invalid(message))
        }
        _ => context.with_internal_settings(topic),
    };
    topics.map(|topic| topic.and_then(check)).collect()
}

fn new_topic(topic: CreatableTopic) -> NewTopic {
    let assignments = topic.assignments.into_iter();
    let configs = topic.configs.into_iter();
    NewTopic {
        name: topic.name,
        id: TopicId::random(),
        partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: assignments
            .map(|a| (a.partition_index, a.broker_ids))
            .collect(),
        configs: configs.map(|config| (config.name, config.value)).collect(),
    }
}

/// Waits until the leaders of new partitions on this broker accept records.
pub async fn await_leaders(context: &ApiContext, decided: &[Decided], timeout_ms: i32) {
    let image = context.cluster.image();
    let mut ready = Vec::new();
    for command in decided.iter().flatten().flatten() {
        let (id, first, partitions) = match command {
            MetadataCommand::CreateTopic { id, partitions, .. } => (id, 0, partitions),
            MetadataCommand::AddPartitions {
                id,
                first,
                partitions,
            } => (id, *first, partitions),
            _ => continue,
        };
        let Some(topic) = image.topic(*id) else {
            continue;
        };
        let led_here = (first..)
            .zip(partitions)
            .filter(|(_, replicas)| replicas.first() == Some(&context.cluster.node));
        ready.extend(led_here.map(|(partition, _)| topic.partition_id(partition)));
    }
    // After the timeout the request still succeeds, since the topics exist.
    let _ = tokio::time::timeout(
        wait_time(timeout_ms),
        context.replicas.partitions.settled(ready),
    )
    .await;
}

fn result(
    context: &ApiContext,
    session: &Session,
    name: String,
    decided: Decided,
) -> CreatableTopicResult {
    let refusal = decided.as_ref().err().cloned();
    let mut result = with_error!(refusal, CreatableTopicResult, name: name);
    for command in decided.iter().flatten() {
        describe(context, session, &mut result, command);
    }
    result
}

fn describe(
    context: &ApiContext,
    session: &Session,
    result: &mut CreatableTopicResult,
    command: &MetadataCommand,
) {
    let MetadataCommand::CreateTopic {
        name,
        id,
        partitions,
        configs,
    } = command
    else {
        return;
    };
    result.topic_id = *id;
    if !session.allows(Operation::DescribeConfigs, Resource::topic(&result.name)) {
        result.topic_config_error_code = ErrorCode::TopicAuthorizationFailed;
        return;
    }
    result.num_partitions = partitions.len() as i32;
    result.replication_factor = partitions.first().map_or(0, Vec::len) as i16;
    let defaults = context.replicas.defaults();
    let defaults = defaults.for_topic(name, *id);
    let entries = TopicConfig::describe(configs, &defaults);
    let described = entries.map(|entry| {
        let described = describe_entry(&entry);
        CreatableTopicConfigs {
            name: described.name,
            value: described.value,
            read_only: described.read_only,
            config_source: described.config_source,
            is_sensitive: described.is_sensitive,
        }
    });
    result.configs = described.collect();
}
