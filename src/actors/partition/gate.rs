//! [`Gate`]: holds the messages of a replica while it falls asleep, sleeps or wakes up.
//!
//! Senders pass it under its lock. So no message enters a mailbox after the one that tells the replica to sleep, and held
//! messages are delivered before any later one.

use std::sync::{Mutex, MutexGuard};

use super::PartitionHandle;
use crate::handle::Unavailable;
use klamm_engine::supervision::{Asleep, Role};
use klamm_model::{PartitionEpoch, lock};

/// Sends a message to the replica, or refuses it for the given reason. It must not use the gate.
pub(super) trait Delivery:
    FnOnce(&PartitionHandle, Result<(), Unavailable>) + Send + 'static
{
}

impl<F: FnOnce(&PartitionHandle, Result<(), Unavailable>) + Send + 'static> Delivery for F {}

#[derive(Default)]
pub(super) struct Gate(Mutex<State>);

#[derive(Default)]
pub(super) struct State {
    pub position: Position,
    held: Vec<Box<dyn Delivery>>,
    /// The partition epoch in which the sleeping leader has last proposed an ISR. Only the next supervisor reads it.
    pub proposed_in: Option<PartitionEpoch>,
}

#[derive(Clone, Copy, Default)]
pub(super) enum Position {
    #[default]
    Open,
    FallingAsleep(Role),
    Asleep(Asleep),
}

impl Position {
    /// The replica's role, unless the gate is open.
    pub fn role(self) -> Option<Role> {
        match self {
            Position::Open => None,
            Position::FallingAsleep(role) | Position::Asleep(Asleep { role, .. }) => Some(role),
        }
    }
}

impl State {
    pub fn holds_messages(&self) -> bool {
        !self.held.is_empty()
    }
}

impl Gate {
    pub fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }

    /// Delivers a message for a replica in the role `to`, now or when the gate opens. Returns whether the replica has to
    /// be woken for it.
    pub fn pass(&self, handle: &PartitionHandle, to: Role, delivery: impl Delivery) -> bool {
        let mut state = self.lock();
        let passed = match state.position.role() {
            None => Ok(()),
            Some(role) if role != to => Err(Unavailable::Absent),
            Some(_) if state.held.len() >= handle.mailbox_capacity() => {
                Err(Unavailable::Overloaded)
            }
            Some(_) => {
                state.held.push(Box::new(delivery));
                return state.held.len() == 1;
            }
        };
        delivery(handle, passed);
        false
    }

    /// Delivers the held messages. If no replica runs, they are refused as usual.
    pub fn open(&self, handle: &PartitionHandle) {
        let mut state = self.lock();
        for delivery in std::mem::take(&mut *state).held {
            delivery(handle, Ok(()));
        }
    }
}
