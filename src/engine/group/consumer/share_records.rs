//! The records of a share group's membership in Kafka's formats: `ShareGroupMemberMetadata` (10), `ShareGroupMetadata` (11),
//! `ShareGroupTargetAssignmentMetadata` (12) and `…Member` (13), and `ShareGroupCurrentMemberAssignment` (14).

use std::ops::RangeInclusive;

use bytes::BufMut;

use super::partition_fields::{put_partitions, read_partitions};
use super::records::{VALUE_VERSION, decode_value, target, target_epoch};
use super::{ConsumerRecord, CurrentAssignment, GroupEpoch, MemberMetadata};
use crate::group::{GroupId, GroupRecord, MemberId};
use klamm_model::Collect;
use klamm_wire::fields::Reader;
use klamm_wire::flexible::{put_array, put_compact, put_compact_nullable, put_tagged};

const MEMBER_KEY: i16 = 10;
const GROUP_KEY: i16 = 11;
const TARGET_EPOCH_KEY: i16 = 12;
const TARGET_KEY: i16 = 13;
const CURRENT_KEY: i16 = 14;
pub const KEYS: RangeInclusive<i16> = MEMBER_KEY..=CURRENT_KEY;
/// The only state that a member of a share group has.
const STABLE: i8 = 0;

pub fn key(group: &GroupId, record: &ConsumerRecord) -> Vec<u8> {
    let kind = match record {
        ConsumerRecord::Member(..) => MEMBER_KEY,
        ConsumerRecord::Group(_) => GROUP_KEY,
        ConsumerRecord::TargetEpoch(_) => TARGET_EPOCH_KEY,
        ConsumerRecord::Target(..) => TARGET_KEY,
        ConsumerRecord::Current(..) => CURRENT_KEY,
        ConsumerRecord::Regex(..) | ConsumerRecord::Topology(_) => {
            unreachable!("share groups subscribe only by name")
        }
    };
    record.key_of_kind(kind, group.as_str())
}

pub fn value(record: &ConsumerRecord) -> Option<Vec<u8>> {
    let mut out = VALUE_VERSION.to_be_bytes().to_vec();
    match record {
        ConsumerRecord::Member(_, Some(member)) => {
            put_compact_nullable(&mut out, member.rack.as_deref());
            put_compact(&mut out, &member.client_id);
            put_compact(&mut out, &member.client_host);
            put_array(&mut out, member.topic_names.iter(), |out, name| {
                put_compact(out, name)
            });
        }
        ConsumerRecord::Group(Some(group)) => {
            out.put_i32(group.epoch);
            out.put_i64(group.metadata_hash);
        }
        ConsumerRecord::Current(_, Some(current)) => {
            out.put_i32(current.epoch);
            out.put_i32(current.previous_epoch);
            out.put_i8(STABLE);
            put_partitions(&mut out, &current.assigned);
        }
        _ => return record.value(),
    }
    put_tagged(&mut out, &[]);
    Some(out)
}

pub fn decode(
    kind: i16,
    key: &mut Reader<'_>,
    value: Option<&[u8]>,
) -> Result<GroupRecord, String> {
    let group = GroupId(key.string("group")?);
    let mut member = || key.string("member").map(MemberId);
    let record = match kind {
        MEMBER_KEY => ConsumerRecord::Member(member()?, decode_value(value, member_metadata)?),
        GROUP_KEY => ConsumerRecord::Group(decode_value(value, group_epoch)?),
        TARGET_EPOCH_KEY => ConsumerRecord::TargetEpoch(decode_value(value, target_epoch)?),
        TARGET_KEY => ConsumerRecord::Target(member()?, decode_value(value, target)?),
        _ => ConsumerRecord::Current(member()?, decode_value(value, current)?),
    };
    Ok(GroupRecord::Share { group, record })
}

fn member_metadata(value: &mut Reader<'_>) -> Result<MemberMetadata, String> {
    Ok(MemberMetadata {
        rack: value.compact_nullable("rack_id")?,
        client_id: value.compact("client_id")?,
        client_host: value.compact("client_host")?,
        topic_names: value
            .array("subscribed_topic_names", |it| it.compact("a topic's name"))?
            .into_iter()
            .collect_set(),
        ..MemberMetadata::default()
    })
}

pub(super) fn group_epoch(value: &mut Reader<'_>) -> Result<GroupEpoch, String> {
    Ok(GroupEpoch {
        epoch: value.i32("epoch")?,
        metadata_hash: value.i64("metadata_hash")?,
    })
}

fn current(value: &mut Reader<'_>) -> Result<CurrentAssignment, String> {
    let epoch = value.i32("member_epoch")?;
    let previous_epoch = value.i32("previous_member_epoch")?;
    value.i8("state")?;
    Ok(CurrentAssignment {
        epoch,
        previous_epoch,
        assigned: read_partitions(value, "assigned_partitions")?,
        ..CurrentAssignment::default()
    })
}
