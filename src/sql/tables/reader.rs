//! [`Reader`]: reads parts of a topic, one after the other.

use std::ops::Range;
use std::time::Duration;

use klamm_client::replay::{Replay, Until};
use klamm_client::{Batches, Client, ClientError, ConsumerConfig, FetchedBatch, StartAt};
use klamm_model::Offset;
use klamm_record::RecordView;

/// A poll doesn't return early for markers, with which a partition may end.
const POLL_TIMEOUT: Duration = Duration::from_millis(5);
/// The records of one poll should stay in the processor's cache.
const POLL_BYTES: usize = 512 << 10;

/// Some offsets of a partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Slice {
    /// The partition's index.
    pub partition: i32,
    /// The offsets, not all of which need to have a record.
    pub offsets: Range<i64>,
}

impl Slice {
    /// The number of offsets.
    pub fn len(&self) -> i64 {
        (self.offsets.end - self.offsets.start).max(0)
    }

    /// Whether the slice has no offsets.
    pub fn is_empty(&self) -> bool {
        self.offsets.is_empty()
    }
}

/// Reads slices of a topic, one after the other.
pub struct Reader {
    replay: Replay,
    /// `None` if the slice is empty.
    partition: Option<i32>,
}

/// Consecutive records.
pub struct Chunk {
    batches: Batches,
    /// The offsets that the chunk covers.
    pub slice: Slice,
}

impl Chunk {
    /// The records within the slice.
    pub fn records(&self) -> impl Iterator<Item = RecordView<'_>> {
        let records = self.batches.iter().flat_map(FetchedBatch::records);
        records.take_while(|it| it.offset.0 < self.slice.offsets.end)
    }
}

impl Reader {
    /// A reader that hasn't started on any slice.
    pub fn new(client: &Client, topic: &str) -> Reader {
        Reader::with_fetches_of(ConsumerConfig::default().partition_bytes_max, client, topic)
    }

    pub(crate) fn with_fetches_of(bytes: i32, client: &Client, topic: &str) -> Reader {
        let config = ConsumerConfig {
            partition_bytes_max: bytes,
            poll_bytes_max: POLL_BYTES,
            ..ConsumerConfig::default()
        };
        Reader {
            replay: Replay::new(client.consumer(config), topic),
            partition: None,
        }
    }

    /// `until` says whether the slice's end is fixed.
    pub async fn start(
        &mut self,
        slice: Slice,
        until: fn(Offset) -> Until,
    ) -> Result<(), ClientError> {
        let Slice { partition, offsets } = slice;
        self.replay.stop();
        self.partition = None;
        if !offsets.is_empty() {
            let (from, end) = (StartAt::Offset(Offset(offsets.start)), Offset(offsets.end));
            self.replay.start(partition, from, until(end)).await?;
            self.partition = Some(partition);
        }
        Ok(())
    }

    /// `None` at the end of the slice.
    pub async fn next(&mut self) -> Result<Option<Chunk>, ClientError> {
        let replay = &mut self.replay;
        let (Some(partition), None) = (self.partition, replay.reached_end()) else {
            return Ok(None);
        };
        let start = replay.position();
        let batches = replay.poll(POLL_TIMEOUT).await?;
        let offsets = start.0..replay.reached_end().unwrap_or_else(|| replay.position()).0;
        let slice = Slice { partition, offsets };
        Ok(Some(Chunk { batches, slice }))
    }
}
