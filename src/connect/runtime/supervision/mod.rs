//! Makes this node run the tasks that the state gives it, and keeps the state informed.
//!
//! The service `connect_worker` supervises an actor for each connector that has tasks here (`connector`), and that one
//! an actor for each task (`task`). They all share the thread of the services. The tasks themselves have threads of their
//! own, and tell their supervisors what they do through `local`.

mod connector;
mod local;
mod task;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::Worker;
use crate::state::{Order, State};
use crate::store::StoreError;
use connector::ConnectorActor;

pub use local::LocalTasks;

const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The time between two warnings that the state can't be written, and before the first, since elections are normal.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// The tasks that a connector should have on this node, by their numbers.
type Orders = HashMap<usize, Order>;

/// The state of the service. The connectors keep running if it fails.
#[derive(Default)]
pub struct Supervisor {
    connectors: HashMap<String, ConnectorActor>,
}

impl Supervisor {
    /// Returns after `stop`, when all tasks have stopped. Other nodes take them over once this one leaves the cluster.
    pub async fn run(&mut self, worker: &Arc<Worker>, stop: &CancellationToken) {
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.follow_state(worker) => {}
            () = maintain_state(worker) => {}
        }
        let stopping = Vec::from_iter(self.connectors.drain().map(|(_, actor)| actor.stop()));
        for ended in stopping {
            let _ = ended.await;
        }
    }

    async fn follow_state(&mut self, worker: &Arc<Worker>) {
        let (mut states, mut tasks) = (worker.store.subscribe(), worker.tasks.subscribe());
        loop {
            self.give_orders(worker);
            tokio::select! {
                _ = states.changed() => {}
                _ = tasks.changed() => {}
            }
        }
    }

    fn give_orders(&mut self, worker: &Arc<Worker>) {
        let (state, cluster) = (worker.store.known(), worker.membership());
        let mut all = HashMap::<&str, Orders>::new();
        for (id, order) in state.orders(&cluster) {
            all.entry(&id.connector)
                .or_default()
                .insert(id.number, order);
        }
        for name in all.keys() {
            let entry = self.connectors.entry(name.to_string());
            entry.or_insert_with(|| ConnectorActor::start(worker, name));
        }
        self.connectors.retain(|name, actor| {
            let orders = all.remove(name.as_str()).unwrap_or_default();
            // While tasks are stopping it has to stay, so that their successors wait for them.
            let is_needed = !orders.is_empty() || worker.tasks.has_any_of(name);
            actor.order(orders);
            is_needed
        });
    }
}

/// Writes to the state whenever the metadata, the state or this node's tasks call for it.
async fn maintain_state(worker: &Worker) {
    let (mut states, mut tasks) = (worker.store.subscribe(), worker.tasks.subscribe());
    let mut images = worker.host.context().cluster.images.clone();
    loop {
        let mut warned = Instant::now();
        while let Err(error) = maintain_once(worker).await {
            if warned.elapsed() > WARNING_INTERVAL {
                log::warn!("can't store the states of connectors: {error}. Retrying");
                warned = Instant::now();
            }
            sleep(RETRY_DELAY).await;
        }
        tokio::select! {
            _ = states.changed() => {}
            _ = tasks.changed() => {}
            Ok(()) = images.changed() => {}
        }
    }
}

async fn maintain_once(worker: &Worker) -> Result<(), StoreError> {
    let store = &worker.store;
    if store.has_topic() {
        let mut maintain = |state: &mut State| {
            state.maintain(&worker.membership(), &worker.tasks.reports());
            Ok::<_, StoreError>(())
        };
        store.change(&mut maintain).await?;
        worker.tasks.forget_recorded_topics(&store.known());
    }
    Ok(())
}
