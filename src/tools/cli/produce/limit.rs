//! Checks a record against the limits of its topic before it is sent: its size, and its age.

use std::cell::Cell;

use klamm_client::{Client, ProducerRecord, Resource};
use klamm_inspect::units::age;
use klamm_model::{Operation, Timestamp};
use klamm_record::{BatchBuilder, BatchHeader, ProducerStamp};

use super::entry::Entry;
use super::{Args, source_name};
use crate::output::warn;

pub struct Limits {
    /// `max.message.bytes`, which limits a batch as it is sent.
    pub bytes_max: usize,
    /// `None` if no record is deleted for its own timestamp, and after the warning.
    retention_ms: Cell<Option<i64>>,
}

impl Limits {
    /// No limit if the config can't be read: then the producer reports the cause.
    pub async fn of_topic(args: &Args, client: &Client) -> Limits {
        // Asking without the right would be logged as a denial, and then suggested as an ACL.
        let topic = klamm_model::Resource::topic(&args.topic);
        let (admin, describe) = (client.admin(), Operation::DescribeConfigs);
        let resource = Resource::Topic(args.topic.clone());
        let configs = match args.bootstrap.is_denied(&admin, describe, topic).await {
            true => Vec::new(),
            false => admin.describe_configs(&resource).await.unwrap_or_default(),
        };
        let value = |name: &str| {
            let config = configs.iter().find(|it| it.name == name);
            config
                .and_then(|it| it.value.as_deref())
                .unwrap_or_default()
        };
        let expires = value("cleanup.policy").contains("delete")
            && value("message.timestamp.type") != "LogAppendTime";
        Limits {
            bytes_max: value("max.message.bytes").parse().unwrap_or(usize::MAX),
            retention_ms: Cell::new(
                value("retention.ms")
                    .parse()
                    .ok()
                    .filter(|ms| expires && *ms >= 0),
            ),
        }
    }

    pub fn warn_if_expired(&self, args: &Args, entry: &Entry) {
        let Some((time @ Timestamp(0..), retention_ms)) =
            entry.timestamp.zip(self.retention_ms.get())
        else {
            return;
        };
        let age_ms = Timestamp::now() - time;
        if age_ms > retention_ms {
            self.retention_ms.set(None);
            warn(&format!(
                "{}: line {} has a timestamp from {} ago, but the topic's retention is {}, so such records may be deleted at \
                 any moment. To keep them: klamm topic alter {} --config retention.ms=forever",
                source_name(args),
                entry.line,
                age(age_ms),
                age(retention_ms),
                args.topic
            ));
        }
    }

    /// An error if the record exceeds the limit even in a batch of its own. Most records need only
    /// a comparison; one close to the limit is encoded to learn its size.
    pub fn check(&self, args: &Args, record: &ProducerRecord<'_>) -> Result<(), String> {
        let (key, value) = (record.key, record.value);
        let size_max = BatchHeader::LEN + BatchBuilder::record_size_max(key, value, record.headers);
        if size_max <= self.bytes_max {
            return Ok(());
        }
        let mut batch = BatchBuilder::default();
        batch.append(Timestamp::now(), key, value, record.headers);
        let batch = batch.build(args.compression.codec(), ProducerStamp::NONE);
        match batch.map(|batch| batch.len()) {
            Ok(size) if size <= self.bytes_max => Ok(()),
            Ok(size) => Err(format!(
                "it needs a batch of {size} bytes, and max.message.bytes of topic {} is {}",
                args.topic, self.bytes_max
            )),
            Err(error) => Err(error.to_string()),
        }
    }
}
