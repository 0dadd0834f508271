//! [`Worker`]: the actor of an instance. It polls, lets its tasks take turns, and commits.
//!
//! Tasks come and go, state is saved, and queries are answered only between transactions. After a failure it drops all tasks with
//! their caches, and rebuilds them from what is committed.

mod rebalance;
mod rest;
mod upkeep;

use std::collections::BTreeMap;
use std::future::ready;
use std::time::Duration;

use klamm_client::{Batches, Client, ClientError, Consumer, GroupOffsets};
use klamm_model::{Backoff, Offset, Timestamp};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::assigned::{Assigned, Phase, Running, TaskId};
use super::disk::Disk;
use super::input::Pause;
use super::restore::{Job, Restorer};
use super::topics::Topics;
use super::writer::Writer;
use super::{RETRY_BACKOFF, Status, block_on};
use crate::task::Outbox;
use crate::{Error, Result};
use rebalance::Losses;
use rest::Rest;
use upkeep::Upkeep;

/// While there is a backlog, throughput matters more than latency.
const BACKLOG_COMMIT_INTERVAL: Duration = Duration::from_millis(100);
/// How long a stopping worker waits for a cluster that doesn't answer.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

pub enum Message {
    Query(Query),
    Restored(Job, Result<Box<Running>>),
}

type Query = Box<dyn FnOnce(&mut Worker) + Send>;

pub struct Worker {
    client: Client,
    topics: Topics,
    consumer: Consumer,
    losses: Losses,
    /// Dropped before the restorer, since that cancels its jobs.
    tasks: BTreeMap<TaskId, Assigned>,
    restorer: Restorer,
    disk: Disk,
    outbox: Outbox,
    writer: Writer,
    /// When the last commit began, and since when there is something for the next.
    committed_at: Instant,
    dirty_since: Option<Instant>,
    backoff: Backoff,
    /// The record at which each partition has failed, if any, and why.
    malformed: BTreeMap<(String, i32), (Offset, Error)>,
    upkeep: Upkeep,
    rest: Rest,
    mailbox: mpsc::UnboundedReceiver<Message>,
    queries: Vec<Query>,
    status: watch::Sender<Status>,
    stop: CancellationToken,
}

impl Worker {
    /// Also returns its mailbox.
    pub fn new(
        client: &Client,
        topics: Topics,
        disk: Disk,
        status: watch::Sender<Status>,
        stop: CancellationToken,
    ) -> Result<(Worker, mpsc::UnboundedSender<Message>)> {
        let (address, mailbox) = mpsc::unbounded_channel();
        let (consumer, losses) = rebalance::join_group(client, &topics.layout)?;
        let worker = Worker {
            client: client.clone(),
            consumer,
            losses,
            tasks: BTreeMap::new(),
            restorer: Restorer::start(client.clone(), disk.clone(), address.clone()),
            disk,
            outbox: Outbox::default(),
            writer: Writer::new(client, &topics.layout.config),
            topics,
            committed_at: Instant::now(),
            dirty_since: None,
            backoff: RETRY_BACKOFF,
            malformed: BTreeMap::new(),
            upkeep: Upkeep::new(),
            rest: Rest::new(),
            mailbox,
            queries: Vec::new(),
            status,
            stop,
        };
        Ok((worker, address))
    }

    /// Blocks until it is stopped, or fails for good.
    pub fn run(mut self) -> Result {
        let stop = self.stop.clone();
        let overdue = async {
            stop.cancelled().await;
            sleep(STOP_TIMEOUT).await;
        };
        block_on(async {
            let reason =
                "the cluster doesn't answer, so the instance has stopped without a last commit";
            let outcome = tokio::select! {
                biased;
                outcome = self.supervise() => outcome,
                () = overdue => Err(Error::Unavailable(reason.into())),
            };
            if let Err(error) = &outcome {
                log::error!(
                    "{} has stopped: {error}",
                    self.topics.layout.config.application
                );
            }
            self.tasks.clear();
            self.report(outcome.clone().err());
            _ = timeout(STOP_TIMEOUT, async {
                tokio::join!(self.writer.close(), self.consumer.unsubscribe())
            })
            .await;
            outcome
        })
        .unwrap_or(Err(Error::Stopped))
    }

    async fn supervise(&mut self) -> Result {
        let (mut outcome, mut previous) = (self.serve().await, None);
        while let Err(error) = outcome {
            // A former owner's position may have been deleted, but not the committed one.
            let is_outdated = matches!(error, Error::Client(ClientError::OffsetOutOfRange { .. }))
                && previous.as_ref() != Some(&error);
            if !error.is_retriable() && !is_outdated && !self.note_malformed(&error) {
                return Err(error);
            }
            log::warn!(
                "{} continues from its last commit: {error}",
                self.topics.layout.config.application
            );
            self.abort();
            self.report(Some(previous.insert(error).clone()));
            outcome = match self.stop.clone().run_until_cancelled(self.recover()).await {
                Some(Ok(())) => self.serve().await,
                Some(Err(error)) => Err(error),
                None => break,
            };
        }
        // A stop before the second attempt at a malformed record must not hide it.
        self.malformed
            .pop_first()
            .map_or(Ok(()), |(_, (_, error))| Err(error))
    }

    /// Returns whether the error is the first for its record. That may have been processed in part, so it takes another attempt to
    /// commit the records before it.
    fn note_malformed(&mut self, error: &Error) -> bool {
        let Error::Malformed {
            topic,
            partition,
            offset,
            ..
        } = error
        else {
            return false;
        };
        let earlier = self
            .malformed
            .insert((topic.clone(), *partition), (*offset, error.clone()));
        earlier.is_none_or(|(earlier, _)| earlier != *offset)
    }

    fn abort(&mut self) {
        self.writer = Writer::new(&self.client, &self.topics.layout.config);
        self.tasks.clear();
        self.outbox.clear();
        self.dirty_since = None;
    }

    /// Returns to the last commit, after a pause.
    async fn recover(&mut self) -> Result {
        sleep(self.backoff.next_delay()).await;
        self.topics = self.topics.refreshed(&self.client).await?;
        // First, since the offsets of lost partitions may never be free of their new owner's transactions.
        self.consumer.rebalance()?;
        let patience = self.topics.layout.config.session_timeout;
        let rewound = timeout(patience, self.consumer.rewind()).await;
        rewound
            .map_err(|_| Error::Unavailable("the group's offsets aren't available yet".into()))??;
        self.rebalance().await
    }

    async fn serve(&mut self) -> Result {
        let mut has_work = false;
        let mut watcher = JoinSet::new();
        watcher.spawn(self.topics.clone().until_changed(self.client.clone()));
        while !self.stop.is_cancelled() {
            if let Some(change) = watcher.try_join_next() {
                return Err(match change {
                    Ok(error) => error,
                    // The runtime is shutting down.
                    Err(error) if error.is_cancelled() => Error::Stopped,
                    Err(_) => Error::Panicked,
                });
            }
            self.receive(has_work).await?;
            self.rest_or_wake()?;
            has_work = self.take_turns().await?;
        }
        self.commit().await?;
        self.between_transactions()?;
        self.running().try_for_each(Running::save)
    }

    /// Handles what has arrived, and waits for that unless the tasks have work.
    async fn receive(&mut self, has_work: bool) -> Result {
        let longest = self.rest.poll_timeout();
        let wait = self
            .commit_deadline()
            .map_or(longest, |at| (at - Instant::now()).min(longest));
        tokio::select! {
            biased;
            polled = self.consumer.poll_until_rebalance(wait) => match polled? {
                Some(batches) => self.enqueue(batches),
                None => self.rebalance().await?,
            },
            Some(message) = self.mailbox.recv() => self.handle(message)?,
            () = self.stop.cancelled() => {}
            () = ready(()), if has_work => {}
        }
        for queue in self.tasks.values_mut().flat_map(|it| &mut it.queues) {
            queue.synchronize(&self.consumer);
        }
        for _ in 0..self.mailbox.len() {
            self.mailbox
                .try_recv()
                .map_or(Ok(()), |message| self.handle(message))?;
        }
        Ok(())
    }

    fn enqueue(&mut self, batches: Batches) {
        for batch in batches {
            let queue = self
                .queue(batch.topic(), batch.partition())
                .expect("each assigned partition has a queue");
            let source = queue.source;
            queue.push(batch);
            if !self.topics.layout.has_announcements(source) {
                self.rest.active_at = Instant::now();
            }
        }
    }

    fn handle(&mut self, message: Message) -> Result {
        match message {
            Message::Query(query) => self.queries.push(query),
            Message::Restored(job, running) => {
                if let Some(assigned) = self
                    .tasks
                    .get_mut(&job.task)
                    .filter(|_| !job.wanted.is_cancelled())
                {
                    assigned.phase = Phase::Running(running?);
                    self.rest.active_at = Instant::now();
                }
            }
        }
        Ok(())
    }

    /// Returns whether any task has more to do.
    async fn take_turns(&mut self) -> Result<bool> {
        let mut has_work = false;
        for id in Vec::from_iter(self.tasks.keys().copied()) {
            let (layout, assigned) = (
                &self.topics.layout,
                self.tasks
                    .get_mut(&id)
                    .expect("only a rebalance removes tasks"),
            );
            let pause = assigned.take_turn(&self.consumer, &mut self.outbox)?;
            has_work |= pause != Pause::Starved;
            if assigned.running().is_some_and(|it| it.is_dirty) {
                self.dirty_since.get_or_insert_with(Instant::now);
            }
            self.writer.send(&mut self.outbox, layout).await?;
            if pause == Pause::BeforeMalformed
                || self
                    .backlog_deadline()
                    .is_some_and(|at| at <= Instant::now())
            {
                self.commit().await?;
                // The next task may begin a transaction.
                self.between_transactions()?;
            }
        }
        if self
            .commit_deadline()
            .is_some_and(|at| at <= Instant::now())
            || self.is_cache_full()
        {
            self.commit().await?;
        }
        if self.dirty_since.is_none() {
            self.between_transactions()?;
        }
        Ok(has_work)
    }

    fn backlog_deadline(&self) -> Option<Instant> {
        Some(
            self.dirty_since?
                + self
                    .topics
                    .layout
                    .config
                    .commit_interval
                    .max(BACKLOG_COMMIT_INTERVAL),
        )
    }

    fn commit_deadline(&self) -> Option<Instant> {
        let running = self
            .tasks
            .values()
            .filter(|it| matches!(it.phase, Phase::Running(_)));
        match running.flat_map(|it| &it.queues).any(|it| it.has_backlog()) {
            true => self.backlog_deadline(),
            false => self
                .dirty_since
                .map(|_| self.committed_at + self.topics.layout.config.commit_interval),
        }
    }

    async fn commit(&mut self) -> Result {
        let (now, mut offsets) = (Timestamp::now().0, GroupOffsets::new());
        self.committed_at = Instant::now();
        for assigned in self.tasks.values_mut() {
            assigned.prepare_commit(now, &mut self.outbox, &mut offsets)?;
            self.writer
                .send(&mut self.outbox, &self.topics.layout)
                .await?;
        }
        if offsets.is_empty() {
            return Ok(());
        }
        // Side by side, so that the confirmation delays no result.
        let (sent, confirmed) = tokio::join!(
            self.writer.send_offsets(&self.consumer, &offsets),
            self.topics.confirm_partitions(&self.client, &offsets),
        );
        sent.and(confirmed)?;
        let ends = self.writer.commit().await?;
        self.status.send_modify(|status| {
            for ((_, partition), assigned) in &mut self.tasks {
                status.counters +=
                    assigned.committed(now, |store| ends.get(&(store, *partition)).copied());
            }
        });
        self.malformed
            .retain(|partition, (offset, _)| offsets.get(partition) <= Some(&*offset));
        (self.dirty_since, self.backoff) = (None, RETRY_BACKOFF);
        Ok(())
    }

    fn running(&mut self) -> impl Iterator<Item = &mut Running> {
        self.tasks.values_mut().filter_map(Assigned::running)
    }
}
