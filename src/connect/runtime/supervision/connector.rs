//! [`ConnectorActor`]: supervises the tasks that one connector has on this node.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::sleep;

use super::Orders;
use super::task::TaskActor;
use crate::Worker;
use crate::state::TaskId;
use klamm_actors::service::guarded;
use klamm_actors::status::{ActorStatus, Gauges, Kind, gauge};

const RESTART_DELAY: Duration = Duration::from_millis(100);

/// The actor ends when this is dropped and it has no tasks.
pub struct ConnectorActor {
    orders: watch::Sender<Orders>,
    ended: JoinHandle<()>,
}

impl ConnectorActor {
    pub fn start(worker: &Arc<Worker>, name: &str) -> ConnectorActor {
        let (orders, inbox) = watch::channel(Orders::new());
        let ended = spawn_local(run(worker.clone(), name.to_owned(), inbox));
        ConnectorActor { orders, ended }
    }

    /// Tasks without an order stop.
    pub fn order(&self, orders: Orders) {
        if *self.orders.borrow() != orders {
            self.orders.send_replace(orders);
        }
    }

    /// Stops its tasks. The handle completes when they have stopped.
    pub fn stop(self) -> JoinHandle<()> {
        self.order(Orders::new());
        self.ended
    }
}

/// After a failure, its tasks are aborted and start again.
async fn run(worker: Arc<Worker>, name: String, orders: watch::Receiver<Orders>) {
    let gauges = Arc::new(TaskCount(orders.clone()));
    let status = ActorStatus::new(Kind::Connector, name.clone(), gauges);
    let _listed = worker.host.context().registry.register(status.clone());
    loop {
        status.started();
        let work = Box::pin(supervise(&worker, &name, orders.clone()));
        let Err(reason) = guarded(&status, work).await else {
            return;
        };
        log::error!("connector {name} failed: {reason}. Restarting it");
        status.failed(reason);
        status.restarting();
        sleep(RESTART_DELAY).await;
    }
}

async fn supervise(
    worker: &Arc<Worker>,
    name: &str,
    mut orders: watch::Receiver<Orders>,
) -> Result<(), String> {
    let (mut actors, mut numbers) = (FuturesUnordered::new(), HashSet::new());
    let mut expects_orders = true;
    while expects_orders || !actors.is_empty() {
        let ordered = Vec::from_iter(orders.borrow_and_update().keys().copied());
        for number in ordered.into_iter().filter(|it| numbers.insert(*it)) {
            let actor = TaskActor::new(worker, TaskId::new(name, number), orders.clone());
            actors.push(async move {
                actor.run().await;
                number
            });
        }
        tokio::select! {
            changed = orders.changed(), if expects_orders => expects_orders = changed.is_ok(),
            Some(number) = actors.next() => drop(numbers.remove(&number)),
        }
    }
    Ok(())
}

struct TaskCount(watch::Receiver<Orders>);

impl Gauges for TaskCount {
    fn values(&self) -> Vec<(&'static str, i64)> {
        vec![("tasks", gauge(self.0.borrow().len()))]
    }
}
