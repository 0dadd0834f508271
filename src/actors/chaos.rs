//! Fault injection for chaos tests: stops, panics or stalls an actor or a service, or fills or slows the disk.

use std::future::Future;
use std::sync::Mutex;
use std::time::Duration;

use actix::prelude::*;
use tokio::sync::mpsc;

use klamm_model::lock;
use klamm_storage::fs::{full_disk, slow_disk};

/// A fault of one actor or service.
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

/// Sends faults to the actor or service that is running now.
#[derive(Default)]
pub struct FaultInjector(Mutex<Option<Target>>);

enum Target {
    Actor(Recipient<Fault>),
    Service(mpsc::UnboundedSender<Fault>),
}

impl FaultInjector {
    /// To be called when an actor has started.
    pub fn connect(&self, recipient: Recipient<Fault>) {
        *lock(&self.0) = Some(Target::Actor(recipient));
    }

    /// Returns `false` if nothing is running.
    pub fn inject(&self, fault: Fault) -> bool {
        match &*lock(&self.0) {
            Some(Target::Actor(actor)) => actor.try_send(fault).is_ok(),
            Some(Target::Service(service)) => service.send(fault).is_ok(),
            None => false,
        }
    }
}

/// Runs a service's future, and carries out the faults that are injected meanwhile. The next fault ends a stall.
pub(crate) async fn with_faults(
    mut work: impl Future<Output = Result<(), String>> + Unpin,
    injector: &FaultInjector,
) -> Result<(), String> {
    let (sender, mut faults) = mpsc::unbounded_channel();
    *lock(&injector.0) = Some(Target::Service(sender));
    let mut stall = None;
    loop {
        let resumed = async {
            if let Some(time) = stall {
                tokio::time::sleep(time).await;
            }
            (&mut work).await
        };
        let fault = tokio::select! {
            biased;
            Some(fault) = faults.recv() => fault,
            result = resumed => return result,
        };
        match fault {
            Fault::Stop => return Err("an injected fault".into()),
            Fault::Panic => panic!("an injected fault"),
            Fault::Stall(time) => stall = Some(time),
        }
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
    /// Each sync takes longer, until another delay is injected.
    Slow {
        /// In milliseconds.
        delay_ms: u64,
    },
}

impl DiskFault {
    /// Takes effect at once.
    pub fn inject(self) {
        match self {
            DiskFault::Fill { room_bytes } => full_disk::fill(room_bytes),
            DiskFault::Free => full_disk::free(),
            DiskFault::Slow { delay_ms } => slow_disk::set_delay_ms(delay_ms),
        }
    }
}
