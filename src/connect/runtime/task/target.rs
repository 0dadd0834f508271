//! [`Target`]: a topic that a task writes, and which records it accepts.
//!
//! A broker refuses a whole batch, which aborts the transaction. So each record is checked before it is sent, by the broker's
//! own functions, and one that would be refused becomes an error of that record alone.

use std::sync::Arc;
use std::time::Instant;

use klamm_client::ProducerRecord;
use klamm_connect::{Error, Result};
use klamm_engine::metadata::internal_topics::InternalTopic;
use klamm_engine::metadata::{TimestampType, Topic, TopicConfig};
use klamm_model::{ErrorCode, Operation, Resource, Timestamp, TopicName};
use klamm_protocol::ApiKey;
use klamm_protocol::create_topics::{CreatableTopic, CreatableTopicConfig, Request};
use klamm_record::{
    Batch, BatchBuilder, BatchHeader, Codec, KeyRule, Limits, ProducerStamp, RecordError,
    TimestampRule,
};

use super::{Attempt, Host};
use crate::config::TopicTemplate;

/// Larger batches would hold up the other clients of a broker's thread.
const BATCH_BYTES_MAX: usize = 256 * 1024;
/// How long the creation of a topic waits for its leaders on this node.
const CREATION_TIMEOUT_MS: i32 = 5_000;

/// Fails for the brokers' own topics, and for names that would stand in their way.
pub fn check_writable(topic: &str) -> Result<()> {
    match InternalTopic::named(&topic.replace('.', "_")) {
        Some(internal) => Err(Error::fatal(format!(
            "connectors can't write the internal topic {}",
            internal.name
        ))),
        None => Ok(()),
    }
}

pub struct Target {
    pub topic: Arc<Topic>,
    /// The size of the batches for it, which leaves room for what compression may add.
    pub batch_bytes: usize,
    /// What the broker accepts.
    pub batch_bytes_max: usize,
    config: TopicConfig,
}

impl Target {
    /// Checks the user's rights, and creates the topic from the template if it is missing. An invalid name is a data error.
    pub(super) async fn open(
        attempt: &Attempt<'_>,
        name: &str,
        template: Option<&TopicTemplate>,
    ) -> Result<Target> {
        name.parse::<TopicName>().map_err(Error::data)?;
        check_writable(name)?;
        attempt
            .rights
            .require(Operation::Write, Resource::topic(name))?;
        let host = &attempt.task.host;
        if host.image().topic_by_name(name).is_none()
            && host.current_image().await?.topic_by_name(name).is_none()
        {
            let disabled = || {
                Error::fatal(format!(
                    "topic {name} doesn't exist, and topic.creation.enable is false"
                ))
            };
            create(attempt, name, template.ok_or_else(disabled)?).await?;
            host.current_image().await?;
        }
        Target::find(host, name)
    }

    /// An existing topic, whatever the user's rights are.
    pub fn find(host: &Host, name: &str) -> Result<Target> {
        let topic = host.image().topic_by_name(name).cloned();
        let topic = topic.ok_or_else(|| Error::retriable(format!("topic {name} was deleted")))?;
        let replicas = &host.context().replicas;
        let config = TopicConfig::of(&topic, &replicas.defaults());
        let batch_bytes_max =
            (config.max_message_bytes.max(0) as usize).min(replicas.settings.batch_bytes_max);
        Ok(Target {
            topic,
            batch_bytes: (batch_bytes_max / 2).min(BATCH_BYTES_MAX),
            batch_bytes_max,
            config,
        })
    }

    pub fn name(&self) -> &str {
        self.topic.name.as_str()
    }

    /// Whether the record is valid, if that can be seen without encoding it. `false` decides nothing.
    pub fn accepts_at_once(&self, record: &ProducerRecord<'_>, now: Timestamp) -> bool {
        let is_timely = |timestamp: Timestamp| match self.timestamps(now) {
            TimestampRule::Any => true,
            TimestampRule::Within { earliest, latest } => (earliest..=latest).contains(&timestamp),
        };
        BatchBuilder::record_size_max(record.key, record.value, record.headers) + BatchHeader::LEN
            <= self.batch_bytes
            && (record.key.is_some() || !self.config.cleanup_policy.compacts())
            && record
                .partition
                .is_none_or(|it| self.topic.partition(it).is_some())
            && record.timestamp.is_none_or(|it| it.0 >= 0 && is_timely(it))
            && self.config.schema_rules.is_empty()
    }

    /// Fails with a data error if the topic would refuse the record.
    pub async fn check(
        &self,
        host: &Host,
        record: &ProducerRecord<'_>,
        codec: Codec,
    ) -> Result<()> {
        let name = self.name();
        if let Some(partition) = record
            .partition
            .filter(|it| self.topic.partition(*it).is_none())
        {
            return Err(Error::data(format!(
                "topic {name} has no partition {partition}"
            )));
        }
        if let Some(timestamp) = record.timestamp.filter(|it| it.0 < 0) {
            return Err(Error::data(format!(
                "its timestamp {timestamp} is negative"
            )));
        }
        let batch = self
            .batch_of(record, Codec::None)
            .map_err(|error| self.refusal(error))?;
        if codec != Codec::None {
            self.batch_of(record, codec)
                .map_err(|error| self.refusal(error))?;
        }
        let rules = self.config.schema_rules;
        if !rules.is_empty() {
            let records = batch
                .records(usize::MAX)
                .map_err(|error| self.refusal(error))?;
            let validate = || {
                host.context()
                    .replicas
                    .schemas
                    .validate(name, rules, &records)
            };
            let mut validated = validate();
            if validated
                .as_ref()
                .is_err_and(|invalid| invalid.has_unknown_schema)
            {
                host.catch_up_with_schemas().await?;
                validated = validate();
            }
            validated.map_err(|invalid| self.refusal(invalid.error))?;
        }
        Ok(())
    }

    /// A valid batch of this record alone.
    fn batch_of(&self, record: &ProducerRecord<'_>, codec: Codec) -> Result<Batch, RecordError> {
        let now = Timestamp::now();
        let mut builder = BatchBuilder::default();
        builder.append(
            record.timestamp.unwrap_or(now),
            record.key,
            record.value,
            record.headers,
        );
        let limits = Limits {
            batch_bytes_max: self.batch_bytes_max,
            records_bytes_max: self.batch_bytes_max,
            held_bytes_max: self.batch_bytes_max,
            timestamps: self.timestamps(now),
            keys: match self.config.cleanup_policy.compacts() {
                true => KeyRule::Required,
                false => KeyRule::Optional,
            },
        };
        klamm_record::validate(builder.build(codec, ProducerStamp::NONE)?, &limits)
    }

    fn timestamps(&self, now: Timestamp) -> TimestampRule {
        let config = &self.config;
        match config.message_timestamp_type {
            TimestampType::LogAppendTime => TimestampRule::Any,
            TimestampType::CreateTime => TimestampRule::around(
                now,
                config.message_timestamp_before_max_ms,
                config.message_timestamp_after_max_ms,
            ),
        }
    }

    fn refusal(&self, error: RecordError) -> Error {
        let reason = match &error {
            RecordError::TooLarge { size, size_max } => {
                format!("it takes {size} bytes, but max.message.bytes allows {size_max}")
            }
            RecordError::Refused(records) if !records.is_empty() => {
                records.first()[0].fault.to_string()
            }
            _ => error.to_string(),
        };
        Error::data(format!("topic {} refuses it: {reason}", self.name()))
    }
}

/// The broker's handler checks the user's quota, and audits the change.
async fn create(attempt: &Attempt<'_>, name: &str, template: &TopicTemplate) -> Result<()> {
    attempt.rights.require_creation(name)?;
    let configs = template.configs.iter();
    let configs = configs.map(|(name, value)| CreatableTopicConfig {
        name: name.clone(),
        value: Some(value.clone()),
    });
    let request = Request {
        topics: vec![CreatableTopic {
            name: name.to_owned(),
            num_partitions: template.partitions,
            replication_factor: template.replication_factor,
            assignments: Vec::new(),
            configs: configs.collect(),
        }],
        timeout_ms: CREATION_TIMEOUT_MS,
        validate_only: false,
    };
    let session =
        attempt
            .quota
            .session()
            .for_request(ApiKey::CreateTopics, i16::MAX, Instant::now());
    let response = klamm_api::create_topics(attempt.task.host.context(), request, &session).await;
    let mut results = response.topics.into_iter();
    let Some(refused) = results.find(|it| {
        !matches!(
            it.error_code,
            ErrorCode::None | ErrorCode::TopicAlreadyExists
        )
    }) else {
        return Ok(());
    };
    let reason = refused
        .error_message
        .unwrap_or_else(|| refused.error_code.to_string());
    let message = format!("can't create topic {name}: {reason}");
    let brokers = attempt.task.host.image().brokers().len();
    let lacks_live_brokers = refused.error_code == ErrorCode::InvalidReplicationFactor
        && i64::from(template.replication_factor) <= brokers as i64;
    Err(
        match refused.error_code.is_retriable() || lacks_live_brokers {
            true => Error::retriable(message),
            false => Error::fatal(message),
        },
    )
}
