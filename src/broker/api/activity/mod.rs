//! What a broker remembers of its last hour, in memory, and the APIs that show it. The service `history` takes the samples.

mod actor_rates;
pub(crate) mod describe_group_history;
pub(crate) mod describe_history;
pub(crate) mod describe_traces;
pub(crate) mod describe_usage;
mod events;
pub(crate) mod inspect_actors;
mod lags;
pub(crate) mod list_lags;
mod traces;
mod traffic;

use std::sync::{Mutex, MutexGuard};

pub use events::Events;
pub use lags::{GroupReading, LagHistory, PartitionReading};
pub use traffic::{Amounts, TrafficHistory, TrafficReading};

pub(crate) use traces::RequestTrace;

use crate::client_metrics::ClientMetrics;
use actor_rates::ActorRates;
use klamm_model::lock;
use traces::Traces;

/// It takes at most about 8 MiB, plus one total for each group, and the clients' metrics.
#[derive(Default)]
pub struct Activity {
    traffic: Mutex<TrafficHistory>,
    lags: Mutex<LagHistory>,
    events: Mutex<Events>,
    traces: Mutex<Traces>,
    actor_rates: Mutex<ActorRates>,
    /// What clients have reported about themselves.
    pub client_metrics: ClientMetrics,
}

impl Activity {
    /// Locks the traffic of the node and its topics.
    pub fn traffic(&self) -> MutexGuard<'_, TrafficHistory> {
        lock(&self.traffic)
    }

    /// Locks the lags of the groups that this node coordinates.
    pub fn lags(&self) -> MutexGuard<'_, LagHistory> {
        lock(&self.lags)
    }

    /// Locks the elections and failures.
    pub fn events(&self) -> MutexGuard<'_, Events> {
        lock(&self.events)
    }
}
