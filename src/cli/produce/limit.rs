//! Refuses a record that is too large for its topic, with its line, before it is sent.

use klamm_client::{Client, ProducerRecord, Resource};
use klamm_model::{Operation, Timestamp};
use klamm_record::{BatchBuilder, BatchHeader, ProducerStamp};

use super::Args;

/// The topic's `max.message.bytes`, which limits a batch as it is sent.
pub struct BatchLimit {
    pub bytes_max: usize,
}

impl BatchLimit {
    /// No limit if the config can't be read: then the producer reports the cause.
    pub async fn of_topic(args: &Args, client: &Client) -> BatchLimit {
        // Asking without the right would be logged as a denial, and then suggested as an ACL.
        let topic = klamm_model::Resource::topic(&args.topic);
        let (admin, describe) = (client.admin(), Operation::DescribeConfigs);
        if args.bootstrap.is_denied(&admin, describe, topic).await {
            return BatchLimit {
                bytes_max: usize::MAX,
            };
        }
        let resource = Resource::Topic(args.topic.clone());
        let configs = admin.describe_configs(&resource).await;
        let limit = configs.unwrap_or_default().into_iter().find_map(|config| {
            let is_it = config.name == "max.message.bytes";
            config.value.filter(|_| is_it)?.parse().ok()
        });
        BatchLimit {
            bytes_max: limit.unwrap_or(usize::MAX),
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
