//! The result of a poll: batches of records, which borrow the bytes of the response.

use std::sync::Arc;

use klamm_model::Offset;
use klamm_record::{BatchHeader, BatchRecords, RecordIter, RecordView};

/// Batches of records, in order of their offsets within each partition.
#[derive(Clone, Debug, Default)]
pub struct Batches {
    pub(super) batches: Vec<FetchedBatch>,
}

impl Batches {
    /// Whether the poll returned nothing.
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// The number of records in all batches.
    pub fn records_len(&self) -> usize {
        self.batches.iter().map(FetchedBatch::len).sum()
    }

    /// The batches in order.
    pub fn iter(&self) -> std::slice::Iter<'_, FetchedBatch> {
        self.batches.iter()
    }
}

impl<'a> IntoIterator for &'a Batches {
    type Item = &'a FetchedBatch;
    type IntoIter = std::slice::Iter<'a, FetchedBatch>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl IntoIterator for Batches {
    type Item = FetchedBatch;
    type IntoIter = std::vec::IntoIter<FetchedBatch>;

    fn into_iter(self) -> Self::IntoIter {
        self.batches.into_iter()
    }
}

/// The records of one batch, from the consumer's position on. Their checksum was verified, and every record can be
/// decoded.
///
/// An uncompressed batch keeps the whole fetch response in memory.
#[derive(Clone, Debug)]
pub struct FetchedBatch {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    pub(super) records: BatchRecords,
    /// The consumer's position. A batch is always fetched as a whole, so it may have earlier records.
    pub(super) from: Offset,
    pub(super) len: usize,
}

impl FetchedBatch {
    /// The topic's name.
    pub fn topic(&self) -> &Arc<str> {
        &self.topic
    }

    /// The partition's number.
    pub fn partition(&self) -> i32 {
        self.partition
    }

    /// The header of the whole batch, including records before the consumer's position.
    pub fn header(&self) -> &BatchHeader {
        self.records.header()
    }

    /// The number of records that [`FetchedBatch::records`] returns.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether it has no records from the consumer's position on.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The size of the uncompressed records in bytes.
    #[doc(hidden)]
    pub fn size(&self) -> usize {
        self.records.size()
    }

    /// The records. Neither copies nor allocates.
    pub fn records(&self) -> FetchedRecords<'_> {
        FetchedRecords {
            records: self.records.iter(),
            from: self.from,
        }
    }
}

/// An iterator over the records of a batch.
#[derive(Clone, Debug)]
pub struct FetchedRecords<'a> {
    records: RecordIter<'a>,
    from: Offset,
}

impl<'a> Iterator for FetchedRecords<'a> {
    type Item = RecordView<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<RecordView<'a>> {
        loop {
            // All records were decoded before, so there are no errors.
            let record = self.records.next()?.ok()?;
            if record.offset >= self.from {
                return Some(record);
            }
        }
    }
}
