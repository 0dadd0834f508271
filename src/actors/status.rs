//! The observable status of each actor: state, mailbox, restarts, and its own gauges.
//!
//! An [`ActorStatus`] belongs to the actor's handle, so it survives a panic and a restart. It is read without a
//! message to the actor: one that hangs can be seen to hang.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicI64, AtomicU8, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use klamm_model::{Timestamp, Uptime, lock};

/// The failures of all actors of this process, so that nobody has to look at each actor to learn that there were none.
static FAILURES: AtomicU64 = AtomicU64::new(0);

/// Grows with each failure of any actor.
pub fn failures() -> u64 {
    FAILURES.load(Acquire)
}

/// Why an actor has ended or gone offline.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The value of [`failures`] that includes it.
    pub number: u64,
    /// When it happened.
    pub time: Timestamp,
    /// The message of the panic or the error.
    pub reason: String,
}

/// The kinds of actors, in the order in which they are listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// Does a node's work in the bucket.
    Archiver,
    /// A connection with a client.
    Connection,
    /// Supervises the tasks that a connector has on this node.
    Connector,
    /// A task of a connector.
    ConnectorTask,
    /// Changes the metadata.
    Controller,
    /// Coordinates consumer groups.
    GroupCoordinator,
    /// A connection with a client of the HTTP listener.
    HttpConnection,
    /// A long-lived task, see [`service`](crate::service).
    Service,
    /// Stores the state of share groups.
    ShareCoordinator,
    /// Delivers a partition's records to a share group.
    SharePartition,
    /// Starts and restarts the others.
    Supervisor,
    /// A replica that follows.
    PartitionFollower,
    /// A replica that leads.
    PartitionLeader,
    /// A connection that another node has opened.
    PeerConnection,
    /// A connection that this node opens to another one, again and again.
    PeerLink,
    /// Coordinates transactions.
    TransactionCoordinator,
}

impl Kind {
    /// The name in `DescribeActors` and `klamm actors`. Clients know the supervisor as `guardian`.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Archiver => "archiver",
            Kind::Connection => "connection",
            Kind::Connector => "connector",
            Kind::ConnectorTask => "connector_task",
            Kind::Controller => "controller",
            Kind::GroupCoordinator => "group_coordinator",
            Kind::HttpConnection => "http_connection",
            Kind::Service => "service",
            Kind::ShareCoordinator => "share_coordinator",
            Kind::SharePartition => "share_partition",
            Kind::Supervisor => "guardian",
            Kind::PartitionFollower => "partition_follower",
            Kind::PartitionLeader => "partition_leader",
            Kind::PeerConnection => "peer_connection",
            Kind::PeerLink => "peer_link",
            Kind::TransactionCoordinator => "transaction_coordinator",
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name().fmt(f)
    }
}

/// Whether an actor is available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum State {
    /// Its log is being opened.
    Starting,
    /// It handles messages.
    Running,
    /// A replica that is idle has no actor. The next message starts one.
    Sleeping,
    /// It has failed, and another one is about to take its place.
    Restarting,
    /// It can't be started, for the reason in its detail.
    Offline,
    /// It has stopped cleanly.
    Stopped,
}

impl State {
    /// The name in `DescribeActors` and `klamm actors`.
    pub fn name(self) -> &'static str {
        match self {
            State::Starting => "starting",
            State::Running => "running",
            State::Sleeping => "sleeping",
            State::Restarting => "restarting",
            State::Offline => "offline",
            State::Stopped => "stopped",
        }
    }

    fn from_code(code: u8) -> State {
        [
            State::Starting,
            State::Running,
            State::Sleeping,
            State::Restarting,
            State::Offline,
        ]
        .into_iter()
        .find(|state| *state as u8 == code)
        .unwrap_or(State::Stopped)
    }
}

/// The numbers that an actor publishes. Others read them at any time.
pub trait Gauges: Send + Sync {
    /// By name, in snake case.
    fn values(&self) -> Vec<(&'static str, i64)>;

    /// One line for `klamm actors`. Implemented where it has more than the values: a role, a state, an error.
    fn detail(&self) -> String {
        values_in_words(&self.values())
    }
}

/// For actors that publish nothing.
pub struct NoGauges;

impl Gauges for NoGauges {
    fn values(&self) -> Vec<(&'static str, i64)> {
        Vec::new()
    }
}

/// `[("high_watermark", 3), ("end", 5)]` becomes `high watermark 3 end 5`.
pub fn values_in_words(values: &[(&'static str, i64)]) -> String {
    let words = values.iter();
    let words = words.map(|(name, value)| format!("{} {value}", name.replace('_', " ")));
    words.collect::<Vec<_>>().join(" ")
}

/// A count as a gauge's value.
pub fn gauge(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}

/// One actor's status, which its replacements inherit.
pub struct ActorStatus {
    /// Changes when a partition's replica changes its role.
    kind: Mutex<Kind>,
    name: String,
    state: AtomicU8,
    sent: AtomicU64,
    handled: AtomicU64,
    restarts: AtomicU64,
    started_at_ms: AtomicI64,
    /// Boxed, since most of the many replicas have none. While it is offline, this is the reason.
    failure: Mutex<Option<Box<Failure>>>,
    gauges: Arc<dyn Gauges>,
    /// Injects faults into the actor.
    #[cfg(feature = "chaos")]
    pub faults: super::chaos::FaultInjector,
}

impl ActorStatus {
    /// The status of an actor that has yet to start.
    pub fn new(kind: Kind, name: String, gauges: Arc<dyn Gauges>) -> Arc<ActorStatus> {
        Arc::new(ActorStatus {
            kind: Mutex::new(kind),
            name,
            state: AtomicU8::new(State::Starting as u8),
            sent: AtomicU64::new(0),
            handled: AtomicU64::new(0),
            restarts: AtomicU64::new(0),
            started_at_ms: AtomicI64::new(Uptime::now().0),
            failure: Mutex::new(None),
            gauges,
            #[cfg(feature = "chaos")]
            faults: Default::default(),
        })
    }

    /// Its present kind.
    pub fn kind(&self) -> Kind {
        *lock(&self.kind)
    }

    /// To be called before an actor of another kind starts.
    pub fn set_kind(&self, kind: Kind) {
        *lock(&self.kind) = kind;
    }

    /// Unique among the actors of its kind: `orders-0`, say.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its present state.
    pub fn state(&self) -> State {
        State::from_code(self.state.load(Relaxed))
    }

    /// An actor has started, with an empty mailbox.
    pub fn started(&self) {
        self.sent.store(self.handled.load(Relaxed), Relaxed);
        self.started_at_ms.store(Uptime::now().0, Relaxed);
        self.state.store(State::Running as u8, Relaxed);
    }

    /// Records why the actor has ended.
    pub fn failed(&self, reason: String) {
        let mut failure = lock(&self.failure);
        *failure = Some(Box::new(Failure {
            number: FAILURES.fetch_add(1, Release) + 1,
            time: Timestamp::now(),
            reason,
        }));
    }

    /// `None` if it has never failed.
    pub fn last_failure(&self) -> Option<Failure> {
        lock(&self.failure).as_deref().cloned()
    }

    /// The actor has failed, and another one is about to take its place.
    pub fn restarting(&self) {
        self.restarts.fetch_add(1, Relaxed);
        self.state.store(State::Restarting as u8, Relaxed);
    }

    /// The replica has ended until it is needed again.
    pub fn sleeping(&self) {
        self.state.store(State::Sleeping as u8, Relaxed);
    }

    /// The actor has stopped cleanly.
    pub fn stopped(&self) {
        self.state.store(State::Stopped as u8, Relaxed);
    }

    /// The actor can't be started, for this reason.
    pub fn offline(&self, reason: String) {
        self.failed(reason);
        self.state.store(State::Offline as u8, Relaxed);
    }

    /// `None` unless it is offline.
    pub fn offline_reason(&self) -> Option<String> {
        match self.state() {
            State::Offline => self.last_failure().map(|it| it.reason),
            _ => None,
        }
    }

    /// A message was put into the mailbox.
    pub fn message_sent(&self) {
        self.sent.fetch_add(1, Relaxed);
    }

    /// A message was taken out of the mailbox.
    pub fn message_handled(&self) {
        self.handled.fetch_add(1, Relaxed);
    }

    /// Messages that wait in the mailbox.
    pub fn mailbox_depth(&self) -> u64 {
        let handled = self.handled.load(Relaxed);
        self.sent.load(Relaxed).saturating_sub(handled)
    }

    /// Since the node has started.
    pub fn messages_handled(&self) -> u64 {
        self.handled.load(Relaxed)
    }

    /// How often the actor has failed since the node has started.
    pub fn restarts(&self) -> u64 {
        self.restarts.load(Relaxed)
    }

    /// Time since its last start.
    pub fn age_ms(&self, now: Uptime) -> i64 {
        now - Uptime(self.started_at_ms.load(Relaxed))
    }

    /// Time since its last start, as of now.
    pub fn age(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.age_ms(Uptime::now())).unwrap_or(0))
    }

    /// The actor's own numbers, by name.
    pub fn gauges(&self) -> Vec<(&'static str, i64)> {
        self.gauges.values()
    }

    /// One line: its gauges, or why it is offline.
    pub fn detail(&self) -> String {
        self.offline_reason()
            .unwrap_or_else(|| self.gauges.detail())
    }
}

/// In the order of their registration.
type Actors = BTreeMap<u64, Arc<ActorStatus>>;

/// All actors of this node.
#[derive(Clone, Default)]
pub struct Registry {
    actors: Arc<Mutex<Actors>>,
    registered: Arc<AtomicU64>,
}

impl Registry {
    /// Lists the actor until the registration is dropped.
    pub fn register(&self, status: Arc<ActorStatus>) -> Registration {
        let number = self.registered.fetch_add(1, Relaxed);
        lock(&self.actors).insert(number, status);
        Registration {
            registry: self.clone(),
            number,
        }
    }

    /// In the order of their registration.
    pub fn unsorted(&self) -> Vec<Arc<ActorStatus>> {
        lock(&self.actors).values().cloned().collect()
    }

    /// Likewise, each with a number that no other actor ever has.
    pub fn numbered(&self) -> Vec<(u64, Arc<ActorStatus>)> {
        let actors = lock(&self.actors);
        actors
            .iter()
            .map(|(number, it)| (*number, it.clone()))
            .collect()
    }

    /// Sorted by kind and name.
    pub fn all(&self) -> Vec<Arc<ActorStatus>> {
        let mut all = self.unsorted();
        all.sort_by_cached_key(|status| (status.kind(), status.name.clone()));
        all
    }

    /// The newest one of this name: a topic may have been deleted and created again.
    pub fn find(&self, kind: &str, name: &str) -> Option<Arc<ActorStatus>> {
        let actors = lock(&self.actors);
        let mut newest_first = actors.values().rev();
        let found = newest_first.find(|status| status.name == name && status.kind().name() == kind);
        found.cloned()
    }
}

/// Removes the actor from the [`Registry`] when it is dropped.
pub struct Registration {
    registry: Registry,
    number: u64,
}

impl Drop for Registration {
    fn drop(&mut self) {
        lock(&self.registry.actors).remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Offsets;

    impl Gauges for Offsets {
        fn values(&self) -> Vec<(&'static str, i64)> {
            vec![("high_watermark", 3), ("end", 5)]
        }
    }

    fn status(name: &str) -> Arc<ActorStatus> {
        ActorStatus::new(Kind::PartitionLeader, name.into(), Arc::new(Offsets))
    }

    #[test]
    fn the_detail_has_the_gauges_unless_the_actor_is_offline() {
        let status = status("orders-0");
        assert_eq!(status.detail(), "high watermark 3 end 5");
        status.offline("no such directory".into());
        assert_eq!(status.detail(), "no such directory");
    }

    #[test]
    fn two_actors_of_one_name_are_registered_separately() {
        let registry = Registry::default();
        let first = registry.register(status("orders-0"));
        let _second = registry.register(status("orders-0"));
        drop(first);
        assert!(registry.find("partition_leader", "orders-0").is_some());
    }

    #[test]
    fn a_restart_empties_the_mailbox_and_keeps_the_counts() {
        let status = status("orders-0");
        status.started();
        for _ in 0..3 {
            status.message_sent();
        }
        status.message_handled();
        assert_eq!(status.mailbox_depth(), 2);
        status.restarting();
        status.started();
        assert_eq!(status.mailbox_depth(), 0);
        assert_eq!((status.messages_handled(), status.restarts()), (1, 1));
    }
}
