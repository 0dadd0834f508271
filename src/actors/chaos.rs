//! Fault injection for chaos tests: stops, panics or stalls an actor, or fills the disk.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use actix::prelude::*;

use klamm_storage::fs::full_disk;

/// A fault of one actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum Fault {
    /// Ends it as actix ends an actor, without closing its state.
    Stop,
    /// The actor panics.
    Panic,
    /// It handles no messages for this long.
    Stall(Duration),
}

/// Sends faults to the actor that is running now.
#[derive(Default)]
pub struct FaultInjector(Mutex<Option<Recipient<Fault>>>);

impl FaultInjector {
    /// To be called when an actor has started.
    pub fn connect(&self, recipient: Recipient<Fault>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(recipient);
    }

    /// Returns `false` if no actor is running.
    pub fn inject(&self, fault: Fault) -> bool {
        let recipient = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recipient
            .as_ref()
            .is_some_and(|recipient| recipient.try_send(fault).is_ok())
    }
}

/// Carries out a fault: for the handlers of [`Fault`].
pub fn apply<A: Actor<Context = Context<A>>>(
    fault: Fault,
    actor: &mut A,
    context: &mut Context<A>,
) {
    match fault {
        Fault::Stop => context.stop(),
        Fault::Panic => panic!("an injected fault"),
        Fault::Stall(time) => {
            let stall = actix::clock::sleep(time).into_actor(actor);
            context.wait(stall);
        }
    }
}

/// A fault of this process's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// The disk is full after this many more bytes.
    Fill {
        /// In bytes.
        room_bytes: u64,
    },
    /// Ends [`DiskFault::Fill`].
    Free,
}

impl DiskFault {
    /// Takes effect at once.
    pub fn inject(self) {
        match self {
            DiskFault::Fill { room_bytes } => full_disk::fill(room_bytes),
            DiskFault::Free => full_disk::free(),
        }
    }
}
