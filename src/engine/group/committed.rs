//! The offsets of a group: those committed, those pending in transactions, and those being written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::pending::PendingOffsets;
use super::settings::{OFFSETS_MAX, OFFSETS_OF_A_GROUP_MAX};
use super::stored::CommittedOffset;
use super::{FetchedOffset, Stability};
use crate::metadata::MetadataImage;
use klamm_model::{
    Collect, ErrorCode, KEEP_OFFSET, LeaderEpoch, Offset, Outcome, Timestamp, TopicId,
};

/// The partition of an offset: the topic's name and the partition's number.
pub(super) type Place = (Arc<str>, i32);

/// The committed and pending offsets of one group, and the partitions with commits in flight.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Offsets {
    committed: BTreeMap<Place, CommittedOffset>,
    pending: PendingOffsets,
    in_flight: BTreeMap<Place, InFlight>,
    /// Kept apart, since later writes may overtake these.
    in_flight_transactional: BTreeMap<Place, InFlight>,
}

/// When the offsets of a commit take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitKind {
    /// With their records.
    Plain,
    /// With the commit marker of this producer.
    Transactional {
        /// The producer whose transaction has the offsets.
        producer_id: i64,
    },
}

/// Commits for one partition that are being written.
#[derive(Debug, PartialEq)]
struct InFlight {
    count: usize,
    /// The topic id of the last commit, which is the one that will take effect.
    topic_id: TopicId,
}

impl Offsets {
    pub fn is_empty(&self) -> bool {
        self.len() == 0 && self.in_flight_len() == 0
    }

    /// The number of committed and pending offsets.
    pub fn len(&self) -> usize {
        self.committed.len() + self.pending.len()
    }

    fn in_flight_len(&self) -> usize {
        self.in_flight.len() + self.in_flight_transactional.len()
    }

    pub fn pending(&self) -> &PendingOffsets {
        &self.pending
    }

    pub fn replay(&mut self, place: Place, offset: Option<CommittedOffset>) {
        match offset {
            Some(offset) => {
                self.pending.supersede(&place);
                self.committed.insert(place, offset);
            }
            None => {
                self.pending.remove(&place);
                self.committed.remove(&place);
            }
        }
    }

    pub fn replay_pending(&mut self, producer_id: i64, place: Place, offset: CommittedOffset) {
        self.pending.insert(producer_id, place, offset);
    }

    pub fn replay_marker(&mut self, producer_id: i64, place: Place, outcome: Outcome) {
        if let Some(offset) = self.pending.end(producer_id, &place, outcome) {
            self.committed.insert(place, offset);
        }
    }

    fn in_flight_of(&mut self, kind: CommitKind) -> &mut BTreeMap<Place, InFlight> {
        match kind {
            CommitKind::Plain => &mut self.in_flight,
            CommitKind::Transactional { .. } => &mut self.in_flight_transactional,
        }
    }

    pub fn begin(&mut self, kind: CommitKind, place: &Place, topic_id: TopicId) {
        let new = InFlight { count: 0, topic_id };
        let in_flight = self.in_flight_of(kind).entry(place.clone()).or_insert(new);
        in_flight.count += 1;
        in_flight.topic_id = topic_id;
    }

    pub fn end(&mut self, kind: CommitKind, place: &Place) {
        let all = self.in_flight_of(kind);
        if let Some(in_flight) = all.get_mut(place) {
            in_flight.count -= 1;
            if in_flight.count == 0 {
                all.remove(place);
            }
        }
    }

    /// There is always room for an offset that replaces another.
    pub fn has_room_for(&self, kind: CommitKind, place: &Place, in_all_groups: usize) -> bool {
        let replaces = match kind {
            CommitKind::Plain => self.committed.contains_key(place),
            CommitKind::Transactional { producer_id } => {
                self.pending.producers(place).any(|id| id == producer_id)
            }
        };
        replaces
            || (self.len() + self.in_flight_len() < OFFSETS_OF_A_GROUP_MAX
                && in_all_groups < OFFSETS_MAX)
    }

    /// A mirror's copy may replace only another copy, and no commit that is yet to take effect.
    pub fn accepts_copy(&self, place: &Place, topic: TopicId) -> bool {
        let current = (self.committed.get(place)).filter(|it| it.may_be_of(Some(topic)));
        current.is_none_or(|it| it.leader_epoch == LeaderEpoch::MIRRORED)
            && !self.in_flight.contains_key(place)
            && !self.is_unstable(place)
    }

    /// Whether a transaction's offset for the partition is being written. A tombstone might overtake it.
    pub fn is_in_flight_transactional(&self, place: &Place) -> bool {
        self.in_flight_transactional.contains_key(place)
    }

    /// The same for any partition.
    pub fn has_in_flight_transactional(&self) -> bool {
        !self.in_flight_transactional.is_empty()
    }

    fn is_unstable(&self, place: &Place) -> bool {
        self.pending.contains(place) || self.is_in_flight_transactional(place)
    }

    /// The expired offsets: those past their own expiry time, and those without one that haven't been committed for
    /// `retention_ms`, counted from `since` at the earliest.
    pub fn expired(&self, now: Timestamp, since: Timestamp, retention_ms: i64) -> Vec<Place> {
        let is_old = |(place, offset): &(&Place, &CommittedOffset)| {
            let is_over = match offset.expire_timestamp {
                Some(end) => now >= end,
                None if *offset.metadata == *KEEP_OFFSET => false,
                None => now - offset.commit_timestamp.max(since) >= retention_ms,
            };
            is_over && !self.in_flight.contains_key(*place) && !self.is_unstable(place)
        };
        let old = self.committed.iter().filter(is_old);
        old.map(|(place, _)| place.clone()).collect()
    }

    /// Whether the group has no other offsets than these.
    pub fn are_all(&self, places: &[Place]) -> bool {
        places.len() == self.len() && self.in_flight_len() == 0
    }

    /// All partitions with a committed or pending offset, or a commit in flight. A record written now comes after the
    /// plain commits.
    pub fn places(&self) -> BTreeSet<Place> {
        let plain = self.committed.keys().chain(self.in_flight.keys());
        plain.chain(self.unstable_places()).cloned().collect_set()
    }

    fn unstable_places(&self) -> impl Iterator<Item = &Place> {
        let in_flight = self.in_flight_transactional.keys();
        self.pending.places().chain(in_flight)
    }

    /// The topic ids of the offsets that may be in effect once all writes in flight are committed and all transactions
    /// have ended.
    pub fn topic_ids(&self, place: &Place) -> impl Iterator<Item = TopicId> + use<'_> {
        let plain = self.in_flight.get(place);
        let stored = self.committed.get(place).into_iter();
        let stored = stored.chain(self.pending.offsets(place));
        let stored = stored.filter(move |_| plain.is_none());
        let transactional = self.in_flight_transactional.get(place);
        let in_flight = plain.into_iter().chain(transactional);
        (stored.map(|it| it.topic_id)).chain(in_flight.map(|it| it.topic_id))
    }

    /// The OffsetFetch answer for one partition. `topic` is the id of the topic that has the name now.
    pub fn fetch(
        &self,
        place: &Place,
        topic: Option<TopicId>,
        stability: Stability,
    ) -> FetchedOffset {
        if stability == Stability::Required && self.is_unstable(place) {
            return no_offset(place.1, ErrorCode::UnstableOffsetCommit);
        }
        let committed = self.committed.get(place);
        match committed.filter(|committed| committed.may_be_of(topic)) {
            Some(committed) => fetched_offset(place.1, committed),
            None => no_offset(place.1, ErrorCode::None),
        }
    }

    /// All offsets, except those of a deleted topic whose name is in use again. If stability is required, the answer
    /// also has the unstable partitions without a committed offset.
    pub fn all(
        &self,
        image: &MetadataImage,
        stability: Stability,
    ) -> Vec<(Arc<str>, Vec<FetchedOffset>)> {
        let committed = self.committed.iter();
        let mut places = committed.map(|(at, it)| (at, Some(it))).collect_map();
        if stability == Stability::Required {
            places.extend(self.unstable_places().map(|place| (place, None)));
        }
        let mut all: Vec<(Arc<str>, Vec<FetchedOffset>)> = Vec::new();
        let mut id = None;
        for ((topic, partition), committed) in places {
            if all.last().is_none_or(|(last, _)| last != topic) {
                id = image.topic_by_name(topic).map(|topic| topic.id);
                all.push((topic.clone(), Vec::new()));
            }
            let fetched = match committed {
                None => no_offset(*partition, ErrorCode::UnstableOffsetCommit),
                Some(committed) if committed.may_be_of(id) => fetched_offset(*partition, committed),
                Some(_) => continue,
            };
            if let Some((_, offsets)) = all.last_mut() {
                offsets.push(fetched);
            }
        }
        all.retain(|(_, offsets)| !offsets.is_empty());
        all
    }

    /// The topic of each committed or pending offset. A topic may occur more than once.
    pub fn topics(&self) -> impl Iterator<Item = (&Arc<str>, TopicId)> {
        let pending = self.pending.places();
        let pending = pending.flat_map(|at| self.pending.offsets(at).map(move |it| (at, it)));
        let all = self.committed.iter().chain(pending);
        all.map(|((topic, _), offset)| (topic, offset.topic_id))
    }
}

fn fetched_offset(partition: i32, committed: &CommittedOffset) -> FetchedOffset {
    FetchedOffset {
        partition,
        offset: committed.offset,
        leader_epoch: committed.leader_epoch,
        metadata: committed.metadata.clone(),
        error: ErrorCode::None,
    }
}

fn no_offset(partition: i32, error: ErrorCode) -> FetchedOffset {
    FetchedOffset {
        partition,
        offset: Offset::NONE,
        leader_epoch: LeaderEpoch::NONE,
        metadata: "".into(),
        error,
    }
}
