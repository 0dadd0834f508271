//! Lets idle replicas sleep, and wakes them when they are needed.

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;

use super::{NodeResources, Supervisor};
use crate::partition::{PartitionHandle, Rested};
use klamm_engine::supervision::{Asleep, OpenError, SleepOutcome};
use klamm_model::{Now, PartitionId, Uptime};
use klamm_platform::descriptors::{self, Holder};
use klamm_storage::syncer::abort_if_fatal;

/// How often the supervisor looks for idle replicas, and for sleeping ones to compare.
const TICK_MAX: Duration = Duration::from_secs(1);

impl Supervisor {
    pub(super) fn start_timers(&self, context: &mut Context<Self>) {
        let settings = &self.resources.settings;
        let idle = Duration::from_millis(settings.sleep.idle_ms.unsigned_abs());
        context.run_interval(TICK_MAX.min(idle / 2), |supervisor, context| {
            let handles = &supervisor.handles;
            let was_used = |id| handles.get(&id).is_some_and(PartitionHandle::take_used);
            let effects = supervisor.core.tick(Uptime::now(), was_used);
            supervisor.carry_out(effects, None, context);
        });
        context.run_interval(settings.keep.retention_interval, |supervisor, context| {
            let now = supervisor.retention_clock.time(Now::read());
            let effects = supervisor.core.check_cleanup(now);
            supervisor.carry_out(effects, None, context);
        });
    }

    /// Tells the replica to sleep. [`FellAsleep`] follows, to this supervisor or the next one.
    pub(super) fn sleep(&self, id: PartitionId, restarts: u64) {
        let Some(handle) = self.handles.get(&id).cloned() else {
            return;
        };
        let (supervisor, resources) = (self.me.clone(), self.resources.clone());
        let is_held = handle.hold_messages();
        actix_rt::spawn(async move {
            let outcome = match is_held {
                true => fall_asleep(&handle, resources).await,
                false => SleepOutcome::Busy,
            };
            supervisor.notify(FellAsleep {
                id,
                restarts,
                outcome,
            });
        });
    }

    pub(super) fn show_asleep(&self, id: PartitionId, asleep: Asleep) {
        if let Some(handle) = self.handles.get(&id) {
            handle.show_asleep(asleep);
        }
    }
}

async fn fall_asleep(handle: &PartitionHandle, resources: Arc<NodeResources>) -> SleepOutcome {
    let Rested { summary, epoch } = match handle.fall_asleep().await {
        Ok(Some(rested)) => rested,
        Ok(None) => return SleepOutcome::Busy,
        Err(_) => return SleepOutcome::Failed(handle.status().age()),
    };
    let (id, lease) = (handle.id(), handle.lease_log().await);
    // Before it waits for a thread, so that all waiting replicas share one sync.
    resources.logs.stage_summary(id, summary);
    let stored = actix_rt::task::spawn_blocking(move || {
        let _lease = lease;
        resources.logs.commit()
    });
    if let Ok(Err(error)) = stored.await {
        abort_if_fatal(&error);
        log::error!("partition {}: {error}", handle.status().name());
    }
    // The supervisor may be restarting. The next one learns from the handle that the replica sleeps.
    handle.stay_asleep(summary, epoch);
    SleepOutcome::Asleep { summary, epoch }
}

/// A replica has fallen asleep, or hasn't.
#[derive(Message)]
#[rtype(result = "()")]
struct FellAsleep {
    id: PartitionId,
    restarts: u64,
    outcome: SleepOutcome,
}

impl Handler<FellAsleep> for Supervisor {
    type Result = ();

    fn handle(
        &mut self,
        FellAsleep {
            id,
            restarts,
            outcome,
        }: FellAsleep,
        context: &mut Self::Context,
    ) {
        self.status.message_handled();
        let mut effects = self.core.fell_asleep(id, restarts, outcome);
        if self
            .handles
            .get(&id)
            .is_some_and(PartitionHandle::holds_messages)
        {
            effects.extend(self.core.wake(id));
        }
        self.carry_out(effects, None, context);
    }
}

/// A message waits for a replica that sleeps.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Wake(pub PartitionId);

impl Handler<Wake> for Supervisor {
    type Result = ();

    fn handle(&mut self, Wake(id): Wake, context: &mut Self::Context) {
        self.status.message_handled();
        let effects = self.core.wake(id);
        self.carry_out(effects, None, context);
    }
}

/// Waits up to two seconds until a log may take a file descriptor. Meanwhile other replicas fall asleep.
pub(super) async fn await_descriptor(supervisor: &Addr<Supervisor>) -> Result<(), OpenError> {
    const ATTEMPTS: u32 = 100;
    const PAUSE: Duration = Duration::from_millis(20);
    for _ in 0..ATTEMPTS {
        if Holder::Log.has_room() {
            return Ok(());
        }
        supervisor.do_send(LacksDescriptor);
        tokio::time::sleep(PAUSE).await;
    }
    let limit = descriptors::limit();
    Err(OpenError::Unavailable(format!(
        "too few of the {limit} file descriptors are left (ulimit -n)"
    )))
}

/// A log can't be opened until another one is closed.
#[derive(Message)]
#[rtype(result = "()")]
struct LacksDescriptor;

impl Handler<LacksDescriptor> for Supervisor {
    type Result = ();

    fn handle(&mut self, _: LacksDescriptor, context: &mut Self::Context) {
        self.status.message_handled();
        let effects = self.core.free_descriptor();
        self.carry_out(effects, None, context);
    }
}
