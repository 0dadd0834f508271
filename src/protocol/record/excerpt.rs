//! Cuts a few records out of a batch, for a queue's member that hasn't acquired the others.

use std::ops::Range;

use bytes::Bytes;

use super::filter::encode;
use super::{BatchRecords, RecordError, RecordIter, TimestampType};
use klamm_model::{Offset, Timestamp};

/// Where the last excerpt has ended. With it, all excerpts of a batch together read it once, if they come in order.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bookmark {
    /// The base offset and the checksum.
    batch: (Offset, u32),
    /// The passed records lie below this offset.
    end: Offset,
    passed_records: i32,
    passed_bytes: usize,
}

impl BatchRecords {
    /// A batch with the same range of offsets, but only the records in these ranges, which are in order.
    pub fn excerpt(
        &self,
        wanted: &[Range<Offset>],
        bookmark: &mut Bookmark,
    ) -> Result<Bytes, RecordError> {
        let mut header = *self.header();
        let batch = (header.base_offset, header.crc);
        let is_passed = wanted
            .first()
            .is_some_and(|first| first.start < bookmark.end);
        if bookmark.batch != batch || is_passed {
            *bookmark = Bookmark {
                batch,
                ..Bookmark::default()
            };
        }
        let (mut payload, mut count, mut max_timestamp) = (Vec::new(), 0, Timestamp::NONE);
        for offsets in wanted {
            let mut records = self.iter_from(bookmark);
            while let Some(record) = records.next().transpose()? {
                if record.offset >= offsets.end {
                    break;
                }
                let bytes = bookmark.passed_bytes..self.size() - records.rest.len();
                if record.offset >= offsets.start {
                    payload.extend_from_slice(&self.records[bytes.clone()]);
                    (count, max_timestamp) = (count + 1, max_timestamp.max(record.timestamp));
                }
                (bookmark.end, bookmark.passed_bytes) = (record.offset + 1, bytes.end);
                bookmark.passed_records += 1;
            }
        }
        if header.attributes.timestamp_type() == TimestampType::CreateTime {
            header.max_timestamp = max_timestamp;
        }
        header.record_count = count;
        encode(header, &payload)
    }

    fn iter_from(&self, bookmark: &Bookmark) -> RecordIter<'_> {
        let mut records = self.iter();
        records.rest = records
            .rest
            .get(bookmark.passed_bytes..)
            .unwrap_or_default();
        records.left -= bookmark.passed_records;
        records
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Batch, BatchBuilder, Codec, Filtered, ProducerStamp, Retention, filter};

    #[test]
    fn excerpts_in_any_order_equal_what_a_filter_keeps() {
        let batches = [1, 300].map(|size| {
            let mut builder = BatchBuilder::default();
            for number in 0..12 {
                let value = vec![number; size + usize::from(number)];
                builder.append(
                    Timestamp(i64::from(number * 7 % 5)),
                    None,
                    Some(&value),
                    &[],
                );
            }
            Batch::parse(builder.build(Codec::None, ProducerStamp::NONE).unwrap()).unwrap()
        });
        let mut bookmark = Bookmark::default();
        for turn in 0..200 {
            let (batch, first) = (&batches[turn / 7 % 2], Offset((turn * 5 % 12) as i64));
            let wanted = [first..first + 1, first + 2..first + 4];
            let records = batch.records(0).unwrap();
            let filtered = filter(batch, &records, Timestamp::NONE, |record| {
                match wanted
                    .iter()
                    .any(|offsets| offsets.contains(&record.offset))
                {
                    true => Retention::Keep,
                    false => Retention::Remove,
                }
            });
            let Ok(Filtered::Some(expected)) = filtered else {
                panic!("{filtered:?}")
            };
            assert_eq!(records.excerpt(&wanted, &mut bookmark).unwrap(), expected);
        }
    }
}
