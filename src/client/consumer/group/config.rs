//! A consumer's configuration as a member of a group.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use super::TopicPartition;
use super::assignor::Assignor;
use crate::ClientError;
use crate::cluster::FOREVER;
use klamm_model::Offset;

/// When offsets are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Commits {
    /// At this interval, before a partition moves to another member, and at the end. Records count as processed
    /// when the next poll begins or the consumer is closed, and only those are committed.
    Automatic(Duration),
    /// Only by [`Consumer::commit`](crate::Consumer::commit) and
    /// [`Consumer::commit_offsets`](crate::Consumer::commit_offsets), and with the offsets that
    /// [`RebalanceListener::on_revoked`] returns.
    Explicit,
}

/// The group and how the consumer takes part in it. Can be made from a group id, with defaults for the rest.
#[derive(Clone, Debug)]
pub struct GroupConfig {
    /// The group's id, which must not be empty.
    pub group_id: String,
    /// Makes the consumer a static member (KIP-345). If it comes back with this id before its session ends, it gets
    /// its partitions back without a rebalance, unless it has other topics or was handing partitions over. So it doesn't
    /// leave the group when it is closed.
    pub instance_id: Option<String>,
    /// After this time without a heartbeat the coordinator removes the member. The broker limits the value
    /// (`group.min.session.timeout.ms`, `group.max.session.timeout.ms`).
    pub session_timeout: Duration,
    /// The interval of heartbeats, at most a third of the session timeout. It also determines how soon the member
    /// learns of a rebalance.
    pub heartbeat_interval: Duration,
    /// A member that isn't polled for this long leaves the group until the next poll. A rebalance also waits this
    /// long for it.
    pub max_poll_interval: Duration,
    /// The supported assignors, the preferred one first. All members need one in common. The member rebalances
    /// cooperatively if all its assignors do.
    pub assignors: Vec<Assignor>,
    /// When offsets are committed.
    pub commits: Commits,
}

impl Default for GroupConfig {
    fn default() -> Self {
        GroupConfig {
            group_id: String::new(),
            instance_id: None,
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(1),
            max_poll_interval: Duration::from_secs(300),
            assignors: vec![Assignor::CooperativeSticky],
            commits: Commits::Automatic(Duration::from_secs(5)),
        }
    }
}

impl From<&str> for GroupConfig {
    fn from(group_id: &str) -> Self {
        GroupConfig {
            group_id: group_id.into(),
            ..GroupConfig::default()
        }
    }
}

impl GroupConfig {
    /// Checks the config, and limits all durations, so that adding them to an `Instant` doesn't overflow.
    pub(super) fn checked(self) -> Result<GroupConfig, ClientError> {
        let invalid = |reason: &str| Err(ClientError::Invalid(reason.to_owned()));
        if self.group_id.is_empty() {
            return invalid("the group id is empty");
        }
        if self.assignors.is_empty() {
            return invalid("the list of assignors is empty");
        }
        if self.heartbeat_interval > self.session_timeout / 3 {
            return invalid("the heartbeat interval exceeds a third of the session timeout");
        }
        Ok(GroupConfig {
            session_timeout: self.session_timeout.min(FOREVER),
            heartbeat_interval: self.heartbeat_interval.min(FOREVER),
            max_poll_interval: self.max_poll_interval.min(FOREVER),
            commits: match self.commits {
                Commits::Automatic(interval) => Commits::Automatic(interval.min(FOREVER)),
                Commits::Explicit => Commits::Explicit,
            },
            ..self
        })
    }

    pub(super) fn is_cooperative(&self) -> bool {
        let mut assignors = self.assignors.iter();
        assignors.all(|assignor| assignor.is_cooperative())
    }
}

/// Is notified when the assignment changes. All methods are called within [`Consumer::poll`](crate::Consumer::poll),
/// before it returns records; `on_revoked` also within [`Consumer::close`](crate::Consumer::close).
pub trait RebalanceListener: Send {
    /// The consumer has joined this generation of its group with this member id. Changes of the assignment follow.
    /// The generation is valid until the next `on_joined` or `on_lost`.
    ///
    /// As long as the group exists, its generations only increase, and in each one a partition has a single owner. So
    /// an application can use the generation to fence its writes to other systems. A group without members is deleted
    /// when it has no committed offsets, or when they expire. Its successor starts at generation 1 again. Generations
    /// that have passed before a poll are skipped.
    fn on_joined(&mut self, member_id: &str, generation: i32) {
        let _ = (member_id, generation);
    }

    /// These partitions are read from now on, in addition to the earlier ones. The returned offsets override the
    /// committed ones, for applications that store offsets elsewhere.
    fn on_assigned(&mut self, partitions: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        let _ = partitions;
        BTreeMap::new()
    }

    /// These partitions move to other members, and no more of their records are returned. The returned offsets are
    /// committed first. Each is the offset of the next record to be read.
    fn on_revoked(&mut self, partitions: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        let _ = partitions;
        BTreeMap::new()
    }

    /// These partitions may already belong to other members, because this member's heartbeats didn't arrive.
    /// Their offsets can't be committed any more, and the new owners get the uncommitted records again.
    fn on_lost(&mut self, partitions: &[TopicPartition]) {
        let _ = partitions;
    }
}

/// The listener of a consumer without one.
pub(super) struct NoListener;

impl RebalanceListener for NoListener {}

/// The application's listener. The mutex only makes the consumer `Sync`.
pub(super) struct Listener(pub Mutex<Box<dyn RebalanceListener>>);

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Listener")
    }
}
