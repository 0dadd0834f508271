//! [`SupervisorHandle`]: how the node starts and ends the supervisor.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use actix::prelude::*;
use tokio::sync::Semaphore;

use super::events::{Close, controller_exit_guard};
use super::sleep::Wake;
use super::{
    EXAMINATIONS_MAX, MAILBOX_CAPACITY, NodeResources, OPENS_MAX, REMOVALS_MAX, Supervisor,
};
use crate::exit_guard::ExitGuard;
use crate::handle::Handle;
use crate::partition::{Directory, HandleFactory, Partitions};
use crate::service::Services;
use crate::status::{ActorStatus, Gauges, Kind, Registration, Registry, State};
use klamm_engine::supervision::Supervision;
use klamm_model::{ErrorCode, Now, Refusal, SettledClock};

/// The service that restarts the supervisor.
const SERVICE: &str = "supervisor";

/// Stays valid when the supervisor is restarted.
#[derive(Clone)]
pub struct SupervisorHandle {
    pub(super) supervisor: Handle<Supervisor>,
    _registration: Arc<Registration>,
}

impl SupervisorHandle {
    /// Without a supervisor yet. `partitions` are the ones that it will publish.
    pub fn new(registry: &Registry, partitions: &Partitions) -> Self {
        let gauges = Arc::new(SupervisorGauges(partitions.clone()));
        let status = ActorStatus::new(Kind::Supervisor, "guardian".into(), gauges);
        SupervisorHandle {
            _registration: Arc::new(registry.register(status.clone())),
            supervisor: Handle::new(status, MAILBOX_CAPACITY),
        }
    }

    /// Starts a supervisor on the current arbiter, and the service that restarts it. The supervisor is running when this
    /// returns, so that a broker that is stopped immediately can close its logs.
    pub fn start(&self, resources: Arc<NodeResources>, services: &Services) {
        let me = self.supervisor.clone();
        let start = move |alive| {
            let (node, defaults) = (resources.node, resources.defaults.clone());
            Actor::start(Supervisor {
                core: Supervision::new(
                    node,
                    resources.incarnation,
                    defaults,
                    resources.settings.sleep,
                ),
                factory: handle_factory(&resources, me.clone()),
                directory: Directory::default(),
                retention_clock: SettledClock::new(Now::read()),
                removals: Arc::new(Semaphore::new(REMOVALS_MAX)),
                resources: resources.clone(),
                me: me.clone(),
                handles: BTreeMap::new(),
                opens: Arc::new(Semaphore::new(OPENS_MAX)),
                examined: BTreeSet::new(),
                examinations: Arc::new(Semaphore::new(EXAMINATIONS_MAX)),
                next_arbiter: 0,
                closing: None,
                unclosed: None,
                status: me.status().clone(),
                _alive: alive,
            })
        };
        services.keep_alive(&Arbiter::current(), SERVICE, self.supervisor.clone(), start);
    }

    /// For the node's first controller, which starts before the supervisor.
    pub fn controller_exit_guard(&self) -> ExitGuard {
        controller_exit_guard(&self.supervisor, 0)
    }

    /// Stops all actors cleanly. Fails if a log couldn't be closed.
    pub async fn close(&self, services: &Services) -> Result<(), Refusal> {
        // A restarted supervisor would open the logs again.
        services.stop(SERVICE).await;
        let closed = self.supervisor.command(Close).await;
        closed.unwrap_or_else(|_| {
            let message = "the supervisor stopped before it could close the logs";
            Err(Refusal::new(ErrorCode::KafkaStorageError, message))
        })
    }
}

fn handle_factory(resources: &NodeResources, supervisor: Handle<Supervisor>) -> HandleFactory {
    HandleFactory {
        mailbox_capacity: resources.settings.mailbox_capacity,
        registry: resources.registry.clone(),
        leases: resources.log_leases.clone(),
        partitions: resources.partitions.clone(),
        alarm: Arc::new(move |id| supervisor.notify(Wake(id))),
    }
}

struct SupervisorGauges(Partitions);

impl Gauges for SupervisorGauges {
    fn values(&self) -> Vec<(&'static str, i64)> {
        let directory = self.0.current();
        let (mut all, mut running, mut sleeping) = (0, 0, 0);
        for handle in directory.partitions() {
            all += 1;
            running += i64::from(handle.status().state() == State::Running);
            sleeping += i64::from(handle.status().state() == State::Sleeping);
        }
        vec![
            ("partitions", all),
            ("running", running),
            ("sleeping", sleeping),
        ]
    }
}
