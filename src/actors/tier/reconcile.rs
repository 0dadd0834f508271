//! Continues after the bucket and the metadata have differed: objects were lost, or an operator has gone back to older metadata.
//!
//! The leader's log counts, since clients may have written to it since. The new manifest gets a higher sequence number than any
//! in the folder, so that a restore finds it, and the others become garbage.

use std::collections::BTreeMap;

use super::Result;
use super::job::Job;
use klamm_engine::tier::{Manifest, ObjectKind, ObjectName, Outcome, Purpose, RemoteLog};

impl Job<'_> {
    pub fn last_sequence(&self, listed: &BTreeMap<ObjectName, u64>) -> u64 {
        let manifests = listed.keys().filter(|it| it.kind == ObjectKind::Manifest);
        manifests
            .map(|it| it.sequence)
            .fold(self.remote.sequence, u64::max)
    }

    pub async fn reconcile(&self) -> Result<Outcome> {
        let listed = self.folder().list().await?;
        let remote = RemoteLog {
            sequence: self.last_sequence(&listed),
            is_suspect: true,
            ..self.remote.clone()
        };
        let next = Job {
            remote: &remote,
            ..*self
        };
        let committed = match self.committed().await {
            Err(error) if error.is_damage() => None,
            opened => opened?,
        };
        let is_intact = committed
            .as_ref()
            .is_some_and(|it| it.check_listing(&listed).is_ok());
        let committed = committed.map(|it| Manifest::clone(&it.manifest));
        if self.policy.config.tier.is_some()
            && remote.sequence > self.remote.sequence
            && (!is_intact || remote.end() < self.local().start)
        {
            if let Some(later) = self.later_tier().await? {
                return next
                    .publish(later, Purpose::Tier)
                    .await
                    .map(|()| Outcome::Unfinished);
            }
        }
        match (committed, &remote.manifest) {
            (Some(manifest), Some(it)) if is_intact || it.purpose == Purpose::Tier => {
                next.publish(manifest, it.purpose).await?
            }
            (_, Some(it)) if it.purpose == Purpose::Tier => return next.maintain().await,
            (_, Some(_)) if self.policy.purpose().is_some() => return next.upload().await,
            _ => return next.discard().await,
        }
        Ok(Outcome::Unfinished)
    }

    /// The tiered records of a manifest that the metadata lack, as far as the log doesn't have them.
    async fn later_tier(&self) -> Result<Option<Manifest>> {
        let backup = self.tiers.own_backup(self.tiers.image());
        let latest = backup.partition(self.reader, self.replica.id()).await?;
        let Some(latest) = latest.filter(|it| it.manifest.purpose == Purpose::Tier) else {
            return Ok(None);
        };
        let (mut manifest, end) = (
            Manifest::clone(&latest.manifest),
            self.remote.tiered_end().max(self.local().start),
        );
        manifest.truncate(end);
        if manifest.objects.is_empty() {
            manifest = Manifest {
                start: end,
                end,
                ..Manifest::default()
            };
        }
        if let Some(last) = manifest.objects.last_mut() {
            last.max_timestamp = latest.max_timestamp(last.offsets.clone()).await?;
        }
        manifest.complete_at = Default::default();
        Ok((manifest.end == end).then_some(manifest))
    }
}
