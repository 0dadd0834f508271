//! What a worker does between transactions: it answers queries, saves state, and deletes what is no longer needed.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Worker;
use crate::runtime::Status;
use crate::runtime::assigned::{Assigned, Phase, Running};
use crate::state::Store;
use crate::task::StoreId;
use crate::{Error, Result};

const PURGE_INTERVAL: Duration = Duration::from_secs(30);
/// How long the state of a task that has moved is kept, in case it returns.
const CLEANUP_DELAY: Duration = Duration::from_secs(600);

pub struct Upkeep {
    purged_at: Instant,
    purges: JoinSet<()>,
    cleanup_at: Option<Instant>,
}

impl Upkeep {
    pub fn new() -> Upkeep {
        Upkeep {
            purged_at: Instant::now(),
            purges: JoinSet::new(),
            cleanup_at: None,
        }
    }

    pub fn assignment_changed(&mut self) {
        self.cleanup_at = Some(Instant::now() + CLEANUP_DELAY);
    }
}

impl Worker {
    pub(super) fn between_transactions(&mut self) -> Result {
        std::mem::take(&mut self.queries)
            .into_iter()
            .for_each(|query| query(self));
        while self.is_cache_full() {
            self.running()
                .max_by_key(|it| it.cache_bytes())
                .map_or(Ok(()), Running::save)?;
        }
        self.running()
            .find(|it| it.is_save_due())
            .map_or(Ok(()), Running::save)?;
        if self.upkeep.purged_at.elapsed() >= PURGE_INTERVAL {
            self.purge_repartition_topics();
        }
        if self
            .upkeep
            .cleanup_at
            .take_if(|at| *at <= Instant::now())
            .is_some()
        {
            let plan = &self.topics.layout.plan;
            let stores_of = |&(stage, partition)| {
                plan.stores_of(stage)
                    .map(move |id| (&*plan.stores[id].name, partition))
            };
            self.disk.retain(self.tasks.keys().flat_map(stores_of))?;
        }
        self.report(None);
        Ok(())
    }

    pub(super) fn is_cache_full(&mut self) -> bool {
        self.running().map(|it| it.cache_bytes()).sum::<usize>()
            > self.topics.layout.config.cache_bytes
    }

    fn purge_repartition_topics(&mut self) {
        (self.upkeep.purged_at, self.upkeep.purges) = (Instant::now(), JoinSet::new());
        let queues = self.tasks.values().flat_map(|it| &it.queues);
        for queue in queues.filter(|it| self.topics.layout.plan.is_repartition(it.source)) {
            let (admin, topic, partition, offset) = (
                self.client.admin(),
                queue.topic.clone(),
                queue.partition,
                queue.committed,
            );
            self.upkeep.purges.spawn(async move {
                if let Err(error) = admin.delete_records(&topic, partition, offset).await {
                    log::warn!(
                        "can't delete the processed records of {topic}-{partition}: {error}"
                    );
                }
            });
        }
    }

    /// Reads each partition of a store that runs here, and returns the others.
    pub fn visit(
        &mut self,
        store: StoreId,
        mut read: impl FnMut(&mut Store) -> Result,
    ) -> Result<Vec<i32>> {
        let layout = &self.topics.layout;
        let planned = layout
            .plan
            .stores
            .get(store)
            .ok_or_else(|| Error::Invalid("the view belongs to another topology".into()))?;
        let (stage, mut missing) = (layout.plan.stage_of(&planned.lineage), Vec::new());
        for partition in 0..layout.tasks_of(stage) {
            match self
                .tasks
                .get_mut(&(stage, partition))
                .and_then(Assigned::running)
            {
                Some(running) => read(&mut running.task.state.stores[store])?,
                None => missing.push(partition),
            }
        }
        Ok(missing)
    }

    pub(super) fn report(&self, error: Option<Error>) {
        let running_tasks = self
            .tasks
            .values()
            .filter(|it| matches!(it.phase, Phase::Running(_)))
            .count();
        let lags = self
            .tasks
            .values()
            .flat_map(|it| &it.queues)
            .map(|it| it.lag());
        let lag = lags.sum::<Option<u64>>().filter(|_| !self.tasks.is_empty());
        self.status.send_if_modified(|status| {
            let restoring_tasks = self.tasks.len() - running_tasks;
            let current = Status {
                running_tasks,
                restoring_tasks,
                lag,
                counters: status.counters,
                error,
            };
            std::mem::replace(status, current) != *status
        });
    }
}
