//! [`QueueConsumer`]: a member of a share group.
//!
//! It asks one broker at a time, so that it never locks more records than its caller wants. And it reads all partitions of its
//! topics, whichever are assigned to it, so that no record waits for a busy or dead member while this one is idle.

mod membership;
mod record;
mod session;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::admin::check_partition;
use crate::cluster::FOREVER;
use crate::{Client, ClientError};
use klamm_model::queue::AcknowledgeType;
use klamm_model::{BrokerId, Collect, ErrorCode, Offset, PartitionId};
use membership::Membership;
use record::Source;
use session::{Offsets, Session};

pub use record::QueueRecord;

/// How long retriable errors are hidden from the caller.
const RETRY_TIME_MAX: Duration = Duration::from_secs(30);
const METADATA_AGE_MAX: Duration = Duration::from_secs(5);
/// How long an idle consumer waits at one of several brokers, or after an error.
const TURN: Duration = Duration::from_millis(50);

/// The partitions that a broker leads, with the names of their topics.
type Led = BTreeMap<PartitionId, Arc<str>>;

/// Takes records from topics as jobs from a queue. Each goes to one member of the group at a time, and is delivered again until
/// one accepts or rejects it, or it reaches the group's delivery limit.
///
/// ```no_run
/// # use klamm_client::{AcknowledgeType, Client, ClientError};
/// # use std::time::Duration;
/// # async fn run(client: Client) -> Result<(), ClientError> {
/// let mut queue = client.queue_consumer("mailers", &["emails"]).await?;
/// loop {
///     let jobs = queue.receive(10, Duration::from_secs(1)).await?;
///     jobs.iter().for_each(|job| println!("{:?}", job.value));
///     if let Err(error) = queue.acknowledge(&jobs, AcknowledgeType::Accept).await {
///         eprintln!("they may be delivered again: {error}");
///     }
/// }
/// # }
/// ```
///
/// Dropping the consumer releases the records that it holds. Cancelling one of its calls may do so too.
#[derive(Debug)]
pub struct QueueConsumer {
    client: Client,
    membership: Membership,
    sessions: BTreeMap<BrokerId, Session>,
    /// Metadata from before this are outdated.
    refreshed: Instant,
    fetches: usize,
    /// When the errors began, unless records or a clean round of all brokers have followed.
    failing_since: Option<Instant>,
    fetches_since_failure: usize,
}

impl Client {
    /// Joins a share group that reads these topics, which must exist.
    pub async fn queue_consumer(
        &self,
        group: &str,
        topics: &[&str],
    ) -> Result<QueueConsumer, ClientError> {
        for topic in topics {
            self.topic(topic).await?;
        }
        let topics = topics.iter().map(|it| it.to_string()).collect();
        Ok(QueueConsumer {
            client: self.clone(),
            membership: Membership::join(self, group, topics).await?,
            sessions: BTreeMap::new(),
            refreshed: Instant::now(),
            fetches: 0,
            failing_since: None,
            fetches_since_failure: 0,
        })
    }
}

impl QueueConsumer {
    /// Locks at most `records_max` records. It returns as soon as it has any, and is empty after the timeout. A retriable error is
    /// returned only when it has lasted for 30 seconds.
    pub async fn receive(
        &mut self,
        records_max: usize,
        timeout: Duration,
    ) -> Result<Vec<QueueRecord>, ClientError> {
        let deadline = Instant::now() + timeout.min(FOREVER);
        let (mut records, mut attempts) = (Vec::new(), 0);
        while records.is_empty() && records_max > 0 {
            self.membership.check()?;
            let leaders = self.leaders().await;
            let brokers = leaders.as_ref().map_or(1, Vec::len);
            let left = deadline.saturating_duration_since(Instant::now());
            let wait = match brokers {
                _ if attempts >= brokers && left.is_zero() => break,
                1 => left.min(METADATA_AGE_MAX),
                _ if attempts < brokers => Duration::ZERO,
                _ => left.min(TURN),
            };
            attempts += 1;
            self.fetches += 1;
            let outcome = match leaders {
                Ok(leaders) => {
                    self.fetch(
                        &leaders[self.fetches % brokers],
                        records_max,
                        wait,
                        &mut records,
                    )
                    .await
                }
                Err(error) => Err(error),
            };
            self.fetches_since_failure += 1;
            match outcome {
                Err(error) if records.is_empty() => self.pause_after(error).await?,
                Err(_) => (self.refreshed, self.failing_since) = (Instant::now(), None),
                Ok(()) if records.is_empty() && self.fetches_since_failure < brokers => {}
                Ok(()) => self.failing_since = None,
            }
        }
        Ok(records)
    }

    /// Returns when the acknowledgements are committed. After an error, any of the records may be delivered again, and the
    /// consumer can still be used.
    pub async fn acknowledge(
        &mut self,
        records: &[QueueRecord],
        kind: AcknowledgeType,
    ) -> Result<(), ClientError> {
        let mut by_broker = BTreeMap::<_, Offsets>::new();
        for it in records {
            let id = PartitionId {
                topic_id: it.topic_id,
                partition: it.partition,
            };
            by_broker
                .entry(it.broker)
                .or_default()
                .entry(id)
                .or_default()
                .insert(it.offset);
        }
        let mut outcome = Ok(());
        for (broker, offsets) in by_broker {
            outcome = outcome.and(self.acknowledge_at(broker, offsets, kind).await);
        }
        outcome
    }

    /// Waits until the connection ends that holds this record's lock. Other members may have the record from then on. Only a
    /// renewal shows that its partition has another leader. Cancelling this call does no harm.
    pub async fn locks_lost(&self, record: &QueueRecord) -> ClientError {
        match self.sessions.get(&record.broker) {
            Some(session) => session.connection.loss().await,
            None => no_session(),
        }
    }

    /// Releases the records that it still holds, and leaves the group.
    pub async fn close(self) {
        for session in self.sessions.into_values() {
            session.close().await;
        }
        self.membership.leave().await;
    }

    async fn acknowledge_at(
        &mut self,
        broker: BrokerId,
        offsets: Offsets,
        kind: AcknowledgeType,
    ) -> Result<(), ClientError> {
        let mut session = self.sessions.remove(&broker).ok_or_else(no_session)?;
        let outcome = session.acknowledge(offsets, kind).await?;
        self.sessions.insert(broker, session);
        outcome
    }

    /// Never empty.
    async fn leaders(&mut self) -> Result<Vec<(BrokerId, Led)>, ClientError> {
        if self.refreshed.elapsed() > METADATA_AGE_MAX {
            self.refreshed = Instant::now();
        }
        let mut leaders = BTreeMap::<_, Led>::new();
        for name in &self.membership.member.topics {
            let topic = match self.client.topic_since(name, self.refreshed).await {
                // A deleted topic must not stop the others.
                Err(error)
                    if error.is_unknown_topic() && self.membership.member.topics.len() > 1 =>
                {
                    continue;
                }
                found => found?,
            };
            for (leader, partition) in topic
                .partitions
                .iter()
                .filter_map(|it| Some((it.leader?, it.index)))
            {
                leaders.entry(leader).or_default().insert(
                    PartitionId {
                        topic_id: topic.id,
                        partition,
                    },
                    topic.name.clone(),
                );
            }
        }
        match leaders.is_empty() {
            true => Err(ClientError::refused(
                "the cluster",
                "ShareFetch",
                ErrorCode::LeaderNotAvailable,
                String::new(),
            )),
            false => Ok(Vec::from_iter(leaders)),
        }
    }

    /// Some partitions may add records although another fails.
    async fn fetch(
        &mut self,
        (broker, led): &(BrokerId, Led),
        records_max: usize,
        wait: Duration,
        records: &mut Vec<QueueRecord>,
    ) -> Result<(), ClientError> {
        let (broker, known) = (*broker, self.sessions.remove(broker));
        let (first, topic) = led.first_key_value().expect("a leader has a partition");
        let call = async {
            let mut session = match known {
                Some(session) => session,
                None => Session::new(
                    self.client.unshared_connection(broker).await?,
                    self.membership.member.clone(),
                ),
            };
            let response = session
                .fetch(led.keys().copied().collect(), records_max, wait)
                .await;
            response.map(|it| (session, it))
        };
        let (session, response) = tokio::select! {
            answered = call => answered?,
            error = self.client.leader_replaced(topic, first.partition, broker, Instant::now() + wait) => return Err(error),
        };
        self.sessions.insert(broker, session);
        let lock_duration =
            Duration::from_millis(response.acquisition_lock_timeout_ms.unsigned_abs().into());
        let (mut outcome, mut gaps) = (Ok(()), Offsets::new());
        for (topic_id, data) in response
            .responses
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|it| (topic.topic_id, it)))
        {
            let id = PartitionId {
                topic_id,
                partition: data.partition_index,
            };
            let Some(topic) = led.get(&id) else { continue };
            let source = Source {
                topic: topic.clone(),
                topic_id,
                broker,
                lock_duration,
            };
            let found = check_partition(
                topic,
                id.partition,
                data.error_code,
                data.error_message.clone(),
            )
            .and_then(|()| {
                source
                    .records(data)
                    .map_err(|it| ClientError::garbled("the leader", "ShareFetch", it))
            });
            outcome = outcome.and(found.map(|found| {
                let acquired = data
                    .acquired_records
                    .iter()
                    .flat_map(|it| it.first_offset.0..=it.last_offset.0)
                    .map(Offset);
                let is_compacted =
                    |offset: &Offset| found.binary_search_by_key(offset, |it| it.offset).is_err();
                gaps.insert(id, acquired.filter(is_compacted).collect_set());
                records.extend(found);
            }));
        }
        if gaps.values().any(|it| !it.is_empty()) {
            // If this fails, they are delivered again.
            _ = self
                .acknowledge_at(broker, gaps, AcknowledgeType::Gap)
                .await;
        }
        outcome
    }

    async fn pause_after(&mut self, error: ClientError) -> Result<(), ClientError> {
        self.fetches_since_failure = 0;
        // Kafka's code for a partition that the group doesn't know yet. It will after the next heartbeat.
        let is_early = error.code() == Some(ErrorCode::UnknownServerError);
        if !(error.is_retriable() || is_early)
            || self
                .failing_since
                .get_or_insert_with(Instant::now)
                .elapsed()
                > RETRY_TIME_MAX
        {
            self.failing_since = None;
            return Err(error);
        }
        sleep(TURN).await;
        self.refreshed = Instant::now();
        Ok(())
    }
}

fn no_session() -> ClientError {
    let reason = "the locks have ended with the connection".into();
    ClientError::refused(
        "the leader",
        "ShareAcknowledge",
        ErrorCode::ShareSessionNotFound,
        reason,
    )
}
