//! The consumer, which fetches records ahead of the application.
//!
//! A driver task requests what each assigned partition needs. Usually that is records, by one long poll per broker
//! for all its partitions. The fetched batches stay compressed until they are polled;
//! [`ConsumerConfig::buffer_bytes`] limits them together with those that are requested. A poll decodes one batch
//! after the other, from each partition in turn, up to [`ConsumerConfig::poll_bytes_max`]. A seek changes the
//! partition's generation, and responses for the old one are dropped.
//!
//! Markers and the batches of aborted transactions move the position like any others, but aren't returned.
//!
//! Partitions are assigned by the application or by a [group](Consumer::subscribe).

mod batches;
mod budget;
mod config;
mod failures;
mod fetched;
mod fetcher;
mod group;
mod state;
mod subscribe;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

pub use batches::{Batches, FetchedBatch, FetchedRecords};
pub use config::{ConsumerConfig, OffsetReset};
pub(crate) use group::SentOffsets;
pub use group::{Assignor, Commits, GroupConfig, RebalanceListener};

use super::cluster::FOREVER;
use super::{Client, ClientError};
use budget::FetchBudget;
use group::Group;
use klamm_model::{Isolation, Offset, Timestamp, lock};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use state::{Key, PartitionRequest, Ready, State};

/// A topic's name and a partition's number.
pub type TopicPartition = (Arc<str>, i32);

/// The position at which to start reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartAt {
    /// The first available record.
    Beginning,
    /// The end of the partition: only new records are read. For a consumer of committed records it is the last
    /// stable offset, so it gets all of a transaction that is open now.
    End,
    /// This offset.
    Offset(Offset),
    /// The first record at or after this time, or the end if there is none.
    Time(Timestamp),
}

/// Reads records from assigned partitions, or as a member of a group.
///
/// It returns the records of a transaction once that is committed, and later records of the partition wait behind
/// them. [`Client::consumer_with_isolation`] creates one that also returns those of open and aborted transactions.
#[derive(Debug)]
pub struct Consumer {
    shared: Arc<Shared>,
    driver: Option<JoinHandle<()>>,
    group: Option<Group>,
}

#[derive(Debug)]
struct Shared {
    client: Client,
    config: ConsumerConfig,
    isolation: Isolation,
    markers: Markers,
    state: Mutex<State>,
    budget: Arc<FetchBudget>,
    /// Replaces that of the config.
    max_wait: watch::Sender<Duration>,
    /// Wakes the driver when a request may be due.
    wake_driver: Notify,
    /// Wakes a waiting poll when there are records, errors or group events.
    wake_poll: Notify,
}

/// What a poll does with the markers that end transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Markers {
    Skipped,
    /// Only with [`Isolation::ReadUncommitted`], where nothing else is skipped.
    Returned,
}

/// What a poll does with the changes of a group's assignment.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rebalances {
    Handled,
    /// The poll ends, and leaves them to [`Consumer::rebalance`].
    Deferred,
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Records a failed request.
    fn failed(&self, request: &PartitionRequest, error: ClientError) {
        let (topic, partition) = &request.key;
        log::debug!("can't read partition {topic}-{partition}: {error}");
        let mut state = self.state();
        state.failed(request, error, Instant::now(), self.client.config());
    }

    /// Takes batches of each partition in turn. An error is returned alone. Sets `has_skipped` if a position moves
    /// past a batch without records for the application.
    fn poll(&self, has_skipped: &mut bool) -> Result<Vec<FetchedBatch>, ClientError> {
        let mut polled: Vec<FetchedBatch> = Vec::new();
        let mut left = self.config.poll_bytes_max;
        while left > 0 || polled.is_empty() {
            let Some(ready) = self.state().next_ready() else {
                break;
            };
            let raw = match ready {
                Ready::Batch(raw) => raw,
                Ready::Error(key) if polled.is_empty() => match self.state().take_error(&key) {
                    Some(error) => return Err(error),
                    None => continue,
                },
                Ready::Error(key) => {
                    self.state().requeue(key);
                    break;
                }
            };
            let bytes_max = match polled.is_empty() {
                true => self.config.records_bytes_max,
                false => self.config.records_bytes_max.min(left),
            };
            // Not under the lock, since decompression takes time.
            match raw.read(bytes_max, self.markers) {
                Ok(Some(batch)) => {
                    self.state().polled(&raw, batch.len());
                    left = left.saturating_sub(batch.size());
                    polled.push(batch);
                }
                Ok(None) => {
                    self.state().polled(&raw, 0);
                    *has_skipped = true;
                }
                Err(error) if polled.is_empty() => return Err(self.state().reject(&raw, error)),
                // The batch may only be too large for the remaining bytes.
                Err(_) => {
                    self.state().requeue(raw.key);
                    break;
                }
            }
        }
        Ok(polled)
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        if let Some(driver) = &self.driver {
            driver.abort();
        }
    }
}

impl Client {
    /// Like [`Client::consumer`], with this isolation level instead of [`Isolation::ReadCommitted`].
    pub fn consumer_with_isolation(
        &self,
        config: ConsumerConfig,
        isolation: Isolation,
    ) -> Consumer {
        Consumer::new(self.clone(), config, isolation, Markers::Skipped)
    }

    /// A consumer of uncommitted records that also returns the markers of transactions, as control batches. Its caller can
    /// tell what is committed without waiting behind a transaction that is still open.
    #[doc(hidden)]
    pub fn consumer_with_markers(&self, config: ConsumerConfig) -> Consumer {
        Consumer::new(
            self.clone(),
            config,
            Isolation::ReadUncommitted,
            Markers::Returned,
        )
    }
}

impl Consumer {
    fn new(
        client: Client,
        config: ConsumerConfig,
        isolation: Isolation,
        markers: Markers,
    ) -> Consumer {
        Consumer {
            shared: Arc::new(Shared {
                client,
                budget: FetchBudget::new(config.buffer_bytes),
                max_wait: watch::Sender::new(config.max_wait.min(FOREVER)),
                config: config.bounded(),
                isolation,
                markers,
                state: Mutex::default(),
                wake_driver: Notify::new(),
                wake_poll: Notify::new(),
            }),
            driver: None,
            group: None,
        }
    }

    /// The assigned partitions, in order.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.shared.state().assigned().into_iter().collect()
    }

    /// Assigns another partition.
    pub async fn assign(
        &mut self,
        topic: &str,
        partition: i32,
        from: StartAt,
    ) -> Result<(), ClientError> {
        self.assign_partitions(topic, [(partition, from)]).await
    }

    /// Like [`Consumer::assign`] for several partitions of a topic, with one request to each of their leaders. After an
    /// error, none of them is assigned.
    pub async fn assign_partitions(
        &mut self,
        topic: &str,
        partitions: impl IntoIterator<Item = (i32, StartAt)>,
    ) -> Result<(), ClientError> {
        self.check_no_group()?;
        let topic: Arc<str> = topic.into();
        let starts = partitions
            .into_iter()
            .map(|(partition, from)| ((topic.clone(), partition), from));
        let places = self.resolve(starts.collect()).await?;
        self.start_reading(places);
        Ok(())
    }

    fn check_no_group(&self) -> Result<(), ClientError> {
        match self.group {
            Some(_) => Err(ClientError::Invalid(
                "the consumer is in a group, which assigns its partitions".into(),
            )),
            None => Ok(()),
        }
    }

    /// Assigns all partitions that the topic has now, and returns their numbers.
    pub async fn assign_topic(
        &mut self,
        topic: &str,
        from: StartAt,
    ) -> Result<Vec<i32>, ClientError> {
        self.check_no_group()?;
        let client = &self.shared.client;
        let metadata = client.topic_since(topic, Instant::now()).await?;
        let partitions: Vec<_> = metadata.partitions.iter().map(|p| p.index).collect();
        let starts = Vec::from_iter(partitions.iter().map(|partition| (*partition, from)));
        self.assign_partitions(topic, starts).await?;
        Ok(partitions)
    }

    /// Reads these partitions from these offsets on. Others aren't affected.
    fn start_reading(&mut self, places: Vec<(Key, Offset)>) {
        let mut state = self.shared.state();
        for (key, from) in places {
            state.start_at(key, from);
        }
        drop(state);
        self.drive();
    }

    fn drive(&mut self) {
        let shared = &self.shared;
        self.driver
            .get_or_insert_with(|| tokio::spawn(fetcher::drive(shared.clone())));
        self.shared.wake_driver.notify_one();
    }

    /// Stops reading a partition.
    pub fn unassign(&mut self, topic: &str, partition: i32) {
        self.shared.state().remove(&(topic.into(), partition));
        self.shared.wake_driver.notify_one();
    }

    /// Moves the position of an assigned partition.
    pub async fn seek(
        &mut self,
        topic: &str,
        partition: i32,
        to: StartAt,
    ) -> Result<(), ClientError> {
        let key: Key = (topic.into(), partition);
        if !self.shared.state().is_assigned(&key) {
            let message = format!("partition {topic}-{partition} is not assigned to this consumer");
            return Err(ClientError::Invalid(message));
        }
        let places = self.resolve(vec![(key, to)]).await?;
        // If a group has revoked the partition meanwhile, the next poll removes it.
        for (key, from) in places {
            self.shared.state().seek(key, from);
        }
        self.drive();
        Ok(())
    }

    /// Returns fetched records, after waiting up to `timeout` for some. Empty if none arrive. It also returns early,
    /// and empty, if the consumer reaches the end of all its partitions by skipping markers or aborted records, so that
    /// a loop that polls until [`Consumer::position`] is at the end doesn't wait needlessly.
    ///
    /// An error concerns one partition and comes after all its fetched records. The other partitions continue with
    /// the next poll. If the error is [retriable](ClientError::is_retriable), that partition continues too, and `poll`
    /// repeats the error while it lasts; see [`ConsumerConfig::retry_timeout`] and
    /// [`ConsumerConfig::unknown_topic_timeout`]. After any other error the partition isn't read until a seek.
    ///
    /// In a group an error may also concern the membership. If a retry can't fix it, such as FENCED_INSTANCE_ID,
    /// every later poll returns it too.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Batches, ClientError> {
        let polled = self.poll_with(timeout, Rebalances::Handled).await;
        polled.map(Option::unwrap_or_default)
    }

    /// Like [`Consumer::poll`], but the assignment stays as it is. Returns `None` until [`Consumer::rebalance`] is called if
    /// the group has news. So the caller can finish its work and commit before it loses a partition, which a
    /// [`RebalanceListener`] can't wait for.
    #[doc(hidden)]
    pub async fn poll_until_rebalance(
        &mut self,
        timeout: Duration,
    ) -> Result<Option<Batches>, ClientError> {
        self.poll_with(timeout, Rebalances::Deferred).await
    }

    /// Handles the group's news as a poll does, but returns no records.
    #[doc(hidden)]
    pub fn rebalance(&mut self) -> Result<(), ClientError> {
        let group = self.group.as_mut();
        group.map_or(Ok(()), |group| group.serve(&self.shared))
    }

    async fn poll_with(
        &mut self,
        timeout: Duration,
        rebalances: Rebalances,
    ) -> Result<Option<Batches>, ClientError> {
        let deadline = Instant::now() + timeout.min(FOREVER);
        let _poll = self.group.as_ref().map(Group::poll);
        self.shared.state().complete_poll();
        let mut has_skipped = false;
        loop {
            let arrived = self.shared.wake_poll.notified();
            match &mut self.group {
                Some(group) if rebalances == Rebalances::Handled => group.serve(&self.shared)?,
                Some(group) if group.has_news() => return Ok(None),
                _ => {}
            }
            let polled = self.shared.poll(&mut has_skipped);
            // The polled batches have freed some of the budget.
            self.shared.wake_driver.notify_one();
            let batches = polled?;
            let is_done = !batches.is_empty() || (has_skipped && self.shared.state().is_read());
            if is_done || timeout_at(deadline, arrived).await.is_err() {
                return Ok(Some(Batches { batches }));
            }
        }
    }

    /// The offset of the next record that `poll` returns. `None` if the partition isn't assigned or its start isn't
    /// known yet.
    pub fn position(&self, topic: &str, partition: i32) -> Option<Offset> {
        self.shared.state().position(&(topic.into(), partition))
    }

    /// The partition's high watermark as of the last fetch. A position equal to it means that everything was read.
    pub fn high_watermark(&self, topic: &str, partition: i32) -> Option<Offset> {
        let ends = self.shared.state().ends(&(topic.into(), partition));
        ends.map(|ends| ends.high_watermark)
    }

    /// How far this consumer could read the partition at the last fetch. While a transaction is open, that is below the
    /// high watermark for a consumer of committed records: the last stable offset.
    pub fn end_offset(&self, topic: &str, partition: i32) -> Option<Offset> {
        let ends = self.shared.state().ends(&(topic.into(), partition));
        ends.map(|ends| ends.readable)
    }

    /// The time of the last fetch, if `poll` has returned all that the partition had then, and no transaction was open in it.
    #[doc(hidden)]
    pub fn caught_up_at(&self, topic: &str, partition: i32) -> Option<Instant> {
        let (state, key) = (self.shared.state(), (topic.into(), partition));
        let ends = state.ends(&key)?;
        (state.position(&key)? >= ends.high_watermark).then_some(ends.fetched_at)
    }

    /// Stops or resumes the fetches of a partition, until a seek. `poll` still returns what has been fetched.
    #[doc(hidden)]
    pub fn set_paused(&self, topic: &str, partition: i32, is_paused: bool) {
        if self
            .shared
            .state()
            .set_paused(&(topic.into(), partition), is_paused)
            && !is_paused
        {
            self.shared.wake_driver.notify_one();
        }
    }

    /// Changes [`ConsumerConfig::max_wait`]. Running fetches that would wait longer are repeated without a wait. Heartbeats
    /// are at least as far apart as this adds to the configured wait, up to a third of the session timeout.
    #[doc(hidden)]
    pub fn set_max_wait(&self, wait: Duration) {
        self.shared.max_wait.send_replace(wait);
    }

    /// The offsets that these start positions mean now.
    async fn resolve(
        &self,
        starts: Vec<(Key, StartAt)>,
    ) -> Result<Vec<(Key, Offset)>, ClientError> {
        let (mut places, mut wanted) = (Vec::new(), BTreeMap::new());
        for (key, from) in starts {
            let timestamp = match from {
                StartAt::Offset(offset) if offset >= Offset::ZERO => {
                    places.push((key, offset));
                    continue;
                }
                StartAt::Offset(offset) => {
                    let (topic, partition) = key;
                    let message =
                        format!("offset {offset} of partition {topic}-{partition} is invalid");
                    return Err(ClientError::Invalid(message));
                }
                StartAt::Beginning => EARLIEST_TIMESTAMP,
                StartAt::End => LATEST_TIMESTAMP,
                StartAt::Time(timestamp) => timestamp,
            };
            wanted.insert(key, timestamp);
        }
        let client = &self.shared.client;
        let admin = client.admin().with_isolation(self.shared.isolation);
        while !wanted.is_empty() {
            let found =
                admin.find_offsets_within(take(&mut wanted), client.config().request_timeout);
            for (key, offset) in found.await {
                match offset? {
                    // No record is that late.
                    Offset::NONE => drop(wanted.insert(key, LATEST_TIMESTAMP)),
                    offset => places.push((key, offset)),
                }
            }
        }
        Ok(places)
    }
}
