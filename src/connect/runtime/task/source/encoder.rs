//! [`Encoder`]: transforms, converts and checks the records of a source.

use std::collections::HashMap;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use klamm_client::partition_of_key;
use klamm_connect::{Batch, Properties, Record, Result, Text, Value, Warnings};
use klamm_converters::write_json;
use klamm_engine::metadata::MetadataImage;
use klamm_model::{Collect, Timestamp};
use klamm_transforms::Chain;

use super::encoded::{Encoded, EncodedRecord};
use crate::config::SourceConfig;
use crate::offsets::{StoredChange, StoredOffset};
use crate::task::converters::encode;
use crate::task::errors::{Contents, Fault, Retries, Stage};
use crate::task::target::Target;
use crate::task::{Attempt, Converters};

/// What Kafka Connect names as the class when a record can't be produced.
const PRODUCER: &str = "org.apache.kafka.clients.producer.KafkaProducer";

pub struct Encoder<'a> {
    attempt: &'a Attempt<'a>,
    config: &'a SourceConfig,
    chain: Chain,
    converters: Converters,
    warnings: Warnings,
    /// The topics as they are in `image`.
    targets: HashMap<Text, Rc<Target>>,
    image: Arc<MetadataImage>,
    /// When the current batch was polled.
    now: Timestamp,
    /// The average size of a record in the previous batch.
    record_bytes: usize,
}

impl<'a> Encoder<'a> {
    pub fn new(attempt: &'a Attempt<'a>, config: &'a SourceConfig) -> Result<Encoder<'a>> {
        Ok(Encoder {
            attempt,
            config,
            chain: attempt.transforms()?,
            converters: attempt.converters()?,
            warnings: attempt.warnings(),
            targets: HashMap::new(),
            image: attempt.task.host.image(),
            now: Timestamp::now(),
            record_bytes: 0,
        })
    }

    /// Leaves out the records that a transform drops, and those whose errors are tolerated or go to their senders.
    pub async fn encode(&mut self, mut batch: Batch) -> Result<Encoded> {
        let (task, errors) = (self.attempt.task, &self.attempt.errors);
        let image = task.host.image();
        if !image.has_same_topics(&self.image) {
            self.targets.clear();
        }
        (self.image, self.now) = (image, Timestamp::now());
        let count = batch.records.len();
        errors.count("records_read", count);
        let mut encoded = Encoded {
            bytes: Vec::with_capacity(
                (self.record_bytes * count).min(super::QUEUE_BYTES as usize / 4),
            ),
            records: Vec::with_capacity(count),
            set_changes: batch.set_changes.iter().map(StoredChange::new).collect(),
            on_commit: batch.on_commit,
            ..Encoded::default()
        };
        for (index, record) in batch.records.into_iter().enumerate() {
            let original = errors.policy.logs_contents.then(|| record.clone());
            if let Err(fault) = self.add(record, &mut encoded).await {
                if let (Some(refuse), true) = (&mut batch.on_refusal, fault.is_of_record()) {
                    errors.count("total_record_failures", 1);
                    refuse(index, fault.error);
                    continue;
                }
                let place = Place {
                    index,
                    count,
                    end: batch.offsets.last(),
                };
                errors.tolerate(&fault, place, || {
                    original.as_ref().map(contents_of).unwrap_or_default()
                })?;
            }
        }
        errors.check_losses()?;
        self.record_bytes = encoded.bytes.len().div_ceil(count.max(1));
        for (partition, offset) in &batch.offsets {
            encoded.offsets.push(StoredOffset::new(
                &task.config.name,
                partition,
                offset.as_ref(),
            ));
        }
        Ok(encoded)
    }

    fn warn_of_replaced_nulls(&self, record: &Record) {
        let Some(warning) = &self.attempt.task.config.null_warning else {
            return;
        };
        if let Some(Value::Struct(row)) = record.value.value.get("after") {
            for (field, _) in row
                .fields()
                .filter(|(field, value)| value.is_null() && field.schema.default().is_some())
            {
                self.warnings
                    .about(&record.topic)
                    .report_in(&field.name, warning);
            }
        }
    }

    async fn add(&mut self, mut record: Record, encoded: &mut Encoded) -> Result<(), Fault> {
        self.warn_of_replaced_nulls(&record);
        let twin = (record.partition_key.take()).map(|key| record.clone().with_key(*key));
        let Some(record) = self.chain.apply(record)? else {
            return Ok(());
        };
        let (bytes, headers) = (encoded.bytes.len(), encoded.headers.len());
        let mut retries = Retries::default();
        while let Err(fault) = self.convert(&record, encoded).await {
            encoded.bytes.truncate(bytes);
            encoded.headers.truncate(headers);
            Box::pin(self.attempt.errors.await_retry(fault, &mut retries)).await?;
        }
        let has_choice = |added: &mut EncodedRecord| {
            added.partition.is_none() && added.target.topic.partitions.len() > 1
        };
        if let Some((twin, mut added)) =
            twin.and_then(|twin| Some((twin, encoded.records.pop_if(has_choice)?)))
        {
            added.partition = Box::pin(self.partition_of(twin, &added.target)).await?;
            encoded.records.push(added);
        }
        Ok(())
    }

    /// The partition that this record's key would choose.
    async fn partition_of(
        &mut self,
        record: Record,
        target: &Target,
    ) -> Result<Option<i32>, Fault> {
        let Some(Record { key, .. }) = self.chain.apply(record)? else {
            return Ok(None);
        };
        let (mut bytes, mut retries) = (Vec::new(), Retries::default());
        loop {
            match encode(
                &mut self.converters.key,
                Stage::KeyConverter,
                target.name(),
                &key,
                &mut bytes,
            )
            .await
            {
                Ok(span) => {
                    return Ok(span.map(|span| {
                        partition_of_key(&bytes[span], target.topic.partitions.len() as i32)
                    }));
                }
                Err(fault) => self.attempt.errors.await_retry(fault, &mut retries).await?,
            }
        }
    }

    /// The futures of rare cases are boxed, to keep the one that each record needs small.
    async fn convert(&mut self, record: &Record, encoded: &mut Encoded) -> Result<(), Fault> {
        let unwritable = |error| Fault::new(Stage::Produce, PRODUCER, error);
        let topic: &str = &record.topic;
        let previous = encoded
            .records
            .last()
            .map(|it| &it.target)
            .filter(|it| it.name() == topic);
        let target = match previous.or_else(|| self.targets.get(topic)) {
            Some(target) => target.clone(),
            None => Box::pin(self.open(&record.topic))
                .await
                .map_err(unwritable)?,
        };
        let (Converters { key, value, header }, bytes) = (&mut self.converters, &mut encoded.bytes);
        let first_header = encoded.headers.len();
        for it in &record.headers {
            let span = encode(header, Stage::HeaderConverter, topic, &it.data, bytes).await?;
            encoded.headers.push((it.name.clone(), span));
        }
        let converted = EncodedRecord {
            key: encode(key, Stage::KeyConverter, topic, &record.key, bytes).await?,
            value: encode(value, Stage::ValueConverter, topic, &record.value, bytes).await?,
            headers: first_header..encoded.headers.len(),
            partition: record.partition,
            timestamp: record
                .timestamp
                .map(Timestamp)
                .filter(|it| *it != Timestamp::NONE),
            target,
        };
        let mut headers = Vec::new();
        let view = encoded.view(&converted, &mut headers);
        if !converted.target.accepts_at_once(&view, self.now) {
            let check = converted
                .target
                .check(&self.attempt.task.host, &view, self.config.codec);
            Box::pin(check).await.map_err(unwritable)?;
        }
        encoded.records.push(converted);
        Ok(())
    }

    async fn open(&mut self, topic: &Text) -> Result<Rc<Target>> {
        let template = self.config.topic_creation.template_of(topic);
        let target = Rc::new(Target::open(self.attempt, topic, template).await?);
        self.targets.insert(topic.clone(), target.clone());
        Ok(target)
    }
}

pub fn contents_of(record: &Record) -> Contents {
    let [key, value] = [&record.key, &record.value].map(|data| {
        let mut json = Vec::new();
        // Whatever was written before an error is still useful.
        let _ = write_json(data, &mut json);
        json
    });
    Contents::new(Some(&key), Some(&value))
}

/// Says where a record is in the other system, as far as the runtime knows.
struct Place<'a> {
    index: usize,
    count: usize,
    end: Option<&'a (Properties, Option<Properties>)>,
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Nested values are a connector's bookkeeping, and may be long.
        let json = |properties: &Properties| {
            let plain = properties
                .iter()
                .filter(|(_, value)| !value.is_object() && !value.is_array());
            serde_json::to_string(&plain.collect_map()).unwrap_or_default()
        };
        match self.end {
            Some((partition, Some(offset))) => write!(
                f,
                "record {} of the {} before offset {} of {}",
                self.index + 1,
                self.count,
                json(offset),
                json(partition)
            ),
            _ => f.write_str("a record"),
        }
    }
}
