//! A partition's log, and Produce requests to it.

use std::collections::{HashMap, VecDeque};

use bytes::{Bytes, BytesMut};

use super::connection::Reply;
use super::{Fault, State};
use klamm_model::{ErrorCode, Offset, ProducerIdentity, Timestamp};
use klamm_protocol::fetch::AbortedTransaction;
use klamm_protocol::{Response, produce};
use klamm_record::{Batch, KeyRule, Limits, TimestampRule, validate};

/// A partition's log, with the sequence numbers of its producers.
#[derive(Default)]
pub struct FakeLog {
    pub batches: Vec<Batch>,
    pub end: i64,
    pub start: i64,
    /// The error that fetches of this partition get.
    pub fetch_error: Option<ErrorCode>,
    /// Whether Metadata names no leader for it.
    pub leaderless: bool,
    /// Each with the offset of its marker.
    pub aborted: Vec<(AbortedTransaction, Offset)>,
    /// By producer id and epoch: the next sequence number, and the offsets of the last batches by base sequence.
    producers: HashMap<ProducerIdentity, Sequences>,
}

type Sequences = (i32, VecDeque<(i32, i64)>);

impl FakeLog {
    /// The aborted transactions that a fetch from this offset is told.
    pub fn aborted_from(&self, from: Offset) -> Vec<AbortedTransaction> {
        let later = self.aborted.iter().filter(|(_, marker)| *marker >= from);
        later.map(|(aborted, _)| aborted.clone()).collect()
    }

    /// As after a long time without writes.
    pub fn forget_producers(&mut self) {
        self.producers.clear();
    }

    /// Checks the batch and its sequence numbers like a partition leader, and appends it.
    fn append(&mut self, bytes: Bytes) -> Result<i64, ErrorCode> {
        let limits = Limits {
            batch_bytes_max: 1 << 26,
            records_bytes_max: 1 << 26,
            held_bytes_max: 1 << 26,
            timestamps: TimestampRule::Any,
            keys: KeyRule::Optional,
        };
        let mut bytes =
            BytesMut::from(&validate(bytes, &limits).map_err(|e| e.code())?.bytes()[..]);
        let header = *Batch::parse(bytes.clone().freeze()).unwrap().header();
        if header.producer_id >= 0 {
            let known = self.producers.entry(header.producer());
            let first = match header.attributes.is_transactional() {
                true => 0,
                false => header.base_sequence,
            };
            let (next, last) = known.or_insert((first, Default::default()));
            if let Some((_, offset)) = last.iter().find(|(seq, _)| *seq == header.base_sequence) {
                return Ok(*offset);
            }
            if header.base_sequence != *next {
                return Err(ErrorCode::OutOfOrderSequenceNumber);
            }
            *next = header.base_sequence + header.record_count;
            last.push_back((header.base_sequence, self.end));
            if last.len() > 5 {
                last.pop_front();
            }
        }
        bytes[..8].copy_from_slice(&self.end.to_be_bytes());
        self.batches.push(Batch::parse(bytes.freeze()).unwrap());
        let base = self.end;
        self.end += header.record_count as i64;
        Ok(base)
    }
}

/// Appends a batch, or does what the script says instead.
pub(super) fn produce(state: &mut State, request: produce::Request) -> Reply {
    state.produce_requests += 1;
    let topic = &request.topic_data[0];
    let data = &topic.partition_data[0];
    let fault = (state.script)(data);
    let log = state.logs.get_mut(data.index as usize);
    let log_start = log.as_ref().map_or(-1, |log| log.start);
    let appended = match (fault, log) {
        (Fault::DropBefore, _) => return Reply::HangUp,
        (Fault::Silence, _) => return Reply::Nothing,
        (Fault::Garbage, _) => return Reply::Garbage,
        (Fault::Error(code), _) => Err(code),
        (_, None) => Err(ErrorCode::UnknownTopicOrPartition),
        (_, Some(log)) => log.append(data.records.0.clone()),
    };
    let result = match fault {
        Fault::DropAfter => return Reply::HangUp,
        Fault::ErrorAfter(code) => Err(code),
        _ => appended,
    };
    if request.acks == 0 {
        return Reply::Nothing;
    }
    Reply::Response(Response::Produce(produce::Response {
        responses: vec![produce::TopicProduceResponse {
            name: topic.name.clone(),
            partition_responses: vec![produce::PartitionProduceResponse {
                index: data.index,
                error_code: result.err().unwrap_or(ErrorCode::None),
                base_offset: Offset(result.unwrap_or(-1)),
                log_append_time_ms: Timestamp::NONE,
                log_start_offset: Offset(log_start),
                error_message: None,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }))
}
