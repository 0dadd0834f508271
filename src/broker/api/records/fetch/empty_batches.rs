//! Turns the empty batches that compaction leaves into gaps, which is what Kafka's clients know (ADR 0016).

use std::ops::Range;

use bytes::Bytes;

use klamm_model::Offset;
use klamm_record::BatchHeader;

/// The batches that have records, and their ranges in `batches`. If there are none up to `end`, the end of what the
/// consumer may read, the last empty batch stays, as in Kafka: the consumer's position has to reach that offset.
pub(super) fn without_empty_batches(batches: Bytes, end: Offset) -> (Bytes, Vec<Range<usize>>) {
    let mut kept: Vec<Range<usize>> = Vec::new();
    for (_, range) in BatchHeader::each_in(&batches).filter(|(header, _)| header.record_count > 0) {
        match kept.last_mut() {
            Some(last) if last.end == range.start => last.end = range.end,
            _ => kept.push(range),
        }
    }
    if kept.first() == Some(&(0..batches.len())) {
        return (batches, kept);
    }
    if kept.is_empty() {
        let last = BatchHeader::each_in(&batches).find(|(header, _)| header.next_offset() >= end);
        kept.extend(last.map(|(_, range)| range));
    }
    let parts = Vec::from_iter(kept.iter().map(|range| &batches[range.clone()]));
    (parts.concat().into(), kept)
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_model::LeaderEpoch;
    use klamm_record::{EmptyBatch, ProducerStamp};

    fn empty(base: i64, next: i64) -> Bytes {
        let empty = EmptyBatch {
            base_offset: Offset(base),
            last_offset: Offset(next - 1),
            leader_epoch: LeaderEpoch(0),
            stamp: ProducerStamp::NONE,
        };
        empty.encode()
    }

    #[test]
    fn an_empty_batch_is_served_only_at_the_end() {
        let both = Bytes::from([empty(0, 4), empty(4, 9)].concat());
        assert_eq!(
            without_empty_batches(both.clone(), Offset(9)).0,
            empty(4, 9)
        );
        assert_eq!(without_empty_batches(both, Offset(10)).0, Bytes::new());
    }
}
