//! Turns what a Fetch returns for a partition into copies of its committed batches.

use bytes::Bytes;
use klamm_client::raw::AbortedTransactions;
use klamm_model::Offset;
use klamm_protocol::fetch::PartitionData;
use klamm_record::{Batch, BatchHeader, RecordError};

use crate::Error;

/// The limit for the decompressed records of a batch, where they have to be read.
pub const RECORDS_BYTES_MAX: usize = 1 << 30;
/// The widest gap, about 17 trillion offsets. The target needs a segment for each 2³¹ of them.
const GAP_OFFSETS_MAX: i64 = 1 << 44;

/// A stretch of a log, as a consumer with `read_committed` sees it.
#[derive(Debug)]
pub struct Chunk {
    /// Copies of the batches, in order. Each has records, and begins at or after the offset that was asked for.
    pub batches: Vec<Batch>,
    /// Where the next chunk begins.
    pub next: Offset,
    /// Whether compaction has removed records from this stretch.
    pub is_compacted: bool,
    /// The log's first offset; -1 if the broker doesn't say.
    pub log_start: Offset,
    /// The log's last stable offset.
    pub stable_end: Offset,
}

impl Chunk {
    /// `from` is the offset that was asked for.
    pub fn of(data: &PartitionData, from: Offset) -> Result<Chunk, Error> {
        let mut chunk = Chunk {
            batches: Vec::new(),
            next: from,
            is_compacted: false,
            log_start: data.log_start_offset,
            stable_end: data.last_stable_offset,
        };
        let mut aborted = AbortedTransactions::of(data);
        for entry in entries(&data.records.0) {
            chunk.add(entry, &mut aborted).map_err(|error| {
                Error::Failed(format!("can't read offset {}: {error}", chunk.next))
            })?;
        }
        Ok(chunk)
    }

    fn add(&mut self, entry: Bytes, aborted: &mut AbortedTransactions) -> Result<(), RecordError> {
        let batch = Batch::parse_any_format(entry, RECORDS_BYTES_MAX)?;
        let header = batch.header();
        let is_visible = !aborted.skips(header) && header.record_count > 0;
        if header.next_offset() <= self.next {
            return Ok(());
        }
        self.is_compacted |=
            header.base_offset > self.next || header.record_count <= header.last_offset_delta;
        if is_visible && header.base_offset < self.next {
            (self.batches).extend(batch.copy_from(self.next, RECORDS_BYTES_MAX)?);
        } else if is_visible {
            self.batches.push(batch.copy());
        }
        self.next = header.next_offset();
        Ok(())
    }

    /// The batches that take a log from `end` to the end of this chunk, with empty ones for the offsets between.
    pub fn without_gaps(self, mut end: Offset) -> Result<Vec<Batch>, Error> {
        if self.next - end > GAP_OFFSETS_MAX {
            return Err(Error::Failed(format!(
                "the source continues at offset {}, but a gap can have at most {GAP_OFFSETS_MAX} offsets",
                self.next
            )));
        }
        let mut all = Vec::with_capacity(self.batches.len());
        for batch in self.batches {
            all.extend(Batch::gap(end, batch.header().base_offset));
            end = batch.header().next_offset();
            all.push(batch);
        }
        all.extend(Batch::gap(end, self.next));
        Ok(all)
    }
}

/// The whole batches, of any format. Kafka cuts the last one off at the size that was asked for.
pub fn entries(records: &Bytes) -> impl Iterator<Item = Bytes> + use<> {
    let mut rest = records.clone();
    std::iter::from_fn(move || {
        let length = rest.get(..BatchHeader::LENGTH_END)?.last_chunk()?;
        // A negative length makes an entry that is too short, which is an error.
        let length = usize::try_from(i32::from_be_bytes(*length)).unwrap_or(0);
        let size = BatchHeader::LENGTH_END + length;
        (size <= rest.len()).then(|| rest.split_to(size))
    })
}

#[cfg(test)]
pub mod tests {
    use klamm_model::{Marker, Outcome, ProducerIdentity, Timestamp};
    use klamm_protocol::Records;
    use klamm_protocol::fetch::AbortedTransaction;
    use klamm_record::{BatchBuilder, Codec, ProducerStamp};

    use super::*;

    /// The bytes of a batch at another offset.
    pub fn at(offset: i64, batch: &[u8]) -> Vec<u8> {
        [&offset.to_be_bytes(), &batch[8..]].concat()
    }

    fn of_transaction(offset: i64, producer_id: i64, records: usize) -> Vec<u8> {
        let mut builder = BatchBuilder::default();
        for _ in 0..records {
            builder.append(Timestamp(1), None, Some(b"value"), &[]);
        }
        let stamp = ProducerStamp {
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
        };
        at(
            offset,
            &builder.build_transactional(Codec::Lz4, stamp).unwrap(),
        )
    }

    fn marker(offset: i64, id: i64, outcome: Outcome) -> Vec<u8> {
        let marker = Marker {
            producer: ProducerIdentity { id, epoch: 0 },
            outcome,
            coordinator_epoch: 0,
        };
        at(offset, Batch::of_marker(&marker, Timestamp(1)).bytes())
    }

    fn fetched(batches: &[Vec<u8>]) -> PartitionData {
        PartitionData {
            records: Records(batches.concat().into()),
            aborted_transactions: Some(vec![AbortedTransaction {
                producer_id: 1,
                first_offset: Offset(3),
            }]),
            ..Default::default()
        }
    }

    /// The offsets and the record count of each batch for a target that ends at `end`.
    fn copied(data: &PartitionData, from: i64, end: i64) -> Vec<(i64, i64, i32)> {
        let chunk = Chunk::of(data, Offset(from)).unwrap();
        let batches = chunk.without_gaps(Offset(end)).unwrap();
        let headers = batches.iter().map(Batch::header);
        headers
            .map(|it| (it.base_offset.0, it.next_offset().0, it.record_count))
            .collect()
    }

    #[test]
    fn aborted_batches_and_markers_become_gaps() {
        let data = fetched(&[
            of_transaction(10, 1, 2),
            of_transaction(12, 2, 3),
            marker(15, 1, Outcome::Abort),
            of_transaction(16, 1, 1),
            marker(17, 1, Outcome::Commit),
            marker(18, 2, Outcome::Commit),
        ]);
        let expected = [
            (10, 12, 0),
            (12, 15, 3),
            (15, 16, 0),
            (16, 17, 1),
            (17, 19, 0),
        ];
        assert_eq!(copied(&data, 10, 10), expected);
        assert!(!Chunk::of(&data, Offset(10)).unwrap().is_compacted);
        assert!(Chunk::of(&data, Offset(9)).unwrap().is_compacted);
    }

    #[test]
    fn records_before_the_start_and_a_batch_that_is_cut_off_are_left_out() {
        let cut_off = of_transaction(15, 2, 3)[..70].to_vec();
        let data = fetched(&[of_transaction(10, 2, 5), cut_off]);
        assert_eq!(copied(&data, 13, 0), [(0, 13, 0), (13, 15, 2)]);
    }

    #[test]
    fn a_corrupt_batch_or_an_endless_gap_is_an_error() {
        let mut corrupt = of_transaction(10, 2, 1);
        corrupt[65] ^= 1;
        let error = Chunk::of(&fetched(&[corrupt]), Offset(10)).unwrap_err();
        assert!(
            error
                .to_string()
                .contains("offset 10: the batch is corrupt")
        );
        let far = Chunk::of(&fetched(&[of_transaction(1 << 60, 2, 1)]), Offset(0));
        assert!(far.unwrap().without_gaps(Offset(0)).is_err());
    }
}
