//! Finds the partitions that have a key. Its hash doesn't tell: clients use different ones, and partitions get added.

use std::collections::{BTreeSet, HashMap};

use super::{Budget, Decoding, Filter, Order, Ranges, Record, Search, readable_ranges};
use klamm_client::{Client, ClientError, Isolation};

/// Limits the memory of a search.
const PAGE: Budget = Budget {
    match_bytes: 16 << 20,
    ..Budget::UNLIMITED
};

/// For each key, the partitions in which it has had a value. It reads the whole topic, open transactions too, unless that
/// has only one partition.
pub async fn locate_keys(
    client: &Client,
    topic: &str,
    keys: &[&[u8]],
) -> Result<Vec<BTreeSet<i32>>, ClientError> {
    let count = client.admin().describe_topic(topic).await?.partitions.len() as i32;
    if count == 1 {
        return Ok(vec![[0].into(); keys.len()]);
    }
    let admin = client.admin().with_isolation(Isolation::ReadUncommitted);
    let (ranges, mut unavailable) =
        readable_ranges(&admin, (0..count).map(|it| (topic.into(), it))).await;
    let indexes: HashMap<&[u8], usize> = keys.iter().copied().zip(0..).collect();
    let place = |record: &Record<'_>| {
        let key = record.view.value.and(record.view.key)?;
        Some((*indexes.get(key)?, record.partition))
    };
    let mut places = vec![BTreeSet::new(); keys.len()];
    for range in ranges {
        let mut rest = Ranges::from([range]);
        while unavailable.is_empty() && rest.values().any(|it| !it.is_empty()) {
            let search = Search {
                admin: &admin,
                filter: &Filter::default(),
                decoding: &mut Decoding::default(),
                order: Order::OldestFirst,
                limit: usize::MAX,
                budget: PAGE,
            };
            let found = search.run(rest, place).await;
            for (index, partition) in found.records.into_iter().flatten() {
                places[index].insert(partition);
            }
            (rest, unavailable) = (found.rest, found.unavailable);
        }
    }
    match unavailable.pop_first() {
        Some((_, error)) => Err(error),
        None => Ok(keys
            .iter()
            .map(|key| places[indexes[key]].clone())
            .collect()),
    }
}
