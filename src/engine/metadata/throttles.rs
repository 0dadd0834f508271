//! Replication throttles (KIP-73): which replicas are throttled, and at which rates.
//!
//! A topic's configs name the replicas, and a broker's configs set the rates. A follower's rate is divided evenly among
//! the leaders that have data for it. Each leader computes its share from the metadata. When one leader has nothing
//! more to send, the others get its share with the next image.

use std::collections::{BTreeMap, BTreeSet};

use super::MetadataImage;
use super::broker_catalogue::{FOLLOWER_THROTTLED_RATE, LEADER_THROTTLED_RATE};
use super::config_catalogue::FOLLOWER_THROTTLED_REPLICAS;
use super::valid_value::list_items;
use crate::replica::ThrottleRates;
use klamm_model::{BrokerId, Collect};

/// The replicas that a topic's config lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ThrottledReplicas {
    /// `*`: every replica of the topic.
    All,
    /// Pairs of partition and broker.
    These(BTreeSet<(i32, BrokerId)>),
}

impl ThrottledReplicas {
    /// Parses `*`, or a comma-separated list of `partition:broker`. `None` for anything else.
    pub fn parse(list: &str) -> Option<ThrottledReplicas> {
        let items = list_items(list);
        if items == ["*"] {
            return Some(ThrottledReplicas::All);
        }
        let replica = |item: &str| {
            let (partition, broker) = item.split_once(':')?;
            Some((number(partition)?, BrokerId(number(broker)?)))
        };
        let replicas = items.into_iter().map(replica);
        replicas
            .collect::<Option<_>>()
            .map(ThrottledReplicas::These)
    }

    /// Whether the list names the broker's replica of this partition.
    pub fn contains(&self, partition: i32, broker: BrokerId) -> bool {
        match self {
            ThrottledReplicas::All => true,
            ThrottledReplicas::These(replicas) => replicas.contains(&(partition, broker)),
        }
    }
}

/// Parses a number without a sign.
fn number(text: &str) -> Option<i32> {
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| is_number)
}

/// The rate limits for replication from this broker's logs.
pub fn throttle_rates(image: &MetadataImage, node: BrokerId) -> ThrottleRates {
    let ids = image.brokers().map(|broker| broker.id);
    let followers = ids.filter_map(|id| Some((id, rate(image, id, FOLLOWER_THROTTLED_RATE)?)));
    let mut followers = followers.collect_map();
    if !followers.is_empty() {
        let givers = givers(image);
        for (id, rate) in &mut followers {
            let others = givers.get(id).into_iter().flatten();
            let others = others.filter(|giver| **giver != node).count();
            *rate = rate.div_ceil(others as u64 + 1);
        }
    }
    ThrottleRates {
        leader: rate(image, node, LEADER_THROTTLED_RATE),
        followers,
    }
}

/// The limit in bytes per second. `None` if there is none.
fn rate(image: &MetadataImage, broker: BrokerId, name: &str) -> Option<u64> {
    let rate: i64 = image.broker_config(broker, name)?.trim().parse().ok()?;
    u64::try_from(rate).ok().filter(|_| rate < i64::MAX)
}

/// For each broker, the leaders of the partitions of which it has a throttled replica that isn't in sync.
fn givers(image: &MetadataImage) -> BTreeMap<BrokerId, BTreeSet<BrokerId>> {
    let mut givers: BTreeMap<BrokerId, BTreeSet<BrokerId>> = BTreeMap::new();
    for topic in image.topics_by_id() {
        let list = topic.configs.get(FOLLOWER_THROTTLED_REPLICAS);
        let Some(throttled) = list.and_then(|list| ThrottledReplicas::parse(list)) else {
            continue;
        };
        for (number, partition) in topic.partitions.numbered() {
            let lags = |id: &&BrokerId| !partition.isr.contains(id);
            for id in partition.replicas.iter().filter(lags) {
                if throttled.contains(number, *id) && partition.leader != BrokerId::NONE {
                    givers.entry(*id).or_default().insert(partition.leader);
                }
            }
        }
    }
    givers
}
