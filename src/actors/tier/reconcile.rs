//! Continues after the bucket and the metadata have differed: objects were lost, or an operator has gone back to older metadata.
//!
//! The leader's log counts, since clients may have written to it since. The new manifest gets a higher sequence number than any
//! in the folder, so that a restore finds it, and the others become garbage.

use super::Result;
use super::job::Job;
use klamm_engine::tier::{Manifest, Outcome, Purpose, RemoteLog};
use klamm_model::Offset;
use klamm_remote::{Listing, RemotePartition};

impl Job<'_> {
    pub fn last_sequence(&self, listed: &Listing) -> u64 {
        (listed.manifests().map(|name| name.sequence)).fold(self.remote.sequence, u64::max)
    }

    pub async fn reconcile(&self) -> Result<Outcome> {
        let listed = self.folder().list().await?;
        let last_sequence = self.last_sequence(&listed);
        let remote = RemoteLog {
            sequence: last_sequence,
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
            .is_some_and(|it| it.check_listing(Offset::ZERO, &listed).is_ok());
        let has_gap = remote.end() < self.local().start;
        if self.policy.config.tier.is_some()
            && last_sequence > self.remote.sequence
            && (!is_intact || has_gap)
        {
            match self.later_tier(&listed).await {
                Ok(Some(later)) => {
                    next.publish(later, Purpose::Tier).await?;
                    return Ok(Outcome::Unfinished);
                }
                // It may be that of an upload that the suspicion has overtaken, and lack the same objects.
                Err(error) if error.is_damage() && committed.is_some() && !has_gap => {}
                Err(error) => return Err(error),
                Ok(None) => {}
            }
        }
        match (committed, &remote.manifest) {
            (Some(committed), Some(summary)) if is_intact => {
                next.publish(Manifest::clone(&committed.manifest), summary.purpose)
                    .await?;
            }
            (Some(committed), Some(summary)) if summary.purpose == Purpose::Tier => {
                let repaired = next.repair(&committed, &listed).await?;
                next.publish(repaired, Purpose::Tier).await?;
            }
            (None, Some(summary)) if summary.purpose == Purpose::Tier => {
                let offsets = remote.log_start(Offset::ZERO)..summary.end;
                if offsets.is_empty() || offsets.start < self.local().start {
                    return next.maintain().await;
                }
                let mut manifest = next.upload_again(offsets).await?;
                manifest.complete_at = summary.complete_at;
                next.publish(manifest, Purpose::Tier).await?;
            }
            (_, Some(_)) if self.policy.purpose().is_some() => return next.upload().await,
            _ => return next.discard().await,
        }
        Ok(Outcome::Unfinished)
    }

    /// Replaces a tier's damaged objects, as far as the log has their records.
    async fn repair(&self, committed: &RemotePartition<'_>, listed: &Listing) -> Result<Manifest> {
        let mut manifest = Manifest::clone(&committed.manifest);
        manifest.move_start(self.remote.deleted_to);
        // They may be lost too, and are written again with the manifest.
        manifest.pages.clear();
        let start = self.local().start.max(manifest.start);
        for object in committed.damaged_from(start, listed) {
            let offsets = object.offsets.start.max(start)..object.offsets.end;
            match self.upload_again(offsets.clone()).await {
                Ok(replacement) => manifest.replace(offsets, replacement.objects),
                Err(error) => {
                    // The collector would find the other replacements only after the next commit.
                    (manifest.objects).retain(|object| object.name.sequence > self.remote.sequence);
                    _ = self.folder().delete(&manifest.objects).await;
                    return Err(error);
                }
            }
        }
        Ok(manifest)
    }

    /// The tiered records of a manifest that the metadata lack, as far as the log doesn't have them.
    async fn later_tier(&self, listed: &Listing) -> Result<Option<Manifest>> {
        let backup = self.tiers.own_backup(self.tiers.image());
        let latest = backup
            .partition(self.reader, self.replica.id(), listed)
            .await?;
        let Some(latest) = latest.filter(|it| it.manifest.purpose == Purpose::Tier) else {
            return Ok(None);
        };
        // A listing during an upload can have the manifest without the objects before it.
        latest.check_listing(Offset::ZERO, &self.folder().list().await?)?;
        let (mut manifest, end) = (
            Manifest::clone(&latest.manifest),
            self.remote.tiered_end().max(self.local().start),
        );
        manifest.truncate(end);
        if manifest.objects.is_empty() {
            manifest = Manifest::empty_at(end);
        }
        if let Some(last) = manifest.objects.last_mut() {
            last.max_timestamp = latest.max_timestamp(last.offsets.clone()).await?;
        }
        manifest.complete_at = Default::default();
        Ok((manifest.end == end).then_some(manifest))
    }
}
