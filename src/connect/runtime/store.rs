//! [`Store`]: this node's copy of the state, and its way to change it.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::task::JoinError;
use tokio::time::{Instant, sleep, timeout};

use crate::state::{Record, State};
use klamm_client::{Appender, Batches, ClientError, ProducerRecord};
use klamm_model::{CONNECT_TOPIC, ErrorCode, Offset};
use klamm_services::{Broker, Position, Replica, StateTopic, StateTopicError};

/// How long reading is retried, which covers an election, and how long a change is decided again because other nodes
/// were faster.
const RETRY_TIME_MAX: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long another node's record is waited for before the next attempt.
const CONFLICT_WAIT_MAX: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Nothing was changed.
    #[error("{0}")]
    Unavailable(String),
    #[error("{0}; the change may or may not have taken effect")]
    Unconfirmed(String),
}

impl From<StateTopicError> for StoreError {
    fn from(error: StateTopicError) -> StoreError {
        StoreError::Unavailable(error.to_string())
    }
}

pub struct Store {
    topic: StateTopic,
    state: watch::Sender<Arc<State>>,
    replayed: watch::Sender<Option<Position>>,
    /// Locked during a change, so that this node's changes don't compete.
    appender: Mutex<Appender>,
}

impl Store {
    pub fn new(broker: &Broker) -> Store {
        let replayed = watch::Sender::new(None);
        Store {
            topic: StateTopic::new(CONNECT_TOPIC, broker, replayed.subscribe()),
            state: watch::Sender::default(),
            replayed,
            appender: Mutex::new(broker.client.appender(CONNECT_TOPIC, 0)),
        }
    }

    /// Keeps the state up to date.
    pub async fn replay(&self) {
        self.topic.replay(self).await;
    }

    /// The state as far as this node has replayed it.
    pub fn known(&self) -> Arc<State> {
        self.state.borrow().clone()
    }

    pub fn subscribe(&self) -> watch::Receiver<Arc<State>> {
        self.state.subscribe()
    }

    /// Whether the state comes from a topic. There is none before the first connector.
    pub fn has_topic(&self) -> bool {
        self.replayed.borrow().is_some_and(|it| it.topic.is_some())
    }

    pub async fn create_topic(&self) -> Result<(), StoreError> {
        Ok(self.topic.create().await?)
    }

    /// The state with all changes that any node has acknowledged.
    pub async fn current(&self) -> Result<Arc<State>, StoreError> {
        let deadline = Instant::now() + RETRY_TIME_MAX;
        loop {
            match self.topic.catch_up().await {
                Ok(()) => return Ok(self.known()),
                Err(error) if Instant::now() >= deadline => return Err(error.into()),
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Waits until the state satisfies a condition. Returns whether it did in time.
    pub async fn reaches(&self, time_max: Duration, condition: &dyn Fn(&State) -> bool) -> bool {
        let mut states = self.subscribe();
        let reached = timeout(time_max, states.wait_for(|state| condition(state))).await;
        reached.is_ok()
    }

    /// Lets `decide` edit a copy of the state, stores the difference, and returns that copy. If another node was faster, it
    /// decides again.
    pub async fn change<E: From<StoreError>>(
        &self,
        decide: &mut dyn FnMut(&mut State) -> Result<(), E>,
    ) -> Result<State, E> {
        let mut appender = self.appender.lock().await;
        let deadline = Instant::now() + RETRY_TIME_MAX;
        while Instant::now() < deadline {
            self.topic
                .replayed_to(Offset(0))
                .await
                .map_err(StoreError::from)?;
            let old = self.known();
            let mut new = State::clone(&old);
            decide(&mut new)?;
            let records = old.records_for(&new);
            if records.is_empty() || self.append(&mut appender, &old, &records).await? {
                return Ok(new);
            }
        }
        let message = "timed out, because other nodes kept changing connectors";
        Err(StoreError::Unavailable(message.into()).into())
    }

    /// Returns `false` if other records follow the state.
    async fn append(
        &self,
        appender: &mut Appender,
        after: &State,
        records: &[Record],
    ) -> Result<bool, StoreError> {
        let records = records.iter().map(|record| ProducerRecord {
            key: Some(&record.key),
            value: record.value.as_deref(),
            ..ProducerRecord::to(CONNECT_TOPIC)
        });
        let expected = after.next as i64;
        let is_conflict = |error: &ClientError| error.code() == Some(ErrorCode::UnexpectedOffset);
        match appender
            .append(Offset(expected), &Vec::from_iter(records))
            .await
        {
            Ok(next) => {
                let replayed = self.topic.replayed_to(next).await;
                replayed.map_err(|error| StoreError::Unconfirmed(error.to_string()))?;
                Ok(true)
            }
            Err(error) if is_conflict(&error) => {
                let _ = timeout(
                    CONFLICT_WAIT_MAX,
                    self.topic.replayed_to(Offset(expected + 1)),
                )
                .await;
                Ok(false)
            }
            Err(error) => Err(StoreError::Unconfirmed(format!(
                "can't write to {CONNECT_TOPIC}: {error}"
            ))),
        }
    }
}

impl Replica for Store {
    type State = State;

    fn empty(&self) -> State {
        State::default()
    }

    fn replay(state: &mut State, batches: &Batches) {
        for record in batches.iter().flat_map(|batch| batch.records()) {
            // The error could quote a password.
            if state
                .replay(record.key.unwrap_or_default(), record.value)
                .is_err()
            {
                log::warn!(
                    "{CONNECT_TOPIC}: ignoring the unreadable record at offset {}",
                    record.offset
                );
            }
        }
    }

    async fn update(
        &self,
        position: Position,
        change: impl FnOnce(&mut State) + Send + 'static,
    ) -> Result<(), JoinError> {
        let mut state = State::clone(&self.known());
        change(&mut state);
        state.next = position.next.0 as u64;
        self.state.send_replace(Arc::new(state));
        self.replayed.send_replace(Some(position));
        Ok(())
    }
}
