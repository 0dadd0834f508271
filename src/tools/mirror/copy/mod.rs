//! Copies records: keeps a task running for each partition of the mirror topics.

mod fetcher;
mod partition;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use klamm_client::{TopicMetadata, TopicPartition};
use klamm_model::{BrokerId, LeaderEpoch, TopicId, lock};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::cluster::{CONCURRENCY, Cluster};
use crate::log::Cleanup;
use crate::topics::{Mirrored, Survey};
use crate::{Error, Report};
use fetcher::{Fetchers, Lease};
use partition::{Copier, Progress};

/// A partition that fails for a shorter time isn't reported. That is usual during an election.
const FAILURE_TOLERANCE: Duration = Duration::from_secs(3);

/// What all tasks use.
struct Shared {
    source: Cluster,
    target: Cluster,
    fetchers: Fetchers,
    /// Limits how many tasks start at once, since each reads chunks outside the fetchers' limit.
    starting: Arc<Semaphore>,
}

impl Shared {
    async fn admit(&self) -> Lease {
        let permit = self.starting.clone().acquire_owned().await;
        Arc::new(permit.expect("the semaphore is never closed"))
    }
}

/// The tasks. They end when this is dropped.
pub struct Copiers {
    shared: Arc<Shared>,
    tasks: BTreeMap<TopicPartition, Task>,
}

struct Task {
    handle: JoinHandle<()>,
    basis: Basis,
    progress: Arc<Mutex<Progress>>,
}

/// A task is replaced when any of this changes. It couldn't learn of an election from a leader that hangs.
#[derive(PartialEq)]
struct Basis {
    source_id: TopicId,
    target_id: TopicId,
    leaders: [Option<(BrokerId, LeaderEpoch)>; 2],
    cleanup: Cleanup,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

impl Copiers {
    pub fn new(source: Cluster, target: Cluster) -> Copiers {
        let shared = Arc::new(Shared {
            source,
            target,
            fetchers: Fetchers::default(),
            starting: Arc::new(Semaphore::new(CONCURRENCY)),
        });
        let tasks = BTreeMap::new();
        Copiers { shared, tasks }
    }

    /// Starts and ends tasks, so that exactly the partitions of these mirrors have one.
    pub fn update(&mut self, survey: &Survey) {
        let mut before = std::mem::take(&mut self.tasks);
        for topic in survey.mirrored() {
            for partition in topic.partitions() {
                let leader = |of: &TopicMetadata| {
                    let found = of.partition(partition.1)?;
                    Some((found.leader?, found.leader_epoch))
                };
                let basis = Basis {
                    source_id: topic.source.metadata.id,
                    target_id: topic.target.metadata.id,
                    leaders: [&topic.source, &topic.target].map(|it| leader(&it.metadata)),
                    cleanup: topic.source.configs.cleanup(),
                };
                let earlier = before.remove(&partition);
                let task = match earlier.filter(|it| it.basis.target_id == basis.target_id) {
                    Some(task) if task.basis == basis && !task.handle.is_finished() => task,
                    earlier => {
                        let progress = earlier.map(|it| it.progress.clone()).unwrap_or_default();
                        self.start(topic, &partition, basis, progress, survey.began)
                    }
                };
                self.tasks.insert(partition, task);
            }
        }
    }

    fn start(
        &self,
        topic: &Mirrored,
        partition: &TopicPartition,
        basis: Basis,
        progress: Arc<Mutex<Progress>>,
        metadata_since: Instant,
    ) -> Task {
        let copier = Copier {
            shared: self.shared.clone(),
            partition: partition.clone(),
            source_id: basis.source_id,
            target_id: basis.target_id,
            mirror_source: topic.mirror_source.clone(),
            cleanup: basis.cleanup,
            progress: progress.clone(),
        };
        Task {
            handle: tokio::spawn(copier.run(metadata_since)),
            basis,
            progress,
        }
    }

    /// Adds what the tasks have copied, and what keeps them from it.
    pub fn report(&self, report: &mut Report) {
        for ((topic, partition), task) in &self.tasks {
            let progress = lock(&task.progress);
            let name = format_args!("partition {topic}-{partition}");
            report.copied_bytes += progress.bytes;
            if let Some((error, since)) = &progress.failure
                && (matches!(error, Error::Diverged(_)) || since.elapsed() > FAILURE_TOLERANCE)
            {
                report.problem(name, error);
            }
            if let Some((from, to)) = progress.missed {
                let last = to + -1;
                report.note(
                    name,
                    format_args!(
                        "the source deleted offsets {from} to {last} before they were copied"
                    ),
                );
            }
        }
    }
}
