//! The active controller backs up the metadata: soon after a topic or a setting has changed, and otherwise now and then for the
//! pointers, by which a restore notices a partition whose objects are all gone.

use tokio::time::sleep;

use super::status::Activity;
use super::{Result, Tiers};
use klamm_engine::metadata::remote::{RemoteCommand, Snapshot};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::tier::ObjectKind;
use klamm_model::{lock, LeaderEpoch, Timestamp};
use klamm_remote::new_name;

/// The least time between two snapshots, unless an operator asks: after a change of a topic or setting, and after any other.
const CHANGE_DELAY_MS: u64 = 5_000;
const ROUTINE_DELAY_MS: u64 = 600_000;

impl Tiers {
    pub(super) async fn back_up_metadata(&self) {
        loop {
            sleep(self.tick()).await;
            self.ready().await;
            self.problems
                .report(Activity::Snapshot, None, &self.snapshot_if_due().await);
        }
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
        let (archive, at, image) = (&self.reader()?.archive, Timestamp::now(), self.image());
        let Some(key) = archive
            .key_id()
            .filter(|_| self.is_active_controller() && self.is_snapshot_due(&image))
        else {
            return Ok(());
        };
        let (folder, name) = (
            archive.snapshots(&self.node.cluster),
            new_name(image.version(), LeaderEpoch(0), ObjectKind::Metadata),
        );
        folder.write_snapshot(name, &image).await?;
        self.commit(RemoteCommand::Snapshot(Snapshot { name, at, key }))
            .await?;
        // The previous one stays, for a restore that is reading it.
        let previous = image.remote().snapshot.map(|it| it.name);
        *lock(&self.saved) = Some(image);
        folder
            .sweep(|it| it.sequence <= name.sequence && it != name && Some(it) != previous)
            .await?;
        Ok(())
    }
}
