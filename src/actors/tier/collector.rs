//! Lists each partition's folder after its uploads, and once in each scrub interval. That deletes what has expired or was never
//! committed, and finds missing objects.
//!
//! It goes by the pointers as they were a while ago, so that readers of an earlier manifest can finish. What was garbage then
//! stays garbage, so even a deposed leader may delete it.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};
use tokio::time::sleep;

use super::status::Activity;
use super::{Result, TierError, Tiers};
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::{Purpose, RemoteLog};
use klamm_model::{Collect, PartitionId, Timestamp, lock};
use klamm_remote::BucketError;

const PARTITIONS_AT_ONCE: usize = 4;

impl Tiers {
    pub(super) async fn collect_garbage(&self) {
        let mut scrubbed_at = Timestamp::now();
        loop {
            let mut due = std::mem::take(&mut *lock(&self.changed));
            let previous = std::mem::replace(&mut scrubbed_at, Timestamp::now());
            due.extend(self.due_for_scrub(previous, scrubbed_at));
            let earlier = self.image();
            sleep(Duration::from_millis(self.node.config.garbage_delay_ms)).await;
            while !due.is_empty() && self.check_bucket().await.is_err() {
                self.is_ready.send_replace(false);
                self.ready().await;
            }
            let checked_at = Instant::now();
            let sources = self.image().restore_sources().collect_set();
            let visit = async |id: PartitionId| {
                self.ready().await;
                // Nothing is deleted while a restore has borrowed the topic's objects.
                let is_borrowed = sources.contains(&id.topic_id);
                let collected = self
                    .collect(
                        id,
                        earlier.remote().log(id),
                        (!is_borrowed).then_some(checked_at),
                    )
                    .await;
                self.report(Activity::Scrub, Some(id), &collected);
                if collected.is_err() || is_borrowed {
                    lock(&self.changed).insert(id);
                }
            };
            stream::iter(due)
                .for_each_concurrent(PARTITIONS_AT_ONCE, &visit)
                .await;
        }
    }

    /// Each partition has its own time in the interval, which neither a restart nor an election changes.
    fn due_for_scrub(&self, from: Timestamp, to: Timestamp) -> Vec<PartitionId> {
        const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;
        let (image, interval) = (self.image(), self.node.config.scrub_interval_ms);
        let is_due = |id: &PartitionId| {
            let shift = (id.topic_id.0.as_u64_pair().0 ^ id.partition as u64).wrapping_mul(SPREAD)
                % interval;
            let round = |time: Timestamp| (time.0.unsigned_abs() + shift) / interval;
            round(from) != round(to)
                && image
                    .partition(*id)
                    .is_some_and(|it| it.leader == self.node.controller.node)
        };
        image
            .remote()
            .logs()
            .map(|it| it.0)
            .filter(is_due)
            .collect()
    }

    /// Deleting takes a claim after `delete_after`. Without that time, it only checks.
    async fn collect(
        &self,
        id: PartitionId,
        earlier: &RemoteLog,
        delete_after: Option<Instant>,
    ) -> Result<()> {
        let is_damage = |it: &Result<()>| {
            matches!(
                it,
                Err(TierError::Bucket(
                    BucketError::Missing(_) | BucketError::Damaged(..)
                ))
            )
        };
        let swept = self.sweep(id, earlier, delete_after).await;
        if !is_damage(&swept) {
            return swept;
        }
        // Another leader may have collected by a later pointer.
        let image = self.image();
        if image.partition(id).is_none() {
            return Ok(());
        }
        let current = image.remote().log(id);
        let checked = self.sweep(id, current, None).await;
        let is_copy = current
            .manifest
            .as_ref()
            .is_some_and(|it| it.purpose == Purpose::Backup && it.origins.is_empty());
        if is_damage(&checked) && is_copy && !current.is_suspect {
            // The leader then backs up its whole log again.
            self.commit(RemoteCommand::Suspect {
                partition: Some(id),
            })
            .await?;
        }
        checked
    }

    async fn sweep(
        &self,
        id: PartitionId,
        log: &RemoteLog,
        delete_after: Option<Instant>,
    ) -> Result<()> {
        let (reader, cluster) = (self.reader()?, &self.node.cluster);
        let partition = match &log.manifest {
            Some(it) => Some(reader.open(cluster, id, it.name).await?),
            None => None,
        };
        let delete_after = delete_after.filter(|_| !self.image().remote().log(id).is_suspect);
        let needed: HashSet<_> = partition
            .iter()
            .flat_map(|it| it.manifest.names())
            .collect();
        let is_garbage = |name| log.has_passed(name) && !needed.contains(&name);
        let folder = reader.archive.partition(cluster, id);
        let (listed, garbage) = folder.sort_out(is_garbage).await?;
        if let Some(time) = delete_after.filter(|_| !garbage.is_empty()) {
            self.claim_bucket_after(time).await?;
            folder.delete_garbage(garbage).await?;
        }
        Ok(partition.map_or(Ok(()), |it| it.check_listing(&listed))?)
    }
}
