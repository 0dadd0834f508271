//! Finds the partitions that have work to do, and lets them take turns. It reads only gauges and pointers, so an idle
//! partition costs no wake-up and no request to the store.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until};

use super::job::{Job, Outcome};
use super::snapshots::CHANGE_DELAY_MS;
use super::status::Activity;
use super::{RETRY_BACKOFF, Result, Tiers};
use crate::partition::{LocalTopic, PartitionHandle};
use crate::status::State;
use klamm_engine::metadata::{MetadataImage, TopicConfig};
use klamm_engine::tier::{Policy, Task};
use klamm_model::{CONNECT_TOPIC, Now, PartitionId, SCHEMAS_TOPIC, SettledClock, Timestamp, lock};

/// The partitions that use the store at the same time.
const JOBS_MAX: usize = 32;
/// With very many partitions, a scan pauses this many times as long as it took.
const PAUSE_FACTOR: u32 = 100;

struct Scheduler<'a> {
    tiers: &'a Tiers,
    turns: Semaphore,
    /// Retention must not trust a clock that has just jumped.
    clock: RefCell<SettledClock>,
    /// The partitions whose records wait for `remote.copy.lag.*`: when that was last checked, and with which configs.
    lagging: RefCell<HashMap<PartitionId, (Instant, Arc<TopicConfig>)>>,
}

impl Tiers {
    pub(super) async fn run_jobs(&self) {
        let scheduler = Scheduler {
            tiers: self,
            turns: Semaphore::new(JOBS_MAX),
            clock: SettledClock::new(Now::read()).into(),
            lagging: RefCell::default(),
        };
        let (mut workers, mut busy, mut next_scan) =
            (FuturesUnordered::new(), HashSet::new(), Instant::now());
        loop {
            tokio::select! {
                Some(id) = workers.next() => drop(busy.remove(&id)),
                () = sleep_until(next_scan) => {
                    let began = Instant::now();
                    let due = scheduler.scan().into_iter().filter(|id| busy.insert(*id));
                    workers.extend(due.map(|id| scheduler.work(id)));
                    next_scan = began + self.tick().max(began.elapsed() * PAUSE_FACTOR);
                }
            }
        }
    }
}

impl Scheduler<'_> {
    /// The partitions that have work to do.
    fn scan(&self) -> Vec<PartitionId> {
        let (tiers, image, mut due) = (self.tiers, self.tiers.image(), Vec::new());
        tiers.reader.iter().for_each(|it| it.drop_unused());
        let interval = Duration::from_millis(tiers.node.config.upload_interval_ms);
        self.lagging
            .borrow_mut()
            .retain(|_, (since, _)| since.elapsed() < interval);
        let percent_max = tiers.node.config.backlog_disk_percent_max;
        let is_disk_full = tiers
            .node
            .log_dir
            .space()
            .is_ok_and(|it| it.without_reserve().used_percent() >= percent_max);
        for (_, topic) in tiers.node.partitions.current().topics() {
            let policy = self.policy(&image, topic);
            for replica in tiers.led(&image, topic) {
                let task = self.task(&image, &policy, replica);
                let is_stuck = || {
                    matches!(task, Some(Task::Upload | Task::Reconcile))
                        && tiers.problems.keeps_from_uploading(replica.id())
                };
                replica
                    .gauges()
                    .set_backlog_full(is_disk_full && is_stuck());
                due.extend(task.map(|_| replica.id()));
            }
        }
        due
    }

    fn policy<'t>(&self, image: &MetadataImage, topic: &'t LocalTopic) -> Policy<'t> {
        let (tiers, now) = (self.tiers, Now::read());
        let key = tiers.reader.as_ref().and_then(|it| it.archive.key_id());
        // Schemas and connectors don't wait. A restored registry would give a lost schema's id to another.
        let interval_ms = tiers.node.config.upload_interval_ms;
        Policy {
            config: &topic.config,
            key: key.filter(|_| image.is_private_topic(topic.name.as_str())),
            backs_up: tiers.backs_up_topic(topic),
            keeps_backups: image.remote().has_backups() || image.remote().snapshot.is_some(),
            interval_ms: match topic.name.as_str() {
                SCHEMAS_TOPIC | CONNECT_TOPIC => interval_ms.min(CHANGE_DELAY_MS),
                _ => interval_ms,
            } as i64,
            requested_at: *lock(&tiers.requested_at),
            now: Timestamp::now(),
            retention_time: self.clock.borrow_mut().time(now),
        }
    }

    fn task(
        &self,
        image: &MetadataImage,
        policy: &Policy<'_>,
        replica: &PartitionHandle,
    ) -> Option<Task> {
        let remote = image.remote().log(replica.id());
        let local = replica.gauges().local_log(remote.end());
        let task = policy.next_task(remote, &local)?;
        // Only the log knows when the lag has passed, and a sleeping one shouldn't be woken for that at each scan.
        let was_asked = self
            .lagging
            .borrow()
            .get(&replica.id())
            .is_some_and(|it| *it.1 == *policy.config);
        match task == Task::Upload
            && was_asked
            && replica.status().state() == State::Sleeping
            && !policy.is_backup_due(remote)
        {
            true => policy
                .needs_maintenance(remote, &local)
                .then_some(Task::Maintain),
            false => Some(task),
        }
    }

    /// Works for a partition until nothing is left to do, or another node leads it.
    async fn work(&self, id: PartitionId) -> PartitionId {
        let mut backoff = RETRY_BACKOFF;
        loop {
            let outcome = self.take_turn(id).await;
            self.tiers.report(Activity::Transfer, Some(id), &outcome);
            match outcome {
                Ok(Outcome::Unfinished) => backoff = RETRY_BACKOFF,
                Ok(Outcome::Finished | Outcome::Lagging) => return id,
                Err(_) => sleep(backoff.next_delay()).await,
            }
        }
    }

    async fn take_turn(&self, id: PartitionId) -> Result<Outcome> {
        let (tiers, _turn) = (self.tiers, self.turns.acquire().await);
        tiers.ready().await;
        let (image, directory) = (tiers.image(), Arc::clone(&tiers.node.partitions.current()));
        let led = image
            .partition(id)
            .filter(|it| it.leader == tiers.node.controller.node);
        let topic = image
            .topic(id.topic_id)
            .and_then(|it| directory.topic_of(&image, it.name.as_str()));
        let (Some(partition), Some(topic), Some(replica)) = (led, topic, directory.by_id(&id))
        else {
            return Ok(Outcome::Finished);
        };
        let policy = self.policy(&image, topic);
        let Some(task) = self.task(&image, &policy, replica) else {
            return Ok(Outcome::Finished);
        };
        let job = Job {
            tiers,
            reader: tiers.reader()?,
            replica,
            epoch: partition.leader_epoch,
            remote: image.remote().log(id),
            policy,
        };
        let outcome = Box::pin(job.run(task)).await?;
        if outcome == Outcome::Lagging {
            self.lagging
                .borrow_mut()
                .insert(id, (Instant::now(), topic.config.clone()));
        }
        Ok(outcome)
    }
}
