//! [`Purges`]: the active controller purges deleted topics from the bucket. The metadata remember each topic until its folder has
//! stayed empty, so neither an outage nor a late upload leaves anything behind.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use klamm_model::{Timestamp, TopicId, Uptime};

use super::{Settings, View, Work};
use crate::metadata::remote::{DeletedTopic, RemoteCommand};

/// How long a folder must stay empty, in multiples of `remote.garbage_delay_ms`.
const QUIET_DELAYS: i64 = 6;

#[derive(Default)]
pub struct Purges {
    folders: BTreeMap<TopicId, Folder>,
    /// The topic that had the last turn in this pass over the deleted ones.
    current: Option<TopicId>,
}

enum Folder {
    EmptiedAt(Uptime),
    StayedEmpty,
}

impl Purges {
    /// `None` at the end of a pass. `now` is from a settled clock.
    pub fn work(&mut self, settings: &Settings, view: &View, now: Timestamp) -> Option<Work> {
        let deleted = &view.image.remote().deleted;
        let first = self.current.take().map_or(Unbounded, Included);
        if view.controller == settings.broker {
            for (&topic, deletion) in deleted.range((first, Unbounded)) {
                if let Some(work) = self.work_for(deletion, settings, view, now) {
                    self.current = Some(topic);
                    return Some(work);
                }
            }
        }
        self.folders.retain(|topic, _| deleted.contains_key(topic));
        None
    }

    fn work_for(
        &mut self,
        deletion: &DeletedTopic,
        settings: &Settings,
        view: &View,
        now: Timestamp,
    ) -> Option<Work> {
        let topic = deletion.topic.id;
        let Some(since) = deletion.since else {
            return Some(Work::Commit(RemoteCommand::DateDeletion { topic, at: now }));
        };
        let quiet_ms = settings.garbage_delay_ms.saturating_mul(QUIET_DELAYS);
        // A snapshot from before the deletion would name objects that are gone.
        let remote = view.image.remote();
        let is_in_backup = settings.key.is_some()
            && (remote.snapshot).is_some_and(|snapshot| snapshot.name.sequence < deletion.version);
        let is_kept = remote.points.is_some_and(|points| {
            points.oldest < deletion.version || now - since < settings.keep_points_ms
        });
        match self.folders.get(&topic) {
            Some(Folder::StayedEmpty) => {
                // If the commit fails, the folder is checked again.
                self.folders
                    .insert(topic, Folder::EmptiedAt(view.now.uptime));
                Some(Work::Commit(RemoteCommand::Forget { topic }))
            }
            Some(Folder::EmptiedAt(time)) if view.now.uptime - *time < quiet_ms => None,
            _ if now - since < settings.delete_delay_ms || is_in_backup || is_kept => None,
            _ if view.image.restore_sources().any(|source| source == topic) => None,
            _ => Some(Work::Purge(topic)),
        }
    }

    /// A purge has deleted this many objects.
    pub fn note(&mut self, topic: TopicId, objects: usize, now: Uptime) {
        let folder = match objects == 0 && self.folders.contains_key(&topic) {
            true => Folder::StayedEmpty,
            false => Folder::EmptiedAt(now),
        };
        self.folders.insert(topic, folder);
    }
}
