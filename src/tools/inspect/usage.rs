//! The sizes and the traffic of topics, summed over the brokers.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::AddAssign;

use crate::brokers::{Missing, ask};
use klamm_client::Admin;
use klamm_model::BrokerId;
use klamm_protocol::describe_usage::{PartitionUsage, TopicUsage};

/// Per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Rates {
    pub records_in: f64,
    pub bytes_in: f64,
    pub bytes_out: f64,
}

impl Rates {
    pub fn bytes(&self) -> f64 {
        self.bytes_in + self.bytes_out
    }
}

impl AddAssign for Rates {
    fn add_assign(&mut self, other: Rates) {
        self.records_in += other.records_in;
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
    }
}

#[derive(Default)]
pub struct Usage {
    pub topics: HashMap<String, OfTopic>,
    pub brokers: BTreeMap<BrokerId, Rates>,
    pub disk_percents: BTreeMap<BrokerId, u8>,
    /// The IDs of clients whose fetches a quota delays.
    pub throttled_clients: BTreeSet<String>,
    pub missing: Missing,
}

#[derive(Default)]
pub struct OfTopic {
    pub rates: Rates,
    /// Empty unless the topic was requested by its name.
    pub partitions: BTreeMap<i32, PartitionUsage>,
    leaders: u64,
    stored: Stored,
}

/// What the leaders of a topic's partitions have.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stored {
    pub size_bytes: u64,
    /// More than its records, if compaction has removed some or transactions have added markers.
    pub offsets: u64,
}

impl Usage {
    /// Of all topics, or of one with its partitions.
    pub async fn of(admin: &Admin, brokers: &[BrokerId], topic: Option<&str>) -> Usage {
        let answers = ask(brokers, |broker| admin.describe_usage(broker, topic)).await;
        let mut usage = Usage {
            missing: answers.missing,
            ..Usage::default()
        };
        for (broker, answer) in answers.given {
            usage.brokers.insert(broker, Rates::default());
            let disk = u8::try_from(answer.disk_percent).ok();
            usage.disk_percents.extend(disk.map(|it| (broker, it)));
            usage.throttled_clients.extend(answer.throttled_clients);
            for topic in answer.topics {
                usage.add(broker, topic);
            }
        }
        usage
    }

    fn add(&mut self, broker: BrokerId, part: TopicUsage) {
        let rates = Rates {
            records_in: part.records_in,
            bytes_in: part.bytes_in,
            bytes_out: part.bytes_out,
        };
        *self.brokers.entry(broker).or_default() += rates;
        let topic = self.topics.entry(part.name).or_default();
        topic.rates += rates;
        topic.leaders += part.leaders;
        topic.stored.size_bytes += part.size_bytes;
        topic.stored.offsets = topic.stored.offsets.saturating_add(part.offsets);
        let partitions = part.partitions.into_iter();
        topic
            .partitions
            .extend(partitions.map(|it| (it.partition, it)));
    }

    /// `None` unless each of the topic's partitions was reported once, since the sums would be wrong otherwise.
    pub fn stored(&self, topic: &str, partitions: usize) -> Option<Stored> {
        let topic = self.topics.get(topic)?;
        (topic.leaders == partitions as u64).then_some(topic.stored)
    }

    /// The number of the topic's partitions whose leaders have reported them.
    pub fn leaders(&self, topic: &str) -> usize {
        self.topics.get(topic).map_or(0, |it| it.leaders as usize)
    }

    pub fn rates(&self, topic: &str) -> Rates {
        self.topics
            .get(topic)
            .map(|it| it.rates)
            .unwrap_or_default()
    }
}
