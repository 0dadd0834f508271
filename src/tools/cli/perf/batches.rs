//! Builds the record batches of a load, one by one as a producer does. Their values compress like
//! text.

use bytes::Bytes;

use super::machine::noise;
use crate::choices::Acks;
use crate::error::CliError;
use klamm_model::Timestamp;
use klamm_protocol::{Records, produce};
use klamm_record::{BatchBuilder, Codec, ProducerStamp};

/// Values are slices of a pool with this many start positions.
const POOL_BYTES: usize = 1024 * 1024;
/// Distance between the slices of successive values: odd, so that all positions are used before one
/// repeats.
const WINDOW_STEP: usize = 97;
/// Time limit for the in-sync replicas to acknowledge a request.
const TIMEOUT_MS: i32 = 30_000;

/// Makes Produce requests with one batch each, for the partitions in turn.
pub struct Batches {
    topic: String,
    partitions: Vec<i32>,
    /// Index in `partitions` of the next request's.
    next_partition: usize,
    acks: Acks,
    codec: Codec,
    record_bytes: usize,
    pool: Vec<u8>,
    window: usize,
    builder: BatchBuilder,
}

impl Batches {
    pub fn new(
        topic: &str,
        partitions: Vec<i32>,
        acks: Acks,
        codec: Codec,
        record_bytes: usize,
    ) -> Batches {
        Batches {
            topic: topic.to_owned(),
            partitions,
            next_partition: 0,
            acks,
            codec,
            record_bytes,
            pool: text_like(POOL_BYTES + record_bytes),
            window: 0,
            builder: BatchBuilder::default(),
        }
    }

    /// A request with one batch of `records` records.
    pub fn request(&mut self, records: u64) -> Result<produce::Request, CliError> {
        let batch = self.build(records)?;
        let index = self.partitions[self.next_partition];
        self.next_partition = (self.next_partition + 1) % self.partitions.len();
        Ok(produce::Request {
            acks: self.acks.code(),
            timeout_ms: TIMEOUT_MS,
            topic_data: vec![produce::TopicProduceData {
                name: self.topic.clone(),
                partition_data: vec![produce::PartitionProduceData {
                    index,
                    records: Records(batch),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        })
    }

    fn build(&mut self, records: u64) -> Result<Bytes, CliError> {
        let now = Timestamp::now();
        for _ in 0..records {
            let value = &self.pool[self.window..self.window + self.record_bytes];
            self.builder.append(now, None, Some(value), &[]);
            self.window = (self.window + WINDOW_STEP) % POOL_BYTES;
        }
        self.builder
            .build(self.codec, ProducerStamp::NONE)
            .map_err(|error| CliError::failed(error.to_string()))
    }
}

/// The first error in a response, if any.
pub fn error_in(response: &produce::Response) -> Option<String> {
    let topics = response.responses.iter();
    let mut partitions = topics.flat_map(|topic| &topic.partition_responses);
    let failed = partitions.find(|partition| !partition.error_code.is_ok())?;
    Some(match &failed.error_message {
        Some(message) => format!("{}: {message}", failed.error_code),
        None => failed.error_code.to_string(),
    })
}

/// Random text of 32 different characters, which compresses to five eighths of its size.
fn text_like(length: usize) -> Vec<u8> {
    const LETTERS: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz012345";
    let mut bytes = noise(length);
    for byte in &mut bytes {
        *byte = LETTERS[usize::from(*byte % 32)];
    }
    bytes
}
