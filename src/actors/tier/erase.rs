//! Replaces a partition's objects that still have removed records, so that the old objects can be deleted.

use super::Result;
use super::download::committed_copies;
use super::job::Job;
use crate::partition::SurveyLog;
use klamm_engine::tier::{DataObject, Manifest, ObjectKind, Policy, Purpose};
use klamm_model::{ErrorCode, Offset};
use klamm_remote::{ObjectBuilder, RemotePartition};

impl Job<'_> {
    pub async fn erase(&self) -> Result<()> {
        let (Some(committed), Some(summary)) = (self.committed().await?, &self.remote.manifest)
        else {
            return Ok(());
        };
        if self.remote.is_suspect || !summary.origins.is_empty() {
            return Err(super::storage_error("it is being repaired or restored").into());
        }
        let (epoch, copy_lag) = (self.epoch, None);
        let was_compacted = summary.purpose == Purpose::Backup
            && (self.policy.config.cleanup_policy.compacts()
                || self
                    .replica
                    .survey(SurveyLog { epoch, copy_lag })
                    .await?
                    .was_compacted);
        if was_compacted {
            let policy = &Policy {
                erases: true,
                ..self.policy.clone()
            };
            return Job { policy, ..*self }.upload().await.map(drop);
        }
        // This spoils a point that is under way, if that needs the records.
        let mut manifest = Manifest::clone(&committed.manifest);
        manifest.move_start(self.remote.log_start(self.local().start));
        let first = manifest.objects.first().cloned();
        if let Some(first) = first.filter(|first| !first.is_gap() && manifest.start > Offset::ZERO)
            && let Some(trimmed) = self.trim(&committed, &first, manifest.start).await?
        {
            manifest.replace(manifest.start..first.offsets.end, vec![trimmed]);
        }
        match manifest == *committed.manifest {
            true => Ok(()),
            false => self.publish(manifest, summary.purpose).await,
        }
    }

    /// Uploads an object's records from this offset on. `None` if it has no others.
    async fn trim(
        &self,
        committed: &RemotePartition<'_>,
        object: &DataObject,
        start: Offset,
    ) -> Result<Option<DataObject>> {
        let name = self.new_name(ObjectKind::Data);
        let mut trimmed = ObjectBuilder::new(&self.folder(), name, start, object.bytes as usize);
        if committed.manifest.key.is_some() {
            trimmed.encrypt();
        }
        let (mut next, mut has_others) = (start, object.offsets.start < start);
        while next < object.offsets.end {
            let mut excerpt = committed.read_once(next).await?;
            let mut batches = excerpt.parse()?;
            let first = batches
                .first()
                .ok_or(super::storage_error(ErrorCode::CorruptMessage))?;
            if first.header().base_offset < next {
                excerpt.offsets.end = first.header().next_offset();
                batches.truncate(1);
                batches =
                    committed_copies(batches, &excerpt).map_err(|error| excerpt.damaged(error))?;
                has_others = true;
            }
            if !has_others {
                return Ok(None);
            }
            let bytes = Vec::from_iter(batches.iter().map(|batch| &batch.bytes()[..])).concat();
            next = trimmed.add(&bytes, &excerpt.aborted);
        }
        let (entry, _) = trimmed.upload().await?;
        Ok(Some(DataObject {
            offsets: start..object.offsets.end,
            uploaded_at: object.uploaded_at,
            ..entry
        }))
    }
}
