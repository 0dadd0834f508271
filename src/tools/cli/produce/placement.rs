//! Chooses the partitions of records. A tombstone deletes its key only in its own partition, so it has to go where the key is.

use std::cell::Cell;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use clap::ValueEnum;
use tokio::time::timeout;

use super::entry::Entry;
use super::{Args, Encoding, Partitioner, refused};
use crate::error::CliError;
use crate::output::warn;
use crate::suggest;
use klamm_client::{Client, ProducerRecord};
use klamm_inspect::records::{
    Budget, Decoding, Filter, Order, Record, Search, locate_keys, readable_ranges,
};
use klamm_model::{Operation, Resource};

/// The oldest records, which show how a topic is partitioned.
const SAMPLE_RECORDS: usize = 200;
/// After this time a sample is given up, and a search says what it is doing.
const PATIENCE: Duration = Duration::from_secs(3);
const OPTIONS: &str = "--partition or --partitioner";

pub struct Placement<'a> {
    args: &'a Args,
    client: &'a Client,
    /// The keys of --tombstone.
    located: HashMap<Vec<u8>, BTreeSet<i32>>,
    /// Until the first tombstone in the input. Those can't be located, since that reads the topic for each.
    needs_sample: Cell<bool>,
}

impl<'a> Placement<'a> {
    pub async fn new(
        args: &'a Args,
        encoding: &Encoding,
        client: &'a Client,
    ) -> Result<Placement<'a>, CliError> {
        let is_default = args.partition.is_none() && args.partitioner.is_none();
        let mut placement = Placement {
            args,
            client,
            located: HashMap::new(),
            needs_sample: Cell::new(is_default && args.tombstones.is_empty()),
        };
        if is_default && !args.tombstones.is_empty() && placement.count().await? > 1 {
            placement.locate(encoding).await?;
        }
        Ok(placement)
    }

    /// The record is written once for each. `None` leaves the choice to the producer.
    pub async fn partitions(
        &self,
        record: &ProducerRecord<'_>,
    ) -> Result<impl Iterator<Item = Option<i32>> + '_, CliError> {
        let (mut chosen, mut located) = (record.partition, None);
        if let (None, Some(key)) = (chosen, record.key) {
            located = self.located.get(key);
            if let Some(partitioner) = self.args.partitioner {
                chosen = Some(partitioner.partition(key, Box::pin(self.count()).await?));
            } else if record.value.is_none() && self.needs_sample.take() {
                _ = Box::pin(timeout(PATIENCE, self.check_sample())).await;
            }
        }
        let otherwise = located.is_none().then_some(chosen);
        Ok(located
            .into_iter()
            .flatten()
            .copied()
            .map(Some)
            .chain(otherwise))
    }

    async fn locate(&mut self, encoding: &Encoding) -> Result<(), CliError> {
        let (args, topic) = (self.args, &self.args.topic);
        if !self.may_read().await {
            warn(&format!(
                "this user may not read topic {topic}, so the keys are assumed to be where murmur2 puts them; see {OPTIONS}"
            ));
            return Ok(());
        }
        let encode = |entry: Entry| {
            let line = entry.line;
            encoding.apply(entry).map_err(|it| refused(args, line, &it))
        };
        let entries = Entry::tombstones(args)
            .map(encode)
            .collect::<Result<Vec<_>, _>>()?;
        let keys = Vec::from_iter(entries.iter().flat_map(|it| &it.key).map(|it| it.bytes()));
        let mut search = Box::pin(locate_keys(self.client, topic, &keys));
        let found = match timeout(PATIENCE, &mut search).await {
            Ok(found) => found,
            Err(_) => {
                warn(&format!(
                    "reading topic {topic} to find the keys; {OPTIONS} skips that"
                ));
                search.await
            }
        };
        let failed = |error| {
            CliError::failed(format!(
                "can't find the keys: {error}; {OPTIONS} skips the search"
            ))
        };
        for ((key, text), partitions) in keys
            .iter()
            .zip(&args.tombstones)
            .zip(found.map_err(failed)?)
        {
            match partitions.is_empty() {
                true => warn(&format!(
                    "no record has the key {text}, so its tombstone deletes nothing; binary keys need --key-format or --key-schema"
                )),
                false => _ = self.located.insert(key.to_vec(), partitions),
            }
        }
        Ok(())
    }

    async fn check_sample(&self) {
        let (Ok(count @ 2..), true) = (self.count().await, self.may_read().await) else {
            return;
        };
        let (admin, topic) = (self.client.admin(), &*self.args.topic);
        let (ranges, _) =
            readable_ranges(&admin, (0..count as i32).map(|it| (topic.into(), it))).await;
        let search = Search {
            admin: &admin,
            filter: &Filter::default(),
            decoding: &mut Decoding::default(),
            order: Order::OldestFirst,
            limit: SAMPLE_RECORDS,
            budget: Budget::UNLIMITED,
        };
        let place =
            |it: &Record<'_>| Some((it.view.value.and(it.view.key)?.to_vec(), it.partition));
        let places = search.run(ranges, place).await.records;
        let fits = |it: &&Partitioner| {
            places
                .iter()
                .flatten()
                .all(|(key, at)| it.partition(key, count) == *at)
        };
        let remedy = match Partitioner::value_variants().iter().find(fits) {
            Some(Partitioner::Murmur2) => return,
            Some(other) => format!("add --partitioner {other:?}").to_lowercase(),
            None => "--tombstone finds a key wherever it is".into(),
        };
        warn(&format!(
            "the keys of topic {topic} aren't where murmur2 puts them, so these tombstones may miss them; {remedy}"
        ));
    }

    async fn count(&self) -> Result<usize, CliError> {
        let topic = self.client.topic(&self.args.topic);
        Ok(suggest::topic(&self.client.admin(), topic)
            .await?
            .partitions
            .len()
            .max(1))
    }

    /// Trying it without the right would be logged as a denial.
    async fn may_read(&self) -> bool {
        let (admin, topic) = (self.client.admin(), Resource::topic(&self.args.topic));
        let answer = admin
            .explain_access(None, None, Operation::Read, topic)
            .await;
        answer.map_or(true, |it| it.allowed)
    }
}
