//! Finds the transactions that hold back consumers of committed records.

use std::collections::{BTreeMap, BTreeSet};

use klamm_client::{Admin, ClientError, Isolation, OpenTransaction, TopicPartition};
use klamm_model::Collect;
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use serde::Serialize;

/// The result of [`find_hanging`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hanging {
    /// The transactions that no coordinator will end. [`Admin::abort_in_partition`] aborts one.
    pub transactions: Vec<OpenTransaction>,
    /// The partitions that couldn't be checked, because they have no leader.
    pub leaderless: BTreeSet<TopicPartition>,
}

/// Finds the hanging transactions of these topics. Without topics, it checks all.
pub async fn find_hanging(admin: &Admin, topics: &[String]) -> Result<Hanging, ClientError> {
    let mut described = match topics.is_empty() {
        true => admin.list_topics().await?,
        false => Vec::new(),
    };
    for name in topics {
        described.push(admin.describe_topic(name).await?);
    }
    let (mut led, mut leaderless) = (BTreeSet::new(), BTreeSet::new());
    for topic in &described {
        for partition in &topic.partitions {
            match partition.leader {
                Some(_) => led.insert((topic.name.clone(), partition.index)),
                None => leaderless.insert((topic.name.clone(), partition.index)),
            };
        }
    }
    let open = admin.open_transactions(&led).await?;
    Ok(Hanging {
        transactions: admin.hanging_among(open).await?,
        leaderless,
    })
}

/// The transaction at a partition's last stable offset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Unstable {
    /// Consumers of committed records read up to here.
    pub last_stable_offset: i64,
    /// The number of offsets from there to the end, which consumers of committed records can't read yet.
    pub behind: i64,
    /// `None` if the transaction has ended meanwhile.
    pub producer_id: Option<i64>,
    /// `None` if no coordinator has the transaction, or if they can't be asked.
    pub transactional_id: Option<String>,
}

/// Finds the partitions of one topic whose last stable offset is below their end in `ends`, and the transaction that
/// holds each back. It never fails, but leaves out what it can't find out.
pub async fn find_unstable(
    admin: &Admin,
    topic: &str,
    ends: &BTreeMap<i32, i64>,
) -> BTreeMap<i32, Unstable> {
    let wanted = ends
        .keys()
        .map(|it| ((topic.into(), *it), LATEST_TIMESTAMP));
    let committed = admin.clone().with_isolation(Isolation::ReadCommitted);
    let stable = committed.find_offsets(wanted.collect()).await.into_iter();
    let held = stable.filter_map(|(key, stable)| {
        let (stable, end) = (stable.ok()?, *ends.get(&key.1)?);
        (stable.0 < end).then_some((key, (stable.0, end)))
    });
    let held = held.collect_map();
    let partitions = held.keys().cloned().collect();
    let open = admin.open_transactions(&partitions).await;
    let open = open.unwrap_or_default();
    let mut earliest = BTreeMap::new();
    for transaction in &open {
        earliest.entry(transaction.partition).or_insert(transaction);
    }
    let producer_ids = earliest.values().map(|it| it.producer.id).collect_set();
    let known = admin.transactions_of(&producer_ids).await;
    let known = known
        .iter()
        .flatten()
        .map(|it| (it.producer.id, it))
        .collect_map();
    let unstable = held.into_iter().map(|((_, partition), (stable, end))| {
        let holder = (earliest.get(&partition)).filter(|it| it.first_offset.0 <= stable);
        let named = holder.and_then(|open| known.get(&open.producer.id));
        let named = named.filter(|it| holder.is_some_and(|open| open.is_part_of(it)));
        let unstable = Unstable {
            last_stable_offset: stable,
            behind: end - stable,
            producer_id: holder.map(|it| it.producer.id),
            transactional_id: named.map(|it| it.transactional_id.clone()),
        };
        (partition, unstable)
    });
    unstable.collect_map()
}
