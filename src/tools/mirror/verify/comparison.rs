//! Compares the records of two logs, stretch by stretch.
//!
//! Each side compacts at its own time, so in a compacted topic a record may be on one side only. That is a difference
//! only if it is the last value of its key, or a tombstone whose key the other side still has. Finding these keys takes a
//! second pass, since the first would have to remember all of them.

use std::collections::HashMap;
use std::ops::Range;

use klamm_model::{Offset, plural};
use klamm_record::{Batch, BatchHeader, BatchRecords, RecordError, RecordView};

use crate::chunk::RECORDS_BYTES_MAX;
use crate::log::Cleanup;
use crate::{Error, Side};

/// What is known after the stretches so far.
pub struct Comparison {
    cleanup: Cleanup,
    /// For each side, the keys whose last value so far is only there, with its offset.
    unmatched: [HashMap<Box<[u8]>, Offset>; 2],
    /// For each side, the keys whose tombstones it lacks.
    deletions: [HashMap<Box<[u8]>, Deletion>; 2],
    /// Whether the target lacks the source's last record so far.
    pub lacks_last_record: bool,
}

/// A tombstone that one side lacks. Compaction removes it only after the values that it deletes.
struct Deletion {
    offset: Offset,
    /// Whether that side ends with a value from before the tombstone.
    is_missed: bool,
}

impl Comparison {
    pub fn new(cleanup: Cleanup) -> Comparison {
        Comparison {
            cleanup,
            unmatched: Default::default(),
            deletions: Default::default(),
            lacks_last_record: false,
        }
    }

    /// Compares the next stretch. The batches are all that have offsets in it, and may have others too.
    pub fn add(
        &mut self,
        offsets: Range<Offset>,
        source: &[Batch],
        target: &[Batch],
    ) -> Result<(), Error> {
        if self.is_settled() && source.iter().map(identity).eq(target.iter().map(identity)) {
            self.lacks_last_record &= source.is_empty();
            return Ok(());
        }
        let (source, target) = (decompress(source)?, decompress(target)?);
        let mut source = records(&source, &offsets)?.into_iter().peekable();
        let mut target = records(&target, &offsets)?.into_iter().peekable();
        loop {
            let next = [source.peek(), target.peek()].into_iter().flatten();
            let Some(offset) = next.map(|record| record.offset).min() else {
                return Ok(());
            };
            let is_there = |record: &RecordView<'_>| record.offset == offset;
            let pair = (source.next_if(is_there), target.next_if(is_there));
            if pair.0.is_some() {
                self.lacks_last_record = pair.1.is_none();
            }
            match pair {
                (Some(ours), Some(theirs)) if is_same(&ours, &theirs) => self.supersede(&ours),
                (Some(record), None) => self.add_one_sided(Side::Source, &record)?,
                (None, Some(record)) => self.add_one_sided(Side::Target, &record)?,
                _ => {
                    return Err(Error::Diverged(format!(
                        "source and target have different records at offset {offset}"
                    )));
                }
            }
        }
    }

    fn add_one_sided(&mut self, side: Side, record: &RecordView<'_>) -> Result<(), Error> {
        let (offset, unmatched) = (record.offset, &mut self.unmatched[side as usize]);
        match (self.cleanup, record.key, record.value) {
            (Cleanup::Delete, ..) => {
                return Err(Error::Diverged(format!(
                    "only the {side} has a record at offset {offset}"
                )));
            }
            (_, Some(key), Some(_)) => _ = unmatched.insert(key.into(), offset),
            (_, Some(key), None) => {
                unmatched.remove(key);
                let deletion = Deletion {
                    offset,
                    is_missed: false,
                };
                self.deletions[1 - side as usize].insert(key.into(), deletion);
            }
            // Compaction removes all records without a key.
            (_, None, _) => {}
        }
        Ok(())
    }

    fn supersede(&mut self, record: &RecordView<'_>) {
        if let Some(key) = record.key {
            self.unmatched.iter_mut().for_each(|it| _ = it.remove(key));
        }
    }

    /// Takes batches of the source from beyond the compared stretches. They may explain why it has removed a record.
    pub fn add_later(&mut self, source: &[Batch]) -> Result<(), Error> {
        let batches = decompress(source)?;
        let later = records(&batches, &(Offset::ZERO..Offset(i64::MAX)))?;
        later.iter().for_each(|record| self.supersede(record));
        Ok(())
    }

    /// Whether this side's log must be read again, for [`Comparison::add_again`].
    pub fn lacks_tombstones(&self, side: Side) -> bool {
        !self.deletions[side as usize].is_empty()
    }

    /// Takes the next batches of the second pass over a side.
    pub fn add_again(&mut self, side: Side, batches: &[Batch]) -> Result<(), Error> {
        let (batches, deletions) = (decompress(batches)?, &mut self.deletions[side as usize]);
        for record in records(&batches, &(Offset::ZERO..Offset(i64::MAX)))? {
            if let Some(deletion) = record.key.and_then(|key| deletions.get_mut(key)) {
                deletion.is_missed = record.value.is_some() && record.offset < deletion.offset;
            }
        }
        Ok(())
    }

    /// Ends the second pass. Fails if a side has a key that the other has deleted.
    pub fn check_deletions(&mut self) -> Result<(), Error> {
        for side in [Side::Source, Side::Target] {
            let missed = self.deletions[side as usize]
                .values()
                .filter(|it| it.is_missed);
            if let Some(offset) = missed.map(|it| it.offset).min() {
                return Err(Error::Diverged(format!(
                    "the {side} lacks the tombstone at offset {offset}, and still has its key"
                )));
            }
        }
        self.deletions = Default::default();
        Ok(())
    }

    /// Whether no record is on one side only, without a later one for its key.
    pub fn is_settled(&self) -> bool {
        self.unmatched.iter().all(HashMap::is_empty)
    }

    /// Fails unless both sides have the same last values, apart from those before the source's start.
    pub fn check_last_values(&self, start: Offset) -> Result<(), Error> {
        for side in [Side::Source, Side::Target] {
            let offsets = self.unmatched[side as usize].values();
            let offsets = offsets.filter(|offset| **offset >= start);
            let (count, Some(first)) = (offsets.clone().count(), offsets.min()) else {
                continue;
            };
            let keys = plural(count, "key");
            return Err(Error::Diverged(match side {
                Side::Source => format!(
                    "the target lacks the last value of {keys}, the first at offset {first}"
                ),
                Side::Target => format!(
                    "the target still has {keys} that the source has deleted, the first at offset {first}: \
                     the source removed the tombstones before they were copied"
                ),
            }));
        }
        Ok(())
    }
}

/// What equal batches have in common: everything but the leader epoch.
fn identity(batch: &Batch) -> (Offset, &[u8]) {
    (
        batch.header().base_offset,
        &batch.bytes()[BatchHeader::CRC_AT..],
    )
}

fn is_same(a: &RecordView<'_>, b: &RecordView<'_>) -> bool {
    (a.timestamp, a.key, a.value) == (b.timestamp, b.key, b.value)
        && a.headers.raw().eq(b.headers.raw())
}

fn decompress(batches: &[Batch]) -> Result<Vec<BatchRecords>, Error> {
    let decompressed = batches.iter().map(|batch| {
        let records = batch.records(RECORDS_BYTES_MAX);
        records.map_err(|error| unreadable(batch.header(), error))
    });
    decompressed.collect()
}

fn records<'a>(
    batches: &'a [BatchRecords],
    offsets: &Range<Offset>,
) -> Result<Vec<RecordView<'a>>, Error> {
    let mut all = Vec::new();
    for batch in batches {
        for record in batch {
            let record = record.map_err(|error| unreadable(batch.header(), error))?;
            all.extend(offsets.contains(&record.offset).then_some(record));
        }
    }
    Ok(all)
}

fn unreadable(batch: &BatchHeader, error: RecordError) -> Error {
    let offset = batch.base_offset;
    Error::Failed(format!("can't read the batch at offset {offset}: {error}"))
}

#[cfg(test)]
mod tests {
    use klamm_model::Timestamp;
    use klamm_record::{BatchBuilder, Codec, ProducerStamp};

    use super::*;
    use crate::chunk::tests::at;

    /// A batch for each word, which is `offset:key=value`, or `offset:key` for a tombstone.
    fn log(text: &str) -> Vec<Batch> {
        let batches = text.split_whitespace().map(|word| {
            let (offset, record) = word.split_once(':').unwrap();
            let mut parts = record.split('=').map(str::as_bytes);
            let mut builder = BatchBuilder::default();
            builder.append(Timestamp(1), parts.next(), parts.next(), &[]);
            let batch = builder.build(Codec::Gzip, ProducerStamp::NONE).unwrap();
            Batch::parse(at(offset.parse().unwrap(), &batch).into()).unwrap()
        });
        batches.collect()
    }

    fn difference(cleanup: Cleanup, source: &str, target: &str, later: &str) -> String {
        let mut comparison = Comparison::new(cleanup);
        let compared = (comparison.add(Offset(0)..Offset(9), &log(source), &log(target)))
            .and_then(|()| comparison.add_later(&log(later)))
            .and_then(|()| comparison.check_last_values(Offset(0)))
            .and_then(|()| comparison.add_again(Side::Source, &log(source)))
            .and_then(|()| comparison.add_again(Side::Target, &log(target)))
            .and_then(|()| comparison.check_deletions());
        compared.map_or_else(|error| error.to_string(), |()| "none".into())
    }

    #[test]
    fn without_compaction_every_record_counts() {
        for (source, target, expected) in [
            ("0:a=1 2:a=2 9:b=1", "0:a=1 2:a=2", "none"),
            (
                "0:a=1 2:a=2",
                "2:a=2",
                "only the source has a record at offset 0",
            ),
            (
                "0:a=1",
                "0:a=1 2:a=2",
                "only the target has a record at offset 2",
            ),
            (
                "0:a=1 2:a=2",
                "0:a=1 2:a=3",
                "different records at offset 2",
            ),
            ("0:a=1", "1:a=1", "only the source"),
        ] {
            let found = difference(Cleanup::Delete, source, target, "");
            assert!(found.contains(expected), "{source} / {target}: {found}");
        }
    }

    #[test]
    fn with_compaction_only_the_last_value_of_each_key_counts() {
        for (source, target, later, expected) in [
            ("2:a=2", "0:a=1 2:a=2", "", "none"),
            ("0:a=1 2:a=2", "2:a=2", "", "none"),
            ("", "0:a=1 2:a", "", "none"),
            ("0:a=1 2:a", "", "", "none"),
            ("", "0:a=1", "12:a=2", "none"),
            ("3:b=1", "0:a=1 3:b=1", "12:b=2", "still has 1 key"),
            ("0:a=1 2:a", "0:a=1", "", "the target lacks the tombstone"),
            ("0:a=1", "0:a=1 2:a", "", "the source lacks the tombstone"),
            ("0:a=1 2:a 3:a=2", "0:a=1 3:a=2", "", "none"),
            ("2:a", "0:a=1", "", "still has 1 key"),
            ("0:a=1 2:a=2", "0:a=1", "", "lacks the last value of 1 key"),
            (
                "0:a=1 2:a=3",
                "0:a=2 2:a=3",
                "",
                "different records at offset 0",
            ),
        ] {
            let found = difference(Cleanup::Compact, source, target, later);
            assert!(found.contains(expected), "{source} / {target}: {found}");
        }
    }
}
