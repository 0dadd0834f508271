//! [`Instance`]: starts, queries and stops a worker.

use std::sync::Arc;
use std::time::Duration;

use klamm_client::Client;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::disk::Disk;
use super::worker::Message;
use super::{Worker, spawn, topics};
use crate::state::Store;
use crate::task::StoreId;
use crate::{Config, Counters, Data, Error, Result, Topology, View};

/// A query waits for the open transaction, which takes long in an outage.
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);
const QUEUED_QUERIES_MAX: usize = 4096;

/// One running member of an application. It uses one thread, so start several for more cores. Dropping it stops it.
pub struct Instance {
    mailbox: mpsc::UnboundedSender<Message>,
    room: Arc<Semaphore>,
    status: watch::Receiver<Status>,
    outcome: watch::Receiver<Option<Result>>,
    stop: DropGuard,
}

/// What an instance is doing.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Status {
    /// Its tasks that process records. A task is one partition of one stage of the topology.
    pub running_tasks: usize,
    /// Its tasks that wait for their state.
    pub restoring_tasks: usize,
    /// How many offsets it is behind the ends of its partitions, or `None` while that isn't known.
    pub lag: Option<u64>,
    /// What has become of its input.
    pub counters: Counters,
    /// The failure that it is trying to get past.
    pub error: Option<Error>,
}

/// An answer from the partitions that run on one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Local<T> {
    /// What they have.
    pub value: T,
    /// The store's other partitions, which belong to other instances or are being restored.
    pub missing_partitions: Vec<i32>,
}

impl Topology {
    /// Runs an instance until it fails, or the process gets SIGINT or SIGTERM.
    pub async fn run(&self, client: &Client, config: impl Into<Config>) -> Result {
        let instance = self.start(client, config).await?;
        let listen = |kind| {
            signal(kind)
                .map_err(|error| Error::Invalid(format!("can't listen for signals: {error}")))
        };
        let (mut interrupt, mut terminate) = (
            listen(SignalKind::interrupt())?,
            listen(SignalKind::terminate())?,
        );
        tokio::select! {
            _ = instance.failed() => {}
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        instance.stop().await
    }

    /// Checks the topology, creates the topics that it writes, and starts an instance. While the cluster is unavailable, it
    /// logs that and keeps trying.
    pub async fn start(&self, client: &Client, config: impl Into<Config>) -> Result<Instance> {
        let topics = topics::prepare_with_retries(client, self.plan()?, config.into()).await?;
        let config = topics.layout.config.clone();
        let disk = tokio::task::spawn_blocking(move || Disk::open(&config))
            .await
            .map_err(|_| Error::Panicked)??;
        let ((report, status), (finish, outcome)) =
            (watch::channel(Status::default()), watch::channel(None));
        let stop = CancellationToken::new();
        let (worker, mailbox) = Worker::new(client, topics, disk, report, stop.clone())?;
        spawn("klamm-streams", move || _ = finish.send(Some(worker.run())));
        Ok(Instance {
            mailbox,
            room: Arc::new(Semaphore::new(QUEUED_QUERIES_MAX)),
            status,
            outcome,
            stop: stop.drop_guard(),
        })
    }
}

impl Instance {
    /// What it is doing.
    pub fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    /// Waits for a status that meets the condition. Fails if the instance does.
    pub async fn wait_for(&self, condition: impl FnMut(&Status) -> bool) -> Result<Status> {
        let met = self
            .status
            .clone()
            .wait_for(condition)
            .await
            .map(|it| it.clone());
        match met {
            Ok(status) => Ok(status),
            Err(_) => Err(self.failed().await),
        }
    }

    /// The key's committed value, if one of this instance's partitions has it.
    pub async fn get<K: Data, V: Data>(
        &self,
        view: &View<K, V>,
        key: impl Into<K>,
    ) -> Result<Local<Option<V>>> {
        let (view, key) = (view.clone(), key.into());
        self.query(view.store, move |store, found: &mut Option<V>| {
            if found.is_none() {
                *found = view.get(store, &key)?;
            }
            Ok(())
        })
        .await
    }

    /// All committed keys and values in this instance's partitions, in no order. It processes no records meanwhile.
    pub async fn entries<K: Data, V: Data>(&self, view: &View<K, V>) -> Result<Local<Vec<(K, V)>>> {
        let view = view.clone();
        self.query(view.store, move |store, all: &mut Vec<_>| {
            view.entries(store).map(|more| all.extend(more))
        })
        .await
    }

    async fn query<T: Default + Send + 'static>(
        &self,
        id: StoreId,
        read: impl Fn(&mut Store, &mut T) -> Result + Send + 'static,
    ) -> Result<Local<T>> {
        let overdue = |_| Error::Unavailable(format!("no answer within {QUERY_TIMEOUT:?}"));
        let room = timeout(QUERY_TIMEOUT, self.room.clone().acquire_owned());
        let room = room.await.map_err(overdue)?;
        let (reply, answer) = oneshot::channel();
        let query = move |worker: &mut Worker| {
            drop(room);
            let mut value = T::default();
            let missing = worker.visit(id, |store| read(store, &mut value));
            _ = reply.send(missing.map(|missing_partitions| Local {
                value,
                missing_partitions,
            }));
        };
        _ = self.mailbox.send(Message::Query(Box::new(query)));
        let answer = timeout(QUERY_TIMEOUT, answer).await.map_err(overdue)?;
        answer.unwrap_or(Err(Error::Stopped))
    }

    /// Waits until it meets an error that a retry can't fix.
    pub async fn failed(&self) -> Error {
        await_outcome(self.outcome.clone())
            .await
            .err()
            .unwrap_or(Error::Stopped)
    }

    /// Commits, saves the state, and hands the partitions to the other instances. Returns the error if it has failed.
    pub async fn stop(self) -> Result {
        drop(self.stop);
        await_outcome(self.outcome).await
    }
}

async fn await_outcome(mut outcome: watch::Receiver<Option<Result>>) -> Result {
    let ended = outcome.wait_for(Option::is_some).await;
    ended
        .ok()
        .and_then(|it| it.clone())
        .unwrap_or(Err(Error::Panicked))
}
