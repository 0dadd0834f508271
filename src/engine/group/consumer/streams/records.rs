//! The records of a streams group in Kafka's formats: `StreamsGroupMetadata` (17), `StreamsGroupMemberMetadata` (19),
//! `StreamsGroupTargetAssignmentMetadata` (20) and `…Member` (21), `StreamsGroupCurrentMemberAssignment` (22) and
//! `StreamsGroupTopology` (23). Their lists of warm-up tasks and of regular expressions are always empty.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BufMut;

use super::{
    Copartitioning, Endpoint, InternalTopic, Role, StreamsMember, Subtopology, TaskSet, Topology,
};
use crate::group::consumer::partition_fields::{put_numbers, read_numbers};
use crate::group::consumer::records::{VALUE_VERSION, decode_value, target_epoch};
use crate::group::consumer::{AssignmentEpochs, share_records};
use crate::group::{
    ConsumerRecord, CurrentAssignment, GroupId, GroupRecord, MemberId, MemberMetadata, MemberState,
    Partitions,
};
use klamm_wire::fields::Reader;
use klamm_wire::flexible::{put_array, put_compact, put_compact_nullable, put_tagged};

const GROUP_KEY: i16 = 17;
const MEMBER_KEY: i16 = 19;
const TARGET_EPOCH_KEY: i16 = 20;
const TARGET_KEY: i16 = 21;
const CURRENT_KEY: i16 = 22;
const TOPOLOGY_KEY: i16 = 23;
pub const KEYS: [i16; 6] = [
    GROUP_KEY,
    MEMBER_KEY,
    TARGET_EPOCH_KEY,
    TARGET_KEY,
    CURRENT_KEY,
    TOPOLOGY_KEY,
];

const EMPTY_ARRAY: i8 = 1;
/// The first byte of a nullable struct.
const NULL: i8 = -1;
const PRESENT: i8 = 1;

pub fn key(group: &GroupId, record: &ConsumerRecord) -> Vec<u8> {
    let kind = match record {
        ConsumerRecord::Group(_) => GROUP_KEY,
        ConsumerRecord::Member(..) => MEMBER_KEY,
        ConsumerRecord::TargetEpoch(_) => TARGET_EPOCH_KEY,
        ConsumerRecord::Target(..) => TARGET_KEY,
        ConsumerRecord::Current(..) => CURRENT_KEY,
        ConsumerRecord::Topology(_) => TOPOLOGY_KEY,
        ConsumerRecord::Regex(..) => unreachable!("streams groups have no subscriptions"),
    };
    record.key_of_kind(kind, group.as_str())
}

pub fn value(record: &ConsumerRecord) -> Option<Vec<u8>> {
    let mut out = VALUE_VERSION.to_be_bytes().to_vec();
    match record {
        ConsumerRecord::Member(_, member) => put_member(&mut out, member.as_ref()?),
        ConsumerRecord::Target(_, target) => put_tasks(&mut out, target.as_ref()?, None),
        ConsumerRecord::Current(_, current) => put_current(&mut out, current.as_ref()?),
        ConsumerRecord::Topology(topology) => put_topology(&mut out, topology.as_ref()?),
        _ => return share_records::value(record),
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
    let mut id = || key.string("member").map(MemberId);
    let record = match kind {
        GROUP_KEY => ConsumerRecord::Group(decode_value(value, share_records::group_epoch)?),
        MEMBER_KEY => ConsumerRecord::Member(id()?, decode_value(value, member)?),
        TARGET_EPOCH_KEY => ConsumerRecord::TargetEpoch(decode_value(value, target_epoch)?),
        TARGET_KEY => ConsumerRecord::Target(
            id()?,
            decode_value(value, |it| tasks(it, 0, &mut AssignmentEpochs::new()))?,
        ),
        CURRENT_KEY => ConsumerRecord::Current(id()?, decode_value(value, current)?),
        _ => ConsumerRecord::Topology(decode_value(value, topology)?.map(Arc::new)),
    };
    Ok(GroupRecord::Streams { group, record })
}

fn put_member(out: &mut Vec<u8>, member: &MemberMetadata) {
    let streams = member.streams.clone().unwrap_or_default();
    put_compact_nullable(out, member.instance.as_deref());
    put_compact_nullable(out, member.rack.as_deref());
    put_compact(out, &member.client_id);
    put_compact(out, &member.client_host);
    out.put_i32(member.rebalance_timeout_ms);
    out.put_i32(streams.topology_epoch);
    put_compact(out, &streams.process);
    match streams.endpoint {
        None => out.put_i8(NULL),
        Some(endpoint) => {
            out.put_i8(PRESENT);
            put_compact(out, &endpoint.host);
            out.put_u16(endpoint.port);
            put_tagged(out, &[]);
        }
    }
    put_pairs(out, &streams.tags);
}

fn member(value: &mut Reader<'_>) -> Result<MemberMetadata, String> {
    Ok(MemberMetadata {
        instance: value.compact_nullable("instance_id")?,
        rack: value.compact_nullable("rack_id")?,
        client_id: value.compact("client_id")?,
        client_host: value.compact("client_host")?,
        rebalance_timeout_ms: value.i32("rebalance_timeout_ms")?,
        streams: Some(StreamsMember {
            topology_epoch: value.i32("topology_epoch")?,
            process: value.compact("process_id")?,
            endpoint: endpoint(value)?,
            tags: pairs(value, "client_tags")?,
        }),
        ..MemberMetadata::default()
    })
}

fn endpoint(value: &mut Reader<'_>) -> Result<Option<Endpoint>, String> {
    if value.i8("user_endpoint")? == NULL {
        return Ok(None);
    }
    let (host, port) = (value.compact("host")?, value.i16("port")? as u16);
    value.tagged(|_, _| Ok(()))?;
    Ok(Some(Endpoint { host, port }))
}

fn put_current(out: &mut Vec<u8>, current: &CurrentAssignment) {
    out.put_i32(current.epoch);
    out.put_i32(current.previous_epoch);
    out.put_i8(match current.state {
        MemberState::Stable => 1,
        MemberState::UnrevokedPartitions => 2,
        MemberState::UnreleasedPartitions => 3,
    });
    put_tasks(out, &current.assigned, Some(&current.since));
    put_tasks(out, &current.revoking, Some(&current.since));
}

fn current(value: &mut Reader<'_>) -> Result<CurrentAssignment, String> {
    let (epoch, mut since) = (value.i32("member_epoch")?, AssignmentEpochs::new());
    Ok(CurrentAssignment {
        epoch,
        previous_epoch: value.i32("previous_member_epoch")?,
        state: match value.i8("state")? {
            1 => MemberState::Stable,
            2 => MemberState::UnrevokedPartitions,
            3 => MemberState::UnreleasedPartitions,
            other => return Err(format!("unknown state {other}")),
        },
        assigned: tasks(value, epoch, &mut since)?,
        revoking: tasks(value, epoch, &mut since)?,
        since,
    })
}

/// Only active tasks have assignment epochs, since only they commit offsets.
fn put_tasks(out: &mut Vec<u8>, tasks: &Partitions, since: Option<&AssignmentEpochs>) {
    for (role, since) in [(Role::Active, since), (Role::Standby, None)] {
        put_array(out, tasks.tasks(role).into_iter(), |out, (id, numbers)| {
            put_compact(out, &id.to_string());
            put_numbers(out, TaskSet(role, id).into(), numbers, since);
        });
    }
    out.put_i8(EMPTY_ARRAY);
}

fn tasks(
    value: &mut Reader<'_>,
    epoch: i32,
    since: &mut AssignmentEpochs,
) -> Result<Partitions, String> {
    let mut tasks = Partitions::default();
    for (role, since) in [
        (Role::Active, since),
        (Role::Standby, &mut AssignmentEpochs::new()),
    ] {
        value.array("tasks", |value| {
            let set = TaskSet(role, value.compact("subtopology_id")?.parse()?);
            read_numbers(value, set.into(), epoch, &mut tasks, since)
        })?;
    }
    empty_array(value, "warmup_tasks")?;
    Ok(tasks)
}

pub(super) fn put_topology(out: &mut Vec<u8>, topology: &Topology) {
    let put_names = |out: &mut Vec<u8>, names: &[Arc<str>]| {
        put_array(out, names.iter(), |out, name| put_compact(out, name))
    };
    let put_indexes = |out: &mut Vec<u8>, indexes: &[i16]| {
        put_array(out, indexes.iter(), |out, index| out.put_i16(*index))
    };
    out.put_i32(topology.epoch);
    put_structs(out, topology.subtopologies.iter(), |out, part| {
        put_compact(out, &part.id.to_string());
        put_names(out, &part.sources);
        out.put_i8(EMPTY_ARRAY);
        put_structs(out, part.changelogs.iter(), put_topic);
        put_names(out, &part.repartition_sinks);
        put_structs(out, part.repartition_sources.iter(), put_topic);
        put_structs(out, part.copartitionings.iter(), |out, joined| {
            put_indexes(out, &joined.sources);
            out.put_i8(EMPTY_ARRAY);
            put_indexes(out, &joined.repartition_sources);
        });
    });
}

fn topology(value: &mut Reader<'_>) -> Result<Topology, String> {
    Ok(Topology {
        epoch: value.i32("epoch")?,
        subtopologies: structs(value, "subtopologies", subtopology)?,
    })
}

fn subtopology(value: &mut Reader<'_>) -> Result<Subtopology, String> {
    let id = value.compact("subtopology_id")?.parse()?;
    let sources = value.array("source_topics", |it| it.compact("a name"))?;
    empty_array(value, "source_topic_regex")?;
    Ok(Subtopology {
        id,
        sources,
        changelogs: structs(value, "state_changelog_topics", topic)?,
        repartition_sinks: value.array("repartition_sink_topics", |it| it.compact("a name"))?,
        repartition_sources: structs(value, "repartition_source_topics", topic)?,
        copartitionings: structs(value, "copartition_groups", copartitioning)?,
    })
}

fn copartitioning(value: &mut Reader<'_>) -> Result<Copartitioning, String> {
    let sources = value.array("source_topics", |it| it.i16("an index"))?;
    empty_array(value, "source_topic_regex")?;
    Ok(Copartitioning {
        sources,
        repartition_sources: value.array("repartition_source_topics", |it| it.i16("an index"))?,
    })
}

fn put_topic(out: &mut Vec<u8>, topic: &InternalTopic) {
    put_compact(out, &topic.name);
    out.put_i32(topic.partitions);
    out.put_i16(topic.replication_factor);
    put_pairs(out, &topic.configs);
}

fn topic(value: &mut Reader<'_>) -> Result<InternalTopic, String> {
    Ok(InternalTopic {
        name: value.compact("name")?,
        partitions: value.i32("partitions")?,
        replication_factor: value.i16("replication_factor")?,
        configs: pairs(value, "topic_configs")?,
    })
}

fn put_pairs(out: &mut Vec<u8>, pairs: &BTreeMap<Arc<str>, Arc<str>>) {
    put_structs(out, pairs.iter(), |out, (key, value)| {
        put_compact(out, key);
        put_compact(out, value);
    });
}

fn pairs(value: &mut Reader<'_>, field: &str) -> Result<BTreeMap<Arc<str>, Arc<str>>, String> {
    structs(value, field, |it| {
        Ok((it.compact("key")?, it.compact("value")?))
    })
    .map(BTreeMap::from_iter)
}

/// Writes an array of structs that have no tagged fields.
fn put_structs<E>(
    out: &mut Vec<u8>,
    items: impl ExactSizeIterator<Item = E>,
    put: impl Fn(&mut Vec<u8>, E),
) {
    put_array(out, items, |out, item| {
        put(out, item);
        put_tagged(out, &[]);
    });
}

fn structs<E>(
    value: &mut Reader<'_>,
    field: &str,
    read: fn(&mut Reader<'_>) -> Result<E, String>,
) -> Result<Vec<E>, String> {
    value.array(field, |value| {
        let item = read(value)?;
        value.tagged(|_, _| Ok(()))?;
        Ok(item)
    })
}

fn empty_array(value: &mut Reader<'_>, field: &str) -> Result<(), String> {
    match value.i8(field)? {
        EMPTY_ARRAY => Ok(()),
        _ => Err(format!("{field} isn't empty")),
    }
}
