//! Membership in a consumer group, by Kafka's classic group protocol, so that a group can have members of any
//! client library.
//!
//! A task maintains the membership: it joins, sends heartbeats, assigns partitions if the member leads the group,
//! and commits at intervals. A state machine without I/O decides what it does ([`membership`]). The application's
//! partitions only change during a poll: the task sends events through a [`channel`], and a poll handles them
//! before it returns records. So no record of a partition is returned after its revocation, and the records before
//! it are committed before another member reads on.

mod assignor;
mod channel;
mod commits;
mod config;
mod in_transaction;
mod membership;
mod requests;
mod task;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::task::JoinHandle;

pub use assignor::{Assignor, TopicSet};
pub use config::{Commits, GroupConfig, RebalanceListener};
pub(crate) use in_transaction::SentOffsets;

use super::state::{State, UpTo};
use super::{OffsetReset, Shared, TopicPartition};
use crate::ClientError;
use crate::coordinator::Coordinator;
use crate::groups::GroupOffsets;
use channel::{MemberChannel, PollGuard, RevocationAck};
use commits::{Committer, Offsets};
use config::{Listener, NoListener};
use klamm_model::Offset;
use membership::{Event, Identity};

/// How long a consumer that closes tries to commit.
const LAST_COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The application's side of a membership. When it is dropped, the member leaves the group without a commit.
#[derive(Debug)]
pub(super) struct Group {
    config: Arc<GroupConfig>,
    channel: Arc<MemberChannel>,
    committer: Arc<Committer>,
    listener: Listener,
    task: Option<JoinHandle<()>>,
}

impl Drop for Group {
    fn drop(&mut self) {
        self.channel.close();
    }
}

impl Group {
    /// Starts the member's task, which joins the group.
    pub(super) fn join(
        shared: &Arc<Shared>,
        topics: Vec<TopicSet>,
        config: GroupConfig,
        listener: Option<Box<dyn RebalanceListener>>,
    ) -> Result<Group, ClientError> {
        if topics.is_empty() {
            return Err(ClientError::Invalid(
                "a subscription needs at least one topic".into(),
            ));
        }
        let config = Arc::new(config.checked()?);
        let channel = Arc::new(MemberChannel::new());
        let coordinator = Coordinator::new(shared.client.clone(), &config.group_id);
        let committer = Arc::new(Committer::new(
            shared.clone(),
            channel.clone(),
            Arc::new(coordinator),
            config.clone(),
        ));
        let task = tokio::spawn(task::run(committer.clone(), topics));
        Ok(Group {
            config,
            channel,
            committer,
            listener: Listener(Mutex::new(listener.unwrap_or(Box::new(NoListener)))),
            task: Some(task),
        })
    }

    /// Marks the application as polling until the guard is dropped.
    pub(super) fn poll(&self) -> PollGuard {
        self.channel.poll()
    }

    /// Whether [`Group::serve`] has anything to do.
    pub(super) fn has_news(&self) -> bool {
        self.channel.has_news()
    }

    /// Handles all pending events.
    pub(super) fn serve(&mut self, shared: &Shared) -> Result<(), ClientError> {
        while let Some(event) = self.channel.next_event() {
            match event {
                Event::Joined(Identity {
                    member_id,
                    generation,
                }) => self.listener().on_joined(&member_id, generation),
                Event::Assigned(partitions) => self.take(shared, partitions),
                Event::Revoked(request_id, partitions) => {
                    let epoch = self.channel.epoch();
                    let offsets = self.revoke(shared, partitions);
                    self.channel.ack_revocation(RevocationAck {
                        request_id,
                        epoch,
                        offsets,
                    });
                }
                Event::Lost(partitions) => {
                    let lost = remove(shared, partitions);
                    self.channel.loss_noticed();
                    if !lost.is_empty() {
                        self.listener().on_lost(&lost);
                    }
                }
                Event::Failed(error) => return Err(error),
            }
        }
        match self.channel.fatal_error() {
            Some(error) => Err(error),
            None => Ok(()),
        }
    }

    fn listener(&mut self) -> &mut dyn RebalanceListener {
        let listener = self.listener.0.get_mut();
        &mut **listener.unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts to read partitions, each from where the listener says or from its committed offset.
    fn take(&mut self, shared: &Shared, partitions: BTreeMap<TopicPartition, Option<Offset>>) {
        let keys: Vec<TopicPartition> = partitions.keys().cloned().collect();
        let elsewhere = self.listener().on_assigned(&keys);
        let mut state = shared.state();
        for (key, committed) in partitions {
            match (elsewhere.get(&key), committed) {
                (Some(from), _) => state.start_at(key, *from),
                (None, Some(from)) => state.start_at_committed(key, from),
                (None, None) if shared.config.offset_reset == OffsetReset::Error => {
                    let error = ClientError::NoCommittedOffset {
                        group: self.config.group_id.clone(),
                        topic: key.0.to_string(),
                        partition: key.1,
                    };
                    state.start_halted(key, error);
                }
                (None, None) => state.start_at_reset(key),
            }
        }
        drop(state);
        shared.wake_driver.notify_one();
    }

    /// Stops reading partitions, and returns the offsets to commit for them.
    fn revoke(&mut self, shared: &Shared, partitions: BTreeSet<TopicPartition>) -> Offsets {
        let keys: Vec<TopicPartition> = partitions.iter().cloned().collect();
        let mut offsets = match self.config.commits {
            Commits::Automatic(_) => shared.state().uncommitted(UpTo::Position),
            Commits::Explicit => Offsets::new(),
        };
        if !keys.is_empty() {
            offsets.extend(self.listener().on_revoked(&keys));
        }
        offsets.retain(|key, _| partitions.contains(key));
        remove(shared, partitions);
        offsets
    }

    /// Commits all records that `poll` has returned.
    pub(super) async fn commit(&self) -> Result<(), ClientError> {
        let timeout = self.committer.shared.client.config().request_timeout;
        let offsets_to_commit = |state: &State| Ok(state.uncommitted(UpTo::Position));
        self.commit_with(timeout, offsets_to_commit).await
    }

    /// Commits these offsets of assigned partitions.
    pub(super) async fn commit_offsets(&self, offsets: &GroupOffsets) -> Result<(), ClientError> {
        let timeout = self.committer.shared.client.config().request_timeout;
        let offsets_to_commit = |state: &State| assigned_offsets(state, offsets);
        self.commit_with(timeout, offsets_to_commit).await
    }

    async fn commit_with(
        &self,
        timeout: Duration,
        offsets_to_commit: impl Fn(&State) -> Result<Offsets, ClientError>,
    ) -> Result<(), ClientError> {
        let epoch = self.channel.epoch();
        self.committer
            .commit(epoch, timeout, offsets_to_commit)
            .await
    }

    /// Commits what `poll` has returned, unless commits are explicit. Then revokes all partitions and leaves.
    pub(super) async fn close(mut self, shared: &Shared) -> Result<(), ClientError> {
        let served = self.serve(shared);
        let partitions = shared.state().assigned();
        let mut offsets = self.revoke(shared, partitions);
        // The partitions whose revocation was handled just now.
        let ack = self.channel.take_revocation_ack();
        if let Some(ack) = ack.filter(|ack| ack.epoch == self.channel.epoch()) {
            offsets.extend(ack.offsets);
        }
        let committed = self.commit_with(LAST_COMMIT_TIMEOUT, |_| Ok(offsets.clone()));
        let committed = committed.await;
        self.leave().await;
        served.and(committed)
    }

    pub(super) async fn leave(mut self) {
        self.channel.close();
        if let Some(task) = self.task.take() {
            // A panic of the task doesn't matter any more.
            let _ = task.await;
        }
    }
}

/// The offsets, if they can be committed.
fn assigned_offsets(state: &State, offsets: &GroupOffsets) -> Result<Offsets, ClientError> {
    let checked = offsets.iter().map(|((topic, partition), offset)| {
        let key = (topic.as_str().into(), *partition);
        if !state.is_assigned(&key) || *offset < Offset::ZERO {
            let message = format!(
                "can't commit offset {offset} of partition {topic}-{partition}: it is negative, \
                 or the partition is not assigned to this consumer"
            );
            return Err(ClientError::Invalid(message));
        }
        Ok((key, *offset))
    });
    checked.collect()
}

/// Stops reading partitions, and returns those that were assigned.
fn remove(shared: &Shared, partitions: BTreeSet<TopicPartition>) -> Vec<TopicPartition> {
    let mut state = shared.state();
    let mut removed: Vec<TopicPartition> = partitions.into_iter().collect();
    removed.retain(|key| state.is_assigned(key));
    removed.iter().for_each(|key| state.give_up(key));
    removed
}
