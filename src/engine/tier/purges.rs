//! [`Purges`]: the active controller purges deleted topics from the bucket. The metadata remember each topic until its folder has
//! stayed empty, so neither an outage nor a late upload leaves anything behind.

use std::collections::BTreeMap;

use klamm_model::{Timestamp, TopicId, Uptime};

use super::{Settings, View, Work};
use crate::metadata::remote::RemoteCommand;

/// How long a folder must stay empty, in multiples of `remote.garbage_delay_ms`.
const QUIET_DELAYS: i64 = 6;

#[derive(Default)]
pub struct Purges(BTreeMap<TopicId, Folder>);

enum Folder {
    EmptiedAt(Uptime),
    StayedEmpty,
}

impl Purges {
    /// `now` is from a settled clock.
    pub fn work(&mut self, settings: &Settings, view: &View, now: Timestamp) -> Option<Work> {
        let remote = view.image.remote();
        self.0.retain(|topic, _| remote.deleted.contains_key(topic));
        if view.controller != settings.broker {
            return None;
        }
        let quiet_ms = settings.garbage_delay_ms.saturating_mul(QUIET_DELAYS);
        remote.deleted.iter().find_map(|(&topic, deleted)| {
            let Some(since) = deleted.since else {
                return Some(Work::Commit(RemoteCommand::DateDeletion { topic, at: now }));
            };
            // A snapshot from before the deletion would name objects that are gone.
            let is_in_backup = settings.key.is_some()
                && (remote.snapshot)
                    .is_some_and(|snapshot| snapshot.name.sequence < deleted.version);
            match self.0.get(&topic) {
                Some(Folder::StayedEmpty) => Some(Work::Commit(RemoteCommand::Forget { topic })),
                Some(Folder::EmptiedAt(time)) if view.now.uptime - *time < quiet_ms => None,
                _ if now - since < settings.delete_delay_ms || is_in_backup => None,
                _ if view.image.restore_sources().any(|source| source == topic) => None,
                _ => Some(Work::Purge(topic)),
            }
        })
    }

    /// A purge has deleted this many objects.
    pub fn note(&mut self, topic: TopicId, objects: usize, now: Uptime) {
        let folder = match objects == 0 && self.0.contains_key(&topic) {
            true => Folder::StayedEmpty,
            false => Folder::EmptiedAt(now),
        };
        self.0.insert(topic, folder);
    }
}
