//! A topic's rules for batches, and the stages in which a batch is checked.

use std::sync::Arc;

use super::SchemaValidator;
use crate::Replicas;
use klamm_actors::partition::AppendRefusal;
use klamm_engine::metadata::{self, TimestampType, TopicConfig};
use klamm_model::{Refusal, SchemaRules, Timestamp};
use klamm_record::{
    self as record, Batch, BatchRecords, Checked, Codec, Compression, KeyRule, Limits, RecordError,
    TimestampRule,
};

/// The maximum size of a batch's decompressed records, as a multiple of its topic's limit for batches. It limits the
/// cost of decompression bombs.
const DECOMPRESSION_FACTOR_MAX: usize = 128;

/// A topic's rules for batches.
#[derive(Clone)]
pub(super) struct BatchRules {
    pub limits: Limits,
    /// `None` if the topic stores batches as the producer compressed them.
    compression: Option<Compression>,
    /// With the topic's name. `None` if the topic accepts any record.
    schemas: Option<(Arc<str>, SchemaRules)>,
    /// `None` if the topic ignores the headers for delays.
    delay_ms_max: Option<i64>,
    decompressed_record_bytes_max: Option<usize>,
}

/// How far a batch is checked.
pub(super) enum Stage {
    /// A checker thread has to continue.
    Pending(Checked),
    /// Refused by the schemas that this node knows. Another node may have registered its schema a moment ago.
    UnknownSchema(Batch, AppendRefusal),
    Refused(AppendRefusal),
    Accepted(Batch),
}

impl BatchRules {
    pub fn new(replicas: &Replicas, name: &str, topic: &TopicConfig, now: Timestamp) -> Self {
        let schemas = topic.schema_rules;
        BatchRules {
            limits: limits(replicas, topic, now),
            delay_ms_max: topic.delay_ms_max,
            decompressed_record_bytes_max: topic.decompressed_record_bytes_max,
            compression: compression(topic.compression),
            schemas: (!schemas.is_empty()).then(|| (name.into(), schemas)),
        }
    }

    /// Accepts the batch if that takes neither decompression nor waiting.
    pub fn check_at_once(&self, batch: Checked, validator: &dyn SchemaValidator) -> Stage {
        let is_accepted = |batch: &Batch| {
            let codec = batch.header().attributes.codec();
            let are_valid = |records| {
                let has_schemas = |(topic, rules): &(Arc<str>, SchemaRules)| {
                    validator.accepts_at_once(topic, *rules, &records)
                };
                self.schemas.as_ref().is_none_or(has_schemas) && self.check_delays(&records).is_ok()
            };
            let records = || batch.records(self.limits.held_bytes_max);
            self.compression.is_none_or(|to| codec == Ok(to.codec))
                && (!self.reads_records()
                    || (codec == Ok(Codec::None) && records().is_ok_and(are_valid)))
        };
        match batch {
            Checked::Valid(batch) if is_accepted(&batch) => Stage::Accepted(batch),
            batch => Stage::Pending(batch),
        }
    }

    /// Whether any rule needs the decompressed records.
    fn reads_records(&self) -> bool {
        self.schemas.is_some()
            || self.delay_ms_max.is_some()
            || self.decompressed_record_bytes_max.is_some()
    }

    fn check_decompressed_sizes(&self, records: &BatchRecords) -> Result<(), RecordError> {
        let is_compressed = records.header().attributes.codec() != Ok(Codec::None);
        let Some(max) = self.decompressed_record_bytes_max.filter(|_| is_compressed) else {
            return Ok(());
        };
        match records.largest_size() {
            size if size > max => Err(RecordError::Invalid(format!(
                "a record has {size} bytes, but max.decompressed.message.bytes is {max}"
            ))),
            _ => Ok(()),
        }
    }

    fn check_delays(&self, records: &BatchRecords) -> Result<(), RecordError> {
        let Some(max_ms) = self.delay_ms_max else {
            return Ok(());
        };
        let now = Timestamp::now();
        for (index, record) in records.iter().enumerate() {
            record?
                .due(now, max_ms)
                .map_err(|reason| RecordError::Invalid(format!("record {index}: {reason}")))?;
        }
        Ok(())
    }

    /// Does all remaining checks, and compresses the batch as the topic stores it. This may take long.
    pub fn check(
        &self,
        batch: Checked,
        validator: &dyn SchemaValidator,
    ) -> Result<Stage, RecordError> {
        let batch = match batch {
            Checked::Valid(batch) => batch,
            Checked::Unread(unread) => unread.check()?,
        };
        if self.reads_records() {
            let records = batch.records(self.limits.held_bytes_max)?;
            self.check_decompressed_sizes(&records)?;
            self.check_delays(&records)?;
            let schemas = self.schemas.as_ref();
            match schemas.map_or(Ok(()), |(topic, rules)| {
                validator.validate(topic, *rules, &records)
            }) {
                Ok(()) => {}
                Err(invalid) if invalid.has_unknown_schema => {
                    return Ok(Stage::UnknownSchema(batch, refusal(&invalid.error)));
                }
                Err(invalid) => return Err(invalid.error),
            }
        }
        Ok(Stage::Accepted(match self.compression {
            Some(to) => record::compress_as(batch, to, &self.limits)?,
            None => batch,
        }))
    }
}

pub(super) fn refusal(error: &RecordError) -> AppendRefusal {
    AppendRefusal {
        refusal: Refusal::new(error.code(), error.to_string()),
        records: match error {
            RecordError::Refused(records) => records.first().to_vec(),
            _ => Vec::new(),
        },
    }
}

fn compression(of_topic: metadata::Compression) -> Option<Compression> {
    let (codec, level) = match of_topic {
        metadata::Compression::Producer => return None,
        metadata::Compression::Uncompressed => (Codec::None, None),
        metadata::Compression::Gzip { level } => (Codec::Gzip, Some(level)),
        metadata::Compression::Snappy => (Codec::Snappy, None),
        metadata::Compression::Lz4 { level } => (Codec::Lz4, Some(level)),
        metadata::Compression::Zstd { level } => (Codec::Zstd, Some(level)),
    };
    Some(Compression { codec, level })
}

fn limits(replicas: &Replicas, topic: &TopicConfig, now: Timestamp) -> Limits {
    let settings = &replicas.settings;
    let batch_bytes_max = (topic.max_message_bytes.max(0) as usize).min(settings.batch_bytes_max);
    let held_bytes_max = DECOMPRESSION_FACTOR_MAX * settings.message_max_bytes;
    let of_topic = (DECOMPRESSION_FACTOR_MAX * batch_bytes_max).min(i32::MAX as usize);
    Limits {
        batch_bytes_max,
        records_bytes_max: of_topic.max(held_bytes_max),
        held_bytes_max,
        timestamps: match topic.message_timestamp_type {
            TimestampType::LogAppendTime => TimestampRule::Any,
            TimestampType::CreateTime => TimestampRule::around(
                now,
                topic.message_timestamp_before_max_ms,
                topic.message_timestamp_after_max_ms,
            ),
        },
        keys: match topic.cleanup_policy.compacts() {
            true => KeyRule::Required,
            false => KeyRule::Optional,
        },
    }
}
