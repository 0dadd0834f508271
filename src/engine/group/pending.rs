//! Offsets in open transactions. Their records are committed, but they count only from their producer's commit marker.
//!
//! Of two records for a partition the later one wins, in whatever order the markers come. Compaction keeps that one
//! too, so a coordinator that loads the compacted topic has the same offsets. Records are replayed in the order of the
//! log, so an offset that takes effect supersedes all that were pending before it.
//!
//! Markers change only offsets, so they are applied in any state of the group.

use std::collections::BTreeMap;

use super::GroupId;
use super::committed::Place;
use super::shard::GroupShard;
use super::stored::CommittedOffset;
use klamm_model::Outcome;

/// The pending offsets of one group.
#[derive(Debug, Default, PartialEq)]
pub(super) struct PendingOffsets {
    /// In the order of their records, at most one for each producer, and never empty.
    by_place: BTreeMap<Place, Vec<Pending>>,
    count: usize,
}

#[derive(Debug, PartialEq)]
struct Pending {
    producer_id: i64,
    /// `None`: a later record has taken effect. As in Kafka, the partition is still unstable until the marker.
    offset: Option<CommittedOffset>,
}

impl PendingOffsets {
    pub fn len(&self) -> usize {
        self.count
    }

    pub fn places(&self) -> impl Iterator<Item = &Place> {
        self.by_place.keys()
    }

    pub fn contains(&self, place: &Place) -> bool {
        self.by_place.contains_key(place)
    }

    /// The producers with an offset for the partition.
    pub fn producers(&self, place: &Place) -> impl Iterator<Item = i64> + use<'_> {
        let pending = self.by_place.get(place).into_iter().flatten();
        pending.map(|pending| pending.producer_id)
    }

    /// The offsets that may still take effect for the partition.
    pub fn offsets(&self, place: &Place) -> impl Iterator<Item = &CommittedOffset> + use<'_> {
        let pending = self.by_place.get(place).into_iter().flatten();
        pending.filter_map(|pending| pending.offset.as_ref())
    }

    pub fn insert(&mut self, producer_id: i64, place: Place, offset: CommittedOffset) {
        let pending = self.by_place.entry(place).or_default();
        let before = pending.len();
        pending.retain(|pending| pending.producer_id != producer_id);
        pending.push(Pending {
            producer_id,
            offset: Some(offset),
        });
        self.count += pending.len() - before;
    }

    /// A plain commit for the partition has taken effect.
    pub fn supersede(&mut self, place: &Place) {
        let pending = self.by_place.get_mut(place).into_iter().flatten();
        pending.for_each(|pending| pending.offset = None);
    }

    pub fn remove(&mut self, place: &Place) {
        self.count -= self.by_place.remove(place).map_or(0, |gone| gone.len());
    }

    /// Removes the producer's offset, and returns it if it takes effect.
    pub fn end(
        &mut self,
        producer_id: i64,
        place: &Place,
        outcome: Outcome,
    ) -> Option<CommittedOffset> {
        let pending = self.by_place.get_mut(place)?;
        let at = (pending.iter()).position(|pending| pending.producer_id == producer_id)?;
        let offset = pending.remove(at).offset;
        self.count -= 1;
        if outcome == Outcome::Commit {
            let earlier = pending[..at].iter_mut();
            earlier.for_each(|earlier| earlier.offset = None);
        }
        if pending.is_empty() {
            self.by_place.remove(place);
        }
        offset.filter(|_| outcome == Outcome::Commit)
    }
}

impl<T> GroupShard<T> {
    /// Applies the record of a plain commit, or a tombstone, which also deletes what is pending for the partition.
    pub(super) fn replay_offset(
        &mut self,
        group: &GroupId,
        place: Place,
        offset: Option<CommittedOffset>,
    ) {
        if let (None, Some(known)) = (&offset, self.groups.get(group)) {
            let key = (group.clone(), place.clone());
            for producer_id in known.offsets.pending().producers(&place) {
                if let Some(places) = self.transactions.get_mut(&producer_id) {
                    places.remove(&key);
                }
            }
        }
        self.change_offsets(group, |offsets| offsets.replay(place, offset));
    }

    pub(super) fn replay_pending_offset(
        &mut self,
        producer_id: i64,
        group: &GroupId,
        place: Place,
        offset: CommittedOffset,
    ) {
        let places = self.transactions.entry(producer_id).or_default();
        places.insert((group.clone(), place.clone()));
        self.change_offsets(group, |offsets| {
            offsets.replay_pending(producer_id, place, offset);
        });
    }

    pub(super) fn end_transaction(&mut self, producer_id: i64, outcome: Outcome) {
        for (group, place) in self.transactions.remove(&producer_id).unwrap_or_default() {
            self.change_offsets(&group, |offsets| {
                offsets.replay_marker(producer_id, place, outcome);
            });
        }
    }
}
