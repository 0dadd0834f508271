//! The active controller backs up the metadata: soon after a topic or a setting has changed, and otherwise now and then for the
//! pointers, by which a restore notices a partition whose objects are all gone.

use std::sync::Arc;

use tokio::time::{Instant, sleep};

use super::status::Activity;
use super::{Result, Tiers};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::remote::{RemoteCommand, Snapshot};
use klamm_engine::tier::ObjectKind;
use klamm_model::{LeaderEpoch, Timestamp, lock};
use klamm_remote::{Backup, new_name};

/// The least time between two snapshots, unless an operator asks: after a change of a topic or setting, and after any other.
pub const CHANGE_DELAY_MS: u64 = 5_000;
const ROUTINE_DELAY_MS: u64 = 600_000;

impl Tiers {
    pub(super) async fn back_up_metadata(&self) {
        let mut off_since = None;
        loop {
            sleep(self.tick()).await;
            self.ready().await;
            let outcome = match self.backs_up() {
                true => self.snapshot_if_due().await,
                false => self.expire_backup(&mut off_since).await,
            };
            self.report(Activity::Snapshot, None, &outcome);
        }
    }

    /// This cluster as of an image.
    pub(super) fn own_backup(&self, image: Arc<MetadataImage>) -> Backup {
        Backup {
            cluster: self.node.cluster.clone(),
            topic_defaults: self.node.defaults.as_of(&image, None).for_topics(),
            image,
        }
    }

    /// A backup outlives its key for as long as a deleted topic, in case that was only forgotten.
    async fn expire_backup(&self, off_since: &mut Option<Instant>) -> Result<()> {
        let image = self.image();
        if image.remote().has_backups() || image.remote().snapshot.is_none() {
            *off_since = None;
            return Ok(());
        }
        let since = off_since.get_or_insert_with(|| {
            log::warn!(
                "no node has remote.backup_key_file any more, so the backup will be deleted after \
                 remote.delete_delay_ms"
            );
            Instant::now()
        });
        if self.is_active_controller()
            && since.elapsed().as_millis() >= self.node.config.delete_delay_ms.into()
        {
            self.claim_bucket().await?;
            self.reader()?
                .archive
                .snapshots(&self.node.cluster)
                .sweep(|_| true)
                .await?;
            self.commit(RemoteCommand::ForgetSnapshot).await?;
        }
        Ok(())
    }

    /// Whether this node has made the last snapshot, and no topic or setting has changed since.
    pub(super) fn has_saved(&self, image: &MetadataImage) -> bool {
        let last = image.remote().snapshot.map(|it| it.name.sequence);
        let saved = lock(&self.saved)
            .clone()
            .filter(|it| Some(it.version()) == last);
        // The snapshot's own commit is one change.
        saved.is_some_and(|it| image.version() <= it.version() + 1 || it.restores_like(image))
    }

    fn is_snapshot_due(&self, image: &MetadataImage) -> bool {
        let Some(last) = image.remote().snapshot else {
            return true;
        };
        let has_waited = |ms: u64| {
            last.at < *lock(&self.requested_at)
                || Timestamp::now().0.abs_diff(last.at.0)
                    >= ms.min(self.node.config.upload_interval_ms)
        };
        let has_changed = image.version() > last.name.sequence + 1;
        (has_changed && has_waited(ROUTINE_DELAY_MS))
            || (has_waited(CHANGE_DELAY_MS) && !self.has_saved(image))
    }

    async fn snapshot_if_due(&self) -> Result<()> {
        let archive = &self.reader()?.archive;
        let Some(key) = archive
            .key_id()
            .filter(|_| self.is_active_controller() && self.is_snapshot_due(&self.image()))
        else {
            return Ok(());
        };
        self.claim_bucket().await?;
        let folder = archive.snapshots(&self.node.cluster);
        let (at, image) = (Timestamp::now(), self.image());
        let name = new_name(image.version(), LeaderEpoch(0), ObjectKind::Metadata);
        // Those of another history may have higher numbers.
        let abandoned = folder.list().await?;
        folder
            .write_snapshot(name, &self.own_backup(image.clone()))
            .await?;
        self.commit(RemoteCommand::Snapshot(Snapshot { name, at, key }))
            .await?;
        if image.remote().snapshot.is_some_and(|it| it.key != key) {
            log::warn!(
                "remote.backup_key_file has changed: from now on, a restore needs the new key"
            );
        }
        // The previous one stays, for a restore that is reading it.
        let previous = image.remote().snapshot.map(|it| it.name);
        *lock(&self.saved) = Some(image);
        folder
            .sweep(|it| {
                (it.sequence <= name.sequence || abandoned.contains_key(&it))
                    && it != name
                    && Some(it) != previous
            })
            .await?;
        Ok(())
    }
}
