//! [`Snapshots`]: the active controller backs up the metadata soon after a topic or a setting has changed. Otherwise it does so
//! now and then for the pointers, by which a restore notices a partition whose objects are all gone.

use std::sync::Arc;

use klamm_model::{Timestamp, Uptime};

use super::{PointId, Settings, View, Work};
use crate::metadata::MetadataImage;

/// The least time between two snapshots, unless an operator asks: after a change of a topic or setting, and after any other.
pub const CHANGE_DELAY_MS: i64 = 5_000;
const ROUTINE_DELAY_MS: i64 = 600_000;

#[derive(Default)]
pub struct Snapshots {
    /// The metadata that this node has backed up last.
    pub saved: Option<Arc<MetadataImage>>,
    /// Since when there is a backup although no node has a key.
    abandoned_at: Option<Uptime>,
}

impl MetadataImage {
    /// Whether the last snapshot is of `saved`, and no topic or setting has changed since.
    pub fn is_saved_as(&self, saved: &MetadataImage) -> bool {
        let last = self
            .remote()
            .snapshot
            .map(|snapshot| snapshot.name.sequence);
        // The snapshot's own commit is one change.
        last == Some(saved.version())
            && (self.version() <= saved.version() + 1 || saved.restores_like(self))
    }
}

impl Snapshots {
    /// The latest restore point that this node's last snapshot names. By that a restore notices if the point is lost.
    pub fn named_point(&self) -> Option<PointId> {
        self.saved.as_ref()?.remote().points?.latest
    }

    pub fn work(
        &mut self,
        settings: &Settings,
        view: &View,
        requested_at: Timestamp,
    ) -> Option<Work> {
        let (remote, is_controller) = (view.image.remote(), view.controller == settings.broker);
        if settings.key.is_some() {
            return (is_controller && self.is_due(settings, view, requested_at))
                .then_some(Work::Snapshot);
        }
        if remote.has_backups() || !remote.keeps_backup() {
            self.abandoned_at = None;
            return None;
        }
        // A backup outlives its key for as long as a deleted topic, in case the key was only forgotten.
        let Some(since) = self.abandoned_at else {
            self.abandoned_at = Some(view.now.uptime);
            return Some(Work::WarnOfExpiry);
        };
        (is_controller && view.now.uptime - since >= settings.delete_delay_ms)
            .then_some(Work::ExpireBackup)
    }

    fn is_due(&self, settings: &Settings, view: &View, requested_at: Timestamp) -> bool {
        let Some(last) = view.image.remote().snapshot else {
            return true;
        };
        let has_waited = |ms: i64| {
            last.at < requested_at
                || (view.now.wall - last.at).abs() >= ms.min(settings.upload_interval_ms)
        };
        let is_saved = || (self.saved.as_ref()).is_some_and(|saved| view.image.is_saved_as(saved));
        let has_changed = view.image.version() > last.name.sequence + 1;
        let latest_point = view.image.remote().points.and_then(|points| points.latest);
        (self.saved.is_some() && self.named_point() < latest_point)
            || (has_changed && has_waited(ROUTINE_DELAY_MS))
            || (has_waited(CHANGE_DELAY_MS) && !is_saved())
    }
}
