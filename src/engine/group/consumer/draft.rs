//! A draft of a decision. Each record is applied to a copy of the group's state at once, so that the next part of the
//! decision, or the next request, can build on it. The group itself only changes when the records are committed. If
//! they can't be written, the draft is discarded and nothing has to be undone.

use std::sync::Arc;

use super::super::{GroupId, GroupRecord};
use super::settings::Timing;
use super::settings::{RECORDS_OF_A_WRITE_MAX, WEIGHT_OF_A_WRITE_MAX};
use super::stored::ConsumerRecord;
use super::viewer::Viewers;
use super::{ConsumerSettings, ConsumerState};
use crate::group::GroupProtocol;
use crate::metadata::MetadataImage;
use klamm_model::Timestamp;

/// The inputs of a decision besides the group's state.
#[derive(Clone, Copy)]
pub(in super::super) struct Moment<'a> {
    pub now: Timestamp,
    pub settings: &'a ConsumerSettings,
    pub timing: Timing,
    pub image: &'a Arc<MetadataImage>,
    /// The metadata that the group was last checked against. `None`: this coordinator hasn't checked it yet.
    pub seen: Option<&'a Arc<MetadataImage>>,
    pub viewers: &'a Viewers,
    /// How many more bytes of metadata the members may send.
    pub room_bytes: usize,
}

impl Moment<'_> {
    /// Whether the cluster metadata may have changed since the last check.
    pub fn sees_other_metadata(&self) -> bool {
        let version = self.image.version();
        self.seen.is_none_or(|seen| seen.version() != version)
    }

    /// Whether topics may have been created, deleted, allowed or denied since the last check.
    pub fn sees_other_topics(&self) -> bool {
        self.seen.is_none_or(|seen| {
            !seen.has_same_topics(self.image) || !Arc::ptr_eq(seen.access(), self.image.access())
        })
    }
}

pub(in super::super) struct Draft {
    group: GroupId,
    pub protocol: GroupProtocol,
    state: ConsumerState,
    records: Vec<GroupRecord>,
    weight: usize,
}

/// The state of a draft before a step that may still be refused.
pub(in super::super) struct Savepoint {
    state: ConsumerState,
    records: usize,
    weight: usize,
}

impl Savepoint {
    pub fn state(&self) -> &ConsumerState {
        &self.state
    }
}

impl Draft {
    pub fn new(group: GroupId, protocol: GroupProtocol, state: ConsumerState) -> Draft {
        Draft {
            group,
            protocol,
            state,
            records: Vec::new(),
            weight: 0,
        }
    }

    pub fn group(&self) -> &GroupId {
        &self.group
    }

    /// The group's state once the draft is committed.
    pub fn state(&self) -> &ConsumerState {
        &self.state
    }

    pub fn record(&mut self, record: ConsumerRecord) {
        self.state.replay(&record);
        self.weight += record.weight();
        self.records
            .push(GroupRecord::of(self.protocol, self.group.clone(), record));
    }

    pub fn record_all(&mut self, records: impl IntoIterator<Item = ConsumerRecord>) {
        records.into_iter().for_each(|record| self.record(record));
    }

    /// Adds the records that convert a classic group into this group.
    pub fn begin_with(&mut self, prelude: &[GroupRecord]) {
        for record in prelude {
            if let GroupRecord::Consumer { record, .. } = record {
                self.state.replay(record);
                self.weight += record.weight();
            }
            self.records.push(record.clone());
        }
    }

    /// The approximate size of the records, in bytes.
    pub fn weight(&self) -> usize {
        self.weight
    }

    /// Whether further requests should go into another write.
    pub fn is_full(&self) -> bool {
        self.records.len() >= RECORDS_OF_A_WRITE_MAX || self.weight >= WEIGHT_OF_A_WRITE_MAX
    }

    /// Adds a record of the classic group of the same name.
    pub fn record_classic(&mut self, record: GroupRecord) {
        self.records.push(record);
    }

    pub fn save(&self) -> Savepoint {
        Savepoint {
            state: self.state.clone(),
            records: self.records.len(),
            weight: self.weight,
        }
    }

    /// Discards everything since the savepoint.
    pub fn take_back(&mut self, to: Savepoint) {
        self.state = to.state;
        self.records.truncate(to.records);
        self.weight = to.weight;
    }

    /// The records to write.
    pub fn records(&self) -> &[GroupRecord] {
        &self.records
    }

    pub fn into_records(self) -> Vec<GroupRecord> {
        self.records
    }
}
