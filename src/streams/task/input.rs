//! Turns a source's records into a task's [`Input`].

use klamm_client::partition_of_key;
use klamm_record::RecordView;

use super::plan::Outcome;
use super::time::Announcement;
use super::{Decode, Decoded, DecodedBatch, NO_TIME, SourceId, Task};
use crate::config::TIMESTAMP_MAX;
use crate::format::FormatError;
use crate::{Error, Result};

/// How many records a source may decode together.
const BATCH_RECORDS_MAX: usize = 1024;

/// A record of a source.
pub enum Input {
    Record(Decoded),
    Announcement(Announcement),
    Malformed(String),
    Skipped,
}

/// Where a source is in its batch.
#[derive(Default)]
pub(super) struct DecodedAhead {
    rest: Option<Box<dyn DecodedBatch>>,
    /// Whether the last outcome is yet to be processed.
    pub is_unprocessed: bool,
    /// How many of the next records it stands for too.
    covered: usize,
}

impl Input {
    pub(super) fn timestamp(&self) -> i64 {
        match self {
            Input::Record(record) => record.timestamp,
            Input::Announcement(_) | Input::Malformed(_) | Input::Skipped => NO_TIME,
        }
    }
}

impl Task {
    /// The source may decode the `following` records ahead. They must then be the next to be asked for.
    pub fn decode<'a>(
        &mut self,
        id: SourceId,
        raw: &RecordView<'a>,
        following: impl Iterator<Item = RecordView<'a>>,
    ) -> Result<Input> {
        let source = &self.layout.plan.sources[id];
        if source.is_joined && self.checks_placement {
            self.check_placement(id, raw)?;
        }
        let is_internal = source.upstream.is_some();
        let decoded = match raw.key {
            None if is_internal => rmp_serde::from_slice(raw.value.unwrap_or_default())
                .map(Input::Announcement)
                .map_err(FormatError::malformed),
            _ => self
                .decode_record(id, raw, following)
                .map(|it| it.map_or(Input::Skipped, Input::Record)),
        };
        match decoded {
            Ok(Input::Record(Decoded { timestamp, .. }))
                if !(0..=TIMESTAMP_MAX).contains(&timestamp) =>
            {
                Ok(Input::Malformed(format!(
                    "its timestamp {timestamp} is out of range"
                )))
            }
            Ok(input) => Ok(input),
            Err(FormatError::Malformed(reason)) if !is_internal => Ok(Input::Malformed(reason)),
            Err(error) => {
                let (topic, partition) = (&self.layout.topics[id], self.state.partition);
                Err(error
                    .within(format_args!(
                        "can't read offset {} of {topic}-{partition}",
                        raw.offset
                    ))
                    .into())
            }
        }
    }

    /// How many further records the input that was just processed has stood for. The caller passes them before it commits.
    pub fn take_covered(&mut self, id: SourceId) -> usize {
        let covered = std::mem::take(&mut self.decoded_ahead[id].covered);
        self.state.counters.records += covered as u64;
        covered
    }

    /// Without this, a join would silently miss the records of a producer with another partitioner.
    fn check_placement(&self, id: SourceId, raw: &RecordView<'_>) -> Result {
        let partition = self.state.partition;
        match raw
            .key
            .map(|key| partition_of_key(key, self.layout.partitions[id]))
        {
            Some(expected) if expected != partition => Err(Error::Invalid(format!(
                "a join expects the key at offset {} of {}-{partition} in partition {expected}: call repartition before the \
                 join, or produce with Kafka's default partitioner (partitioner=murmur2_random in librdkafka)",
                raw.offset, self.layout.topics[id]
            ))),
            _ => Ok(()),
        }
    }

    fn decode_record<'a>(
        &mut self,
        id: SourceId,
        raw: &RecordView<'a>,
        following: impl Iterator<Item = RecordView<'a>>,
    ) -> Outcome {
        let (partition, ahead) = (self.state.partition, &mut self.decoded_ahead[id]);
        let decode = match &self.layout.plan.sources[id].decode {
            Decode::Each(decode) => return decode(raw, partition),
            Decode::InBatches(decode) => decode,
        };
        let first_of = |batch: &mut Box<dyn DecodedBatch>| {
            batch.next().expect("a batch's first record is decoded")
        };
        // A record is asked for again if a turn has ended before it. Those after it are still here.
        if std::mem::replace(&mut ahead.is_unprocessed, true) {
            let repeated = ahead.rest.as_ref().and_then(|it| it.repeat());
            return repeated.unwrap_or_else(|| first_of(&mut decode(&[*raw], partition)).1);
        }
        if ahead.covered > 0 {
            ahead.covered -= 1;
            return Ok(None);
        }
        let next = ahead.rest.as_mut().and_then(|it| it.next());
        let (records, outcome) = next.unwrap_or_else(|| {
            let mut batch = vec![*raw];
            following
                .take(BATCH_RECORDS_MAX - 1)
                .for_each(|it| batch.push(it));
            first_of(ahead.rest.insert(decode(&batch, partition)))
        });
        ahead.covered = records - 1;
        outcome
    }
}
