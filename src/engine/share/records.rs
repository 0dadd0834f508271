//! The records of `__share_group_state`: Kafka's `ShareSnapshot` (0), and pages under a key of Klamm's own. Due times, epochs, totals and
//! the causes of dead letters are tagged fields, which Kafka's tools skip.

use std::sync::Arc;

use bytes::BufMut;
use uuid::Uuid;

use super::stored::{Part, Snapshot};
use super::{Cause, Fence, RecordState, Span, Spans, Totals};
use crate::coordinator::Record;
use crate::metadata::MetadataImage;
use klamm_model::{LeaderEpoch, Offset, PartitionId, Timestamp, TopicId};
use klamm_wire::fields::{Reader, put_string};
use klamm_wire::flexible::{put_array, put_tagged};

const SNAPSHOT_KEY: i16 = 0;
const PAGE_KEY: i16 = 1000;
const VALUE_VERSION: i16 = 0;
/// Kafka's delivery states.
const AVAILABLE: i8 = 0;
const ACKNOWLEDGED: i8 = 2;
const ARCHIVING: i8 = 3;
/// Far above the tags that Kafka may add.
const DUE_TAG: u32 = 100;
const REJECTED_TAG: u32 = 101;
const HISTORY_TAG: u32 = 102;
const TOTALS_TAG: u32 = 103;

/// A record of `__share_group_state`.
#[derive(Clone, Debug, PartialEq)]
pub struct StateRecord {
    pub(super) group: Arc<str>,
    pub(super) partition: PartitionId,
    pub(super) part: Part,
}

impl Record for StateRecord {
    fn key(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_i16(match self.part {
            Part::Snapshot(_) => SNAPSHOT_KEY,
            Part::Page(..) => PAGE_KEY,
        });
        put_string(&mut out, &self.group);
        out.put_slice(self.partition.topic_id.0.as_bytes());
        out.put_i32(self.partition.partition);
        if let Part::Page(number, _) = self.part {
            out.put_i64(number);
        }
        out
    }

    fn value(&self) -> Option<Vec<u8>> {
        match &self.part {
            Part::Snapshot(snapshot) => snapshot.as_ref().map(snapshot_value),
            Part::Page(_, spans) => (!spans.is_empty()).then(|| page_value(spans)),
        }
    }

    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<StateRecord>, String> {
        let (mut key, mut value) = (Reader(key), value.map(Reader));
        let kind @ (SNAPSHOT_KEY | PAGE_KEY) = key.i16("the key's version")? else {
            return Ok(None);
        };
        let group = key.string("group")?;
        let partition = PartitionId {
            topic_id: TopicId(Uuid::from_u128(key.u128("topic_id")?)),
            partition: key.i32("partition")?,
        };
        match value
            .as_mut()
            .map(|it| it.i16("the value's version"))
            .transpose()?
        {
            None | Some(VALUE_VERSION) => {}
            Some(version) => return Err(format!("unknown value version {version}")),
        }
        let part = match (kind, value) {
            (SNAPSHOT_KEY, value) => Part::Snapshot(value.map(read_snapshot).transpose()?),
            (_, Some(mut value)) => Part::Page(key.i64("page")?, value.array("spans", read_span)?),
            (_, None) => Part::Page(key.i64("page")?, Vec::new()),
        };
        Ok(Some(StateRecord {
            group,
            partition,
            part,
        }))
    }
}

/// The value with which a record of `__share_group_state` is restored. A group may have finished records beyond the end of a
/// partition's backup, and would skip the new ones at those offsets.
pub fn restored_share_state(image: &MetadataImage, key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    let record = StateRecord::decode(key, Some(value)).ok()??;
    let end = image
        .remote()
        .log(record.partition)
        .restored_to
        .unwrap_or(Offset::ZERO);
    Some(match record.part {
        Part::Snapshot(snapshot) => {
            let mut snapshot = snapshot?;
            snapshot.cut(end);
            snapshot.hand_over(LeaderEpoch::NONE);
            snapshot_value(&snapshot)
        }
        Part::Page(_, mut spans) => {
            spans.retain_mut(|span| {
                span.offsets.end = span.offsets.end.min(end);
                !span.offsets.is_empty()
            });
            page_value(&spans)
        }
    })
}

fn snapshot_value(snapshot: &Snapshot) -> Vec<u8> {
    let mut out = VALUE_VERSION.to_be_bytes().to_vec();
    out.put_i32(snapshot.sequence);
    out.put_i32(snapshot.fence.state_epoch);
    out.put_i32(snapshot.leader_epoch.0);
    out.put_i64(snapshot.start.0);
    out.put_i64(snapshot.fence.created.0);
    out.put_i64(snapshot.written.0);
    put_array(&mut out, snapshot.spans.0.values(), put_span);
    let mut history = Vec::new();
    put_array(
        &mut history,
        snapshot.history.iter(),
        |out, (epoch, start)| {
            out.put_i32(epoch.0);
            out.put_i64(start.0);
        },
    );
    let Totals {
        accepted,
        failed,
        lost,
    } = snapshot.totals;
    let totals = [accepted, failed, lost].map(i64::to_be_bytes).concat();
    put_tagged(&mut out, &[(HISTORY_TAG, history), (TOTALS_TAG, totals)]);
    out
}

fn read_snapshot(mut value: Reader<'_>) -> Result<Snapshot, String> {
    let sequence = value.i32("snapshot_epoch")?;
    let state_epoch = value.i32("state_epoch")?;
    let mut snapshot = Snapshot {
        sequence,
        leader_epoch: LeaderEpoch(value.i32("leader_epoch")?),
        start: Offset(value.i64("start_offset")?),
        fence: Fence {
            created: Timestamp(value.i64("create_timestamp")?),
            state_epoch,
        },
        written: Timestamp(value.i64("write_timestamp")?),
        history: Vec::new(),
        spans: Spans::default(),
        totals: Totals::default(),
    };
    snapshot
        .spans
        .extend(value.array("state_batches", read_span)?);
    value.tagged(|tag, value| {
        if tag == HISTORY_TAG {
            snapshot.history = value.array("history", |it| {
                Ok((LeaderEpoch(it.i32("epoch")?), Offset(it.i64("start")?)))
            })?;
        } else if tag == TOTALS_TAG {
            snapshot.totals = Totals {
                accepted: value.i64("accepted")?,
                failed: value.i64("failed")?,
                lost: value.i64("lost")?,
            };
        }
        Ok(())
    })?;
    Ok(snapshot)
}

fn page_value(spans: &[Span]) -> Vec<u8> {
    let mut out = VALUE_VERSION.to_be_bytes().to_vec();
    put_array(&mut out, spans.iter(), put_span);
    put_tagged(&mut out, &[]);
    out
}

fn put_span(out: &mut Vec<u8>, span: &Span) {
    let (state, deliveries, tag) = match span.state {
        RecordState::Available(count, due) => (
            AVAILABLE,
            count,
            due.map(|it| (DUE_TAG, it.0.to_be_bytes().into())),
        ),
        RecordState::Archiving(count, Cause::Rejected) => {
            (ARCHIVING, count, Some((REJECTED_TAG, Vec::new())))
        }
        RecordState::Archiving(count, Cause::Exhausted) => (ARCHIVING, count, None),
        RecordState::Finished | RecordState::Ended(_) => (ACKNOWLEDGED, 0, None),
    };
    out.put_i64(span.offsets.start.0);
    out.put_i64(span.offsets.end.0 - 1);
    out.put_i8(state);
    out.put_i16(deliveries.into());
    put_tagged(out, tag.as_slice());
}

fn read_span(input: &mut Reader<'_>) -> Result<Span, String> {
    let (first, last) = (input.i64("first_offset")?, input.i64("last_offset")?);
    let state = input.i8("delivery_state")?;
    let deliveries = u8::try_from(input.i16("delivery_count")?).unwrap_or(u8::MAX);
    let (mut due, mut cause) = (None, Cause::Exhausted);
    input.tagged(|tag, value| {
        match tag {
            DUE_TAG => due = Some(Timestamp(value.i64("due")?)),
            REJECTED_TAG => cause = Cause::Rejected,
            _ => {}
        }
        Ok(())
    })?;
    Ok(Span {
        offsets: Offset(first)..Offset(last.saturating_add(1)),
        state: match state {
            AVAILABLE => RecordState::Available(deliveries, due),
            ARCHIVING => RecordState::Archiving(deliveries, cause),
            ACKNOWLEDGED => RecordState::Finished,
            other => return Err(format!("unknown delivery state {other}")),
        },
    })
}
