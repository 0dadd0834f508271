//! The ids of one context. Each context counts its own.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Version;
use crate::content::Guid;

#[derive(Debug, Default, PartialEq)]
pub(super) struct Context {
    /// It has a record of its own, as all but the default context should.
    pub is_recorded: bool,
    /// The highest that was ever given, as far as records tell.
    pub id_max: u32,
    /// Ids with the subjects and versions that have them.
    ids: BTreeSet<(u32, Arc<str>, u32)>,
    /// The ids of each content: more than one only after an import.
    guids: BTreeSet<(Guid, u32)>,
}

impl Context {
    pub fn add(&mut self, subject: &Arc<str>, version: &Version) {
        self.id_max = self.id_max.max(version.id);
        self.ids
            .insert((version.id, subject.clone(), version.number));
        self.guids.insert((version.content.guid, version.id));
    }

    /// `find` gives the versions that are left.
    pub fn remove<'a>(
        &mut self,
        subject: &Arc<str>,
        version: &Version,
        find: impl Fn(&str, u32) -> Option<&'a Version>,
    ) {
        self.ids
            .remove(&(version.id, subject.clone(), version.number));
        let guid = version.content.guid;
        let is_used = self
            .versions(version.id)
            .filter_map(|(subject, number)| find(subject, number))
            .any(|other| other.content.guid == guid);
        if !is_used {
            self.guids.remove(&(guid, version.id));
        }
    }

    /// The subjects and versions that have an id.
    pub fn versions(&self, id: u32) -> impl Iterator<Item = (&Arc<str>, u32)> {
        self.ids
            .range((id, Arc::from(""), 0)..)
            .take_while(move |(other, _, _)| *other == id)
            .map(|(_, subject, version)| (subject, *version))
    }

    /// The versions of one subject that have an id.
    pub fn versions_of(&self, subject: &Arc<str>, id: u32) -> impl Iterator<Item = u32> + use<'_> {
        let versions = (id, subject.clone(), 0)..=(id, subject.clone(), u32::MAX);
        self.ids.range(versions).map(|(_, _, version)| *version)
    }

    /// The ids of a content, the lowest first.
    pub fn ids(&self, guid: Guid) -> impl Iterator<Item = u32> + '_ {
        self.guids
            .range((guid, 0)..=(guid, u32::MAX))
            .map(|(_, id)| *id)
    }

    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }
}
