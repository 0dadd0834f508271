//! The channel between the application, which uses it during polls, and its member's task.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::Notify;
use tokio::time::Instant;

use super::TopicPartition;
use super::membership::{Event, Identity};
use crate::ClientError;
use klamm_model::{Offset, lock};

#[derive(Debug)]
pub(super) struct MemberChannel {
    state: Mutex<State>,
    /// Wakes the task.
    pub wake_task: Notify,
}

#[derive(Debug)]
struct State {
    /// Events that the application hasn't handled yet.
    events: VecDeque<Event>,
    revocation_ack: Option<RevocationAck>,
    status: MemberStatus,
    /// How often the member has lost all its partitions, and how many of these losses the application has handled.
    losses: u64,
    noticed_losses: u64,
    poll_state: PollState,
    wants_heartbeat: bool,
    /// The error that ended the membership.
    fatal_error: Option<ClientError>,
    is_closing: bool,
}

/// The application's answer to the [revocation](Event::Revoked) with this id.
#[derive(Debug)]
pub(super) struct RevocationAck {
    pub request_id: u64,
    /// The epoch in which it owned the partitions.
    pub epoch: OwnershipEpoch,
    /// The offsets to commit for them.
    pub offsets: BTreeMap<TopicPartition, Offset>,
}

/// The time between two losses of all partitions. Progress from one epoch can't be committed in a later one, even
/// if the member has rejoined: another member may have read further meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OwnershipEpoch(u64);

/// The member's current identity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct MemberStatus {
    pub identity: Option<Identity>,
    /// Whether the identity is about to change.
    pub is_joining: bool,
}

/// Whether the application is polling, or since when it isn't.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PollState {
    Polling,
    IdleSince(Instant),
}

/// The application counts as polling while this exists.
pub(in crate::consumer) struct PollGuard(Arc<MemberChannel>);

impl Drop for PollGuard {
    fn drop(&mut self) {
        self.0.state().poll_state = PollState::IdleSince(Instant::now());
    }
}

impl MemberChannel {
    pub fn new() -> MemberChannel {
        MemberChannel {
            state: Mutex::new(State {
                events: VecDeque::new(),
                revocation_ack: None,
                status: MemberStatus::default(),
                losses: 0,
                noticed_losses: 0,
                poll_state: PollState::IdleSince(Instant::now()),
                wants_heartbeat: false,
                fatal_error: None,
                is_closing: false,
            }),
            wake_task: Notify::new(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Wakes the task only if it isn't a member: then it may wait for this poll to rejoin.
    pub fn poll(self: &Arc<Self>) -> PollGuard {
        let mut state = self.state();
        state.poll_state = PollState::Polling;
        if state.status.identity.is_none() {
            self.wake_task.notify_one();
        }
        PollGuard(self.clone())
    }

    pub fn poll_state(&self) -> PollState {
        self.state().poll_state
    }

    pub fn push_event(&self, event: Event) {
        let mut state = self.state();
        if matches!(event, Event::Lost(_)) {
            // Earlier events are void, as the member no longer owns any partition.
            let stays = |it: &Event| matches!(it, Event::Lost(_) | Event::Failed(_));
            state.events.retain(stays);
            state.losses += 1;
        }
        // Only the latest generation counts, however many pass before the application polls.
        let is_joined = |event: &Event| matches!(event, Event::Joined(_));
        if is_joined(&event) && state.events.back().is_some_and(is_joined) {
            state.events.pop_back();
        }
        state.events.push_back(event);
    }

    /// Whether there is an event or a fatal error.
    pub fn has_news(&self) -> bool {
        let state = self.state();
        !state.events.is_empty() || state.fatal_error.is_some()
    }

    pub fn next_event(&self) -> Option<Event> {
        self.state().events.pop_front()
    }

    /// The application has handled a loss of all partitions.
    pub fn loss_noticed(&self) {
        self.state().noticed_losses += 1;
    }

    /// The epoch of the application's partitions. It may have ended without the application knowing.
    pub fn epoch(&self) -> OwnershipEpoch {
        OwnershipEpoch(self.state().noticed_losses)
    }

    pub fn has_ended(&self, epoch: OwnershipEpoch) -> bool {
        epoch.0 != self.state().losses
    }

    pub fn fail(&self, error: ClientError) {
        self.state().fatal_error = Some(error);
    }

    pub fn fatal_error(&self) -> Option<ClientError> {
        self.state().fatal_error.clone()
    }

    pub fn ack_revocation(&self, revocation_ack: RevocationAck) {
        self.state().revocation_ack = Some(revocation_ack);
        self.wake_task.notify_one();
    }

    pub fn take_revocation_ack(&self) -> Option<RevocationAck> {
        self.state().revocation_ack.take()
    }

    /// Wakes the task if a poll began before the membership ended: that poll didn't wake it.
    pub fn set_status(&self, status: MemberStatus) {
        let mut state = self.state();
        let has_ended = state.status.identity.is_some() && status.identity.is_none();
        if has_ended && state.poll_state == PollState::Polling {
            self.wake_task.notify_one();
        }
        state.status = status;
    }

    pub fn status(&self) -> MemberStatus {
        self.state().status.clone()
    }

    /// Makes the task check the membership, since a commit was refused.
    pub fn request_heartbeat(&self) {
        self.state().wants_heartbeat = true;
        self.wake_task.notify_one();
    }

    pub fn take_heartbeat_request(&self) -> bool {
        std::mem::take(&mut self.state().wants_heartbeat)
    }

    /// Makes the member leave, and ends its task.
    pub fn close(&self) {
        self.state().is_closing = true;
        self.wake_task.notify_one();
    }

    pub fn is_closing(&self) -> bool {
        self.state().is_closing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member() -> MemberStatus {
        MemberStatus {
            identity: Some(Identity {
                member_id: "m".into(),
                generation: 1,
            }),
            is_joining: false,
        }
    }

    async fn is_woken(channel: &MemberChannel) -> bool {
        tokio::select! {
            biased;
            () = channel.wake_task.notified() => true,
            () = std::future::ready(()) => false,
        }
    }

    #[tokio::test]
    async fn a_poll_wakes_the_task_whenever_the_membership_has_ended() {
        let channel = Arc::new(MemberChannel::new());
        channel.set_status(member());
        drop(channel.poll());
        channel.set_status(MemberStatus::default());
        assert!(!is_woken(&channel).await, "nobody polls");
        let poll = channel.poll();
        assert!(is_woken(&channel).await);
        drop(poll);

        channel.set_status(member());
        let _poll = channel.poll();
        assert!(!is_woken(&channel).await, "it need not know");
        channel.set_status(MemberStatus::default());
        assert!(is_woken(&channel).await);
        channel.set_status(MemberStatus::default());
        assert!(!is_woken(&channel).await, "once");
    }
}
