//! Records are encoded as in Kafka, no input makes the decoder panic, and memory is bounded. `tests/scripts` covers the
//! behaviour of groups.

use proptest::prelude::*;

use super::settings::{LARGEST_MEMBERS_MAX, METADATA_BYTES_MAX, OFFSETS_MAX};
use crate::coordinator::{Core, Effect, EffectOf, Record, Transaction};
use crate::group::*;
use klamm_model::{
    ErrorCode, LeaderEpoch, Now, Offset, Outcome, ProducerIdentity, Timestamp, TopicId,
    TransactionVersion,
};

fn settings() -> GroupSettings {
    GroupSettings {
        min_session_timeout_ms: 1,
        max_session_timeout_ms: 100_000,
        max_size: 10,
        initial_rebalance_delay_ms: 0,
        offset_metadata_max_bytes: 10,
        offsets_retention_ms: 1,
        offsets_retention_check_interval_ms: 1_000,
        consumer: ConsumerSettings::default(),
    }
}

/// A member with so much to say, in a group of its own.
fn large(name: &str, bytes: usize) -> Request {
    Request::Join(JoinRequest {
        group: name.into(),
        client_id: name.into(),
        session_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        protocols: vec![("range".into(), vec![0; bytes].into())],
        nonce: "1".into(),
        ..JoinRequest::default()
    })
}

#[test]
fn the_metadata_of_members_are_limited_and_freed_when_they_leave() {
    let mut shard: GroupShard<u32> = GroupShard::new(settings());
    let size = METADATA_BYTES_MAX;
    let fit = LARGEST_MEMBERS_MAX * size / (size + "range".len());
    for number in 0..fit {
        let effects = shard.handle(Now::at(0), large(&format!("g{number}"), size), 0);
        assert!(effects.is_empty(), "it waits for its first generation");
    }
    let refused = |effects: &[EffectOf<GroupShard<u32>>]| match effects {
        [
            Effect::Answer {
                answer: Answer::Join(answer),
                ..
            },
        ] => answer.error,
        [] => ErrorCode::None,
        _ => panic!("something else"),
    };
    let effects = shard.handle(Now::at(0), large("more", size), 0);
    assert_eq!(refused(&effects), ErrorCode::GroupMaxSizeReached);
    let Request::Join(mut again) = large("g0", size) else {
        unreachable!()
    };
    again.member = "g0-1".into();
    let effects = shard.handle(Now::at(0), Request::Join(again), 0);
    assert_ne!(refused(&effects), ErrorCode::GroupMaxSizeReached);
    let leave = Request::Leave(LeaveRequest {
        group: "g0".into(),
        members: vec![LeavingMember {
            member: "g0-1".into(),
            instance: None,
        }],
    });
    shard.handle(Now::at(0), leave, 0);
    let effects = shard.handle(Now::at(0), large("more", size), 0);
    assert_eq!(refused(&effects), ErrorCode::None);
}

/// Earlier builds wrote no target when the last consumer had gone, and so no time.
#[test]
fn an_empty_group_without_a_time_in_its_records_counts_as_empty_from_now_on() {
    let consumer = |record| GroupRecord::Consumer {
        group: "g".into(),
        record,
    };
    let target = |epoch, now| {
        let timestamp = Timestamp(now);
        consumer(ConsumerRecord::TargetEpoch(Some(TargetEpoch {
            epoch,
            timestamp,
        })))
    };
    let epoch = GroupEpoch {
        epoch: 2,
        metadata_hash: 0,
    };
    let mut records = vec![
        offset(),
        consumer(ConsumerRecord::Group(Some(epoch))),
        target(1, 1),
    ];
    let settings = GroupSettings {
        offsets_retention_ms: 1_000,
        ..settings()
    };
    let mut load = |now| {
        let mut shard: GroupShard<u32> = GroupShard::new(settings.clone());
        records.iter().for_each(|record| shard.replay(record));
        assert!(shard.loaded(Now::at(now)).is_empty());
        let mut written = Vec::new();
        for effect in shard.tick(Now::at(now)) {
            match effect {
                Effect::Write { records, .. } => written.extend(records),
                _ => panic!("expiry only writes records"),
            }
        }
        records.extend(written.clone());
        written
    };
    assert_eq!(load(5_000), [target(2, 5_000)]);
    assert_eq!(load(5_999), []);
    let forgotten = load(6_000);
    assert!(!forgotten.is_empty());
    assert!(forgotten.iter().all(|record| record.value().is_none()));
}

fn offset() -> GroupRecord {
    GroupRecord::Offset {
        group: "g".into(),
        topic: "t".into(),
        partition: 3,
        offset: Some(CommittedOffset {
            topic_id: TopicId(uuid::Uuid::from_bytes(*b"0123456789abcdef")),
            offset: Offset(5),
            leader_epoch: LeaderEpoch(2),
            metadata: "m".into(),
            commit_timestamp: Timestamp(7),
            expire_timestamp: None,
        }),
    }
}

fn group() -> GroupRecord {
    GroupRecord::Group {
        group: "g".into(),
        stored: Some(StoredGroup {
            protocol_type: "consumer".into(),
            generation: 4,
            protocol: Some("range".into()),
            leader: Some("a".into()),
            state_timestamp: Timestamp(7),
            members: vec![StoredMember {
                member: "a".into(),
                instance: None,
                client_id: "c".into(),
                client_host: "h".into(),
                rebalance_timeout_ms: 1,
                session_timeout_ms: 2,
                subscription: bytes::Bytes::from_static(b"s"),
                assignment: bytes::Bytes::from_static(b"x"),
            }],
        }),
    }
}

#[test]
fn keys_and_values_are_these_bytes() {
    let record = offset();
    assert_eq!(record.key(), b"\0\x01\0\x01g\0\x01t\0\0\0\x03");
    let value = [
        &b"\0\x04\0\0\0\0\0\0\0\x05\0\0\0\x02\x02m\0\0\0\0\0\0\0\x07"[..],
        b"\x01\0\x100123456789abcdef",
    ];
    assert_eq!(record.value().unwrap(), value.concat());

    let record = group();
    assert_eq!(record.key(), b"\0\x02\0\x01g");
    let value = [
        &b"\0\x03\0\x08consumer\0\0\0\x04\0\x05range\0\x01a\0\0\0\0\0\0\0\x07"[..],
        b"\0\0\0\x01\0\x01a\xff\xff\0\x01c\0\x01h\0\0\0\x01\0\0\0\x02",
        b"\0\0\0\x01s\0\0\0\x01x",
    ];
    assert_eq!(record.value().unwrap(), value.concat());
}

#[test]
fn records_read_back_as_they_were_written() {
    for record in [offset(), group()] {
        let value = record.value();
        let read = GroupRecord::decode(&record.key(), value.as_deref());
        assert_eq!(read, Ok(Some(record.clone())));
        let tombstone = GroupRecord::decode(&record.key(), None).unwrap().unwrap();
        assert_eq!((tombstone.key(), tombstone.value()), (record.key(), None));
    }
}

/// Former builds wrote them so, and a topic had no id there.
#[test]
fn an_offset_of_version_3_is_read_too() {
    let value = b"\0\x03\0\0\0\0\0\0\0\x05\0\0\0\x02\0\x01m\0\0\0\0\0\0\0\x07";
    let read = GroupRecord::decode(&offset().key(), Some(value)).unwrap();
    let Some(GroupRecord::Offset { offset, .. }) = read else {
        panic!("{read:?}");
    };
    let expected = CommittedOffset {
        topic_id: TopicId::NONE,
        offset: Offset(5),
        leader_epoch: LeaderEpoch(2),
        metadata: "m".into(),
        commit_timestamp: Timestamp(7),
        expire_timestamp: None,
    };
    assert_eq!(offset, Some(expected));
}

/// As Kafka writes it: in version 1, which has no topic id and no epoch.
#[test]
fn an_offset_with_its_own_retention_is_stored_with_its_expiry_time() {
    let record = GroupRecord::Offset {
        group: "g".into(),
        topic: "t".into(),
        partition: 3,
        offset: Some(CommittedOffset {
            topic_id: TopicId::NONE,
            offset: Offset(5),
            leader_epoch: LeaderEpoch::NONE,
            metadata: "m".into(),
            commit_timestamp: Timestamp(7),
            expire_timestamp: Some(Timestamp(9)),
        }),
    };
    let value = record.value().unwrap();
    let bytes = b"\0\x01\0\0\0\0\0\0\0\x05\0\x01m\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x09";
    assert_eq!(value, bytes);
    let read = GroupRecord::decode(&record.key(), Some(&value));
    assert_eq!(read, Ok(Some(record)));
}

#[test]
fn an_unknown_kind_of_record_is_ignored_and_a_broken_record_is_an_error() {
    assert_eq!(GroupRecord::decode(b"\0\x09whatever", Some(b"")), Ok(None));
    let key = offset().key();
    let error = GroupRecord::decode(&key, Some(b"\0\x03\0\0")).unwrap_err();
    assert!(error.contains("offset"), "{error}");
    let error = GroupRecord::decode(&key, Some(b"\0\x09\0\0")).unwrap_err();
    assert!(error.contains("unknown"), "{error}");
}

/// As Kafka's tools compute it; the last one's hash is the smallest number.
#[test]
fn a_group_has_the_same_partition_as_in_kafka() {
    for (group, partition) in [
        ("", 0),
        ("g", 3),
        ("my-group", 12),
        ("polygenelubricants", 0),
    ] {
        assert_eq!(partition_of(group, 50), partition, "{group}");
    }
}

proptest! {
    #[test]
    fn no_bytes_make_the_decoder_panic(
        kind in 0u8..4,
        version in 3u8..5,
        key in proptest::collection::vec(any::<u8>(), 0..40),
        value in proptest::option::of(proptest::collection::vec(any::<u8>(), 0..80)),
    ) {
        let key = [&[0, kind][..], &key].concat();
        let value = value.map(|value| [&[0, version][..], &value].concat());
        let _ = GroupRecord::decode(&key, value.as_deref());
    }
}

/// The code for one offset of `t`, in a transaction of this producer. `None`: it is written.
fn commit_in_transaction(
    shard: &mut GroupShard<u32>,
    producer_id: i64,
    partition: i32,
) -> Option<ErrorCode> {
    let request = Request::Commit(CommitRequest {
        group: "g".into(),
        generation: -1,
        offsets: vec![NewOffset {
            topic: "t".into(),
            topic_id: TopicId::NONE,
            partition,
            offset: Offset(1),
            leader_epoch: LeaderEpoch::NONE,
            metadata: "".into(),
        }],
        transaction: Some(Transaction {
            transactional_id: "p".into(),
            producer: ProducerIdentity {
                id: producer_id,
                epoch: 0,
            },
            version: TransactionVersion::V2,
        }),
        ..CommitRequest::default()
    });
    match shard.handle(Now::at(0), request, 0).remove(0) {
        Effect::Answer {
            answer: Answer::Commit(CommitAnswer(codes)),
            ..
        } => Some(codes[0]),
        Effect::WriteInTransaction {
            records, purpose, ..
        } => {
            shard.replay_pending(producer_id, &records[0]);
            shard.written(Now::at(0), purpose, Ok(()));
            None
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn pending_offsets_count_in_the_limit_until_their_marker() {
    let mut shard: GroupShard<u32> = GroupShard::new(settings());
    // As if other groups had the rest.
    shard.context.offsets = OFFSETS_MAX - 2;
    let full = Some(ErrorCode::InvalidCommitOffsetSize);
    assert_eq!(commit_in_transaction(&mut shard, 7, 0), None);
    assert_eq!(commit_in_transaction(&mut shard, 8, 0), None);
    assert_eq!(commit_in_transaction(&mut shard, 9, 0), full);
    assert_eq!(commit_in_transaction(&mut shard, 7, 1), full);
    assert_eq!(commit_in_transaction(&mut shard, 7, 0), None);
    shard.replay_marker(7, Outcome::Commit);
    assert_eq!(shard.context.offsets, OFFSETS_MAX);
    shard.replay_marker(8, Outcome::Abort);
    assert_eq!(shard.context.offsets, OFFSETS_MAX - 1);
    assert!(shard.transactions.is_empty());
}
