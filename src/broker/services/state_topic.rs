//! [`StateTopic`]: an internal topic of one partition, which every node replays into a state of its own.
//!
//! Such a topic needs no leader among its writers. Each node decides on its own state and appends the result at the offset
//! that follows that state ([`Client::appender`]). If somebody else has written in between, the broker refuses the append,
//! and the node catches up and decides again.

use std::convert::Infallible;
use std::fmt::{self, Display};
use std::future::Future;
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix_rt::task::{JoinError, spawn_blocking};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::Broker;
use klamm_api::{ApiContext, is_topic_created};
use klamm_client::replay::{Replay, Until};
use klamm_client::{Batches, Client, ConsumerConfig, StartAt};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::internal_topics::InternalTopic;
use klamm_model::{BrokerId, Isolation, Offset, TopicId};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;

/// How long a request waits for the state to be up to date.
const CATCH_UP_MAX: Duration = Duration::from_secs(10);
/// Between two warnings that the topic can't be read, and before the first, since a new topic has no leader yet.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);
/// How long one poll waits for records.
const POLL: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// How far a state is replayed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The topic that the records came from. It may have been deleted and created again since.
    pub topic: Option<TopicId>,
    /// The offset of the first record that isn't replayed yet.
    pub next: Offset,
}

impl Position {
    /// The position of the empty state.
    pub const NO_TOPIC: Position = Position {
        topic: None,
        next: Offset(0),
    };
}

/// Holds the state that a [`StateTopic`] is replayed into.
pub trait Replica {
    /// What the records add up to.
    type State: Send + 'static;

    /// The state before the first record.
    fn empty(&self) -> Self::State;

    /// Applies records.
    fn replay(state: &mut Self::State, batches: &Batches);

    /// Changes the state and its position together. Fails if `change` panics.
    fn update(
        &self,
        position: Position,
        change: impl FnOnce(&mut Self::State) + Send + 'static,
    ) -> impl Future<Output = Result<(), JoinError>>;
}

/// Why the topic can't be used, as a sentence.
#[derive(Debug)]
pub enum StateTopicError {
    /// Its partition has no leader.
    NoLeader(String),
    /// The replay is too far behind.
    Timeout(String),
    /// Any other cause.
    Other(String),
}

impl Display for StateTopicError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::NoLeader(text) | Self::Timeout(text) | Self::Other(text)) = self;
        text.fmt(f)
    }
}

/// One node's view of the topic.
pub struct StateTopic {
    name: &'static str,
    client: Client,
    /// Weak, since the broker may hold the state.
    broker: Weak<ApiContext>,
    images: watch::Receiver<Arc<MetadataImage>>,
    /// `None` until the replay has started.
    replayed: watch::Receiver<Option<Position>>,
}

impl StateTopic {
    /// `replayed` follows the calls of [`Replica::update`].
    pub fn new(
        name: &'static str,
        broker: &Broker,
        replayed: watch::Receiver<Option<Position>>,
    ) -> StateTopic {
        StateTopic {
            name,
            client: broker.client.clone(),
            broker: Arc::downgrade(&broker.context),
            images: broker.context.cluster.images.clone(),
            replayed,
        }
    }

    /// Returns when everything that is committed now is replayed.
    pub async fn catch_up(&self) -> Result<(), StateTopicError> {
        let end = match self.exists().await? {
            true => self.end().await?,
            false => Offset(0),
        };
        self.replayed_to(end).await
    }

    /// Returns when all records before this offset are replayed. Those of a deleted topic don't count.
    pub async fn replayed_to(&self, offset: Offset) -> Result<(), StateTopicError> {
        let is_reached =
            |it: Position| it.topic == self.id_in(&self.images.borrow()) && it.next >= offset;
        let mut position = self.replayed.clone();
        let reached = position.wait_for(|position| position.is_some_and(is_reached));
        let is_reached = matches!(timeout(CATCH_UP_MAX, reached).await, Ok(Ok(_)));
        is_reached.then_some(()).ok_or_else(|| {
            let (name, seconds) = (self.name, CATCH_UP_MAX.as_secs());
            StateTopicError::Timeout(format!(
                "timed out after {seconds} s reading {name} up to offset {offset}"
            ))
        })
    }

    /// Creates the topic unless it exists.
    pub async fn create(&self) -> Result<(), StateTopicError> {
        let stopped = || StateTopicError::Other("the broker is stopping".into());
        let broker = self.broker.upgrade().ok_or_else(stopped)?;
        let created = broker.ensure_internal_topic(self.name).await;
        created.map_err(|refusal| {
            StateTopicError::Other(format!("can't create {}: {refusal}", self.name))
        })
    }

    /// A user's topic of the same name doesn't count.
    fn id_in(&self, image: &MetadataImage) -> Option<TopicId> {
        let id = image.topic_by_name(self.name)?.id;
        InternalTopic::of(self.name, id).map(|_| id)
    }

    /// Another node may have created it a moment ago.
    async fn exists(&self) -> Result<bool, StateTopicError> {
        let image = self.images.borrow().clone();
        match self.broker.upgrade() {
            Some(broker) if image.topic_by_name(self.name).is_none() => {
                let created = is_topic_created(&broker, self.name).await;
                created.map_err(|error| self.unreadable(error))
            }
            _ => Ok(self.id_in(&image).is_some()),
        }
    }

    async fn end(&self) -> Result<Offset, StateTopicError> {
        let (name, image) = (self.name, self.images.borrow().clone());
        let partition = image.topic_by_name(name).and_then(|it| it.partition(0));
        if partition.is_some_and(|partition| partition.leader == BrokerId::NONE) {
            return Err(StateTopicError::NoLeader(format!(
                "can't read {name}: it has no leader"
            )));
        }
        // The consumer gets no further than the last stable offset.
        let admin = self.client.admin().with_isolation(Isolation::ReadCommitted);
        let end = admin.list_offset(name, 0, LATEST_TIMESTAMP).await;
        end.map_err(|error| self.unreadable(error))
    }

    /// Keeps the state up to date until the broker stops, even if the topic is deleted and created again.
    ///
    /// Each call reads the topic from its beginning. Meanwhile the state stays as an earlier call left it, which is
    /// correct up to its position.
    pub async fn replay(&self, replica: &impl Replica) {
        let mut images = self.images.clone();
        loop {
            let topic = self.id_in(&images.borrow());
            let other_topic = async {
                images
                    .wait_for(|image| self.id_in(image) != topic)
                    .await
                    .is_ok()
            };
            let has_changed = tokio::select! {
                has_changed = other_topic => has_changed,
                never = self.follow_with_retries(replica, topic) => match never {},
            };
            if !has_changed {
                return;
            }
        }
    }

    async fn follow_with_retries(
        &self,
        replica: &impl Replica,
        topic: Option<TopicId>,
    ) -> Infallible {
        let mut warned = Instant::now();
        loop {
            let Err(error) = self.follow(replica, topic).await;
            if warned.elapsed() > WARNING_INTERVAL {
                log::warn!("{error}. Retrying");
                warned = Instant::now();
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Reads the topic from its beginning, and follows it until that fails.
    async fn follow<R: Replica>(
        &self,
        replica: &R,
        topic: Option<TopicId>,
    ) -> Result<Infallible, StateTopicError> {
        let position = *self.replayed.borrow();
        if topic.is_none() || position.is_some_and(|it| it.topic != topic) {
            // The state of a deleted topic must not stay in use while another one loads.
            self.replace(replica, replica.empty(), Position::NO_TOPIC)
                .await?;
        }
        if topic.is_none() {
            return std::future::pending().await;
        }
        let (loaded, mut reader) = self.load(replica).await?;
        let position = |reader: &Replay| Position {
            topic,
            next: reader.position(),
        };
        self.replace(replica, loaded, position(&reader)).await?;
        loop {
            let mut polls = vec![self.poll(&mut reader).await?];
            // After a gap, the state may lack a key until the record that replaced it is read.
            while reader.reached_end().is_none() {
                polls.push(self.poll(&mut reader).await?);
            }
            let replay =
                move |state: &mut R::State| polls.iter().for_each(|it| R::replay(state, it));
            let updated = replica.update(position(&reader), replay).await;
            updated.map_err(|panic| self.unreadable(panic))?;
        }
    }

    /// Reads everything that is committed. Also returns the reader, which continues from there.
    async fn load<R: Replica>(&self, replica: &R) -> Result<(R::State, Replay), StateTopicError> {
        let until = Until::CaughtUp(self.end().await?);
        let mut reader = Replay::new(self.client.consumer(ConsumerConfig::default()), self.name);
        let started = reader.start(0, StartAt::Beginning, until).await;
        started.map_err(|error| self.unreadable(error))?;
        let mut loaded = replica.empty();
        while reader.reached_end().is_none() {
            let batches = self.poll(&mut reader).await?;
            let replayed = spawn_blocking(move || {
                R::replay(&mut loaded, &batches);
                loaded
            });
            loaded = replayed.await.map_err(|panic| self.unreadable(panic))?;
        }
        Ok((loaded, reader))
    }

    async fn poll(&self, reader: &mut Replay) -> Result<Batches, StateTopicError> {
        reader.poll(POLL).await.map_err(|it| self.unreadable(it))
    }

    async fn replace<R: Replica>(
        &self,
        replica: &R,
        new: R::State,
        position: Position,
    ) -> Result<(), StateTopicError> {
        let updated = replica.update(position, |state| *state = new).await;
        updated.map_err(|panic| self.unreadable(panic))
    }

    fn unreadable(&self, error: impl Display) -> StateTopicError {
        StateTopicError::Other(format!("can't read {}: {error}", self.name))
    }
}
