//! [`Topic`]: a topic's first partition, as Kafka's clients see it. Each record's value names its offset.

use std::net::SocketAddr;
use std::ops::Range;

use bytes::Bytes;
use klamm::model::{BrokerId, ErrorCode, LeaderEpoch, Timestamp, TopicId};
use klamm::protocol::describe_remote::{self, RemotePartition};
use klamm::protocol::fetch::{self, PartitionData};
use klamm::protocol::offset_for_leader_epoch::{
    self as epochs, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use klamm::protocol::produce;
use klamm_harness::raw_cluster::{RawCluster, Role};
use klamm_harness::requests::{
    ACKS_ALL, fetch_request, only_partition, only_result, produce_request,
};
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, batches};
use klamm_record::{BatchBuilder, Codec, ProducerStamp};

use crate::poll;

// The special timestamps of ListOffsets.
pub const END: i64 = -1;
pub const START: i64 = -2;
pub const NEWEST: i64 = -3;
pub const LOCAL_START: i64 = -4;
pub const LAST_UPLOADED: i64 = -5;
pub const FIRST_PENDING: i64 = -6;

pub const VALUE_BYTES: usize = 1000;

/// The timestamp of an old record: 2020-01-01T00:00:00Z, and a second for each offset.
pub fn old(offset: i64) -> i64 {
    (1_577_836_800 + offset) * 1000
}

pub fn value(offset: i64) -> String {
    format!("{offset:<VALUE_BYTES$}")
}

/// The offsets of fetched records, whose values must be right.
pub fn offsets(data: &PartitionData) -> Vec<i64> {
    let records = batches::records(&data.records.0).into_iter();
    let checked =
        records.inspect(|(offset, it)| assert_eq!(String::from_utf8_lossy(it), value(*offset)));
    checked.map(|it| it.0).collect()
}

pub struct Topic {
    pub name: &'static str,
    pub id: TopicId,
    cluster: RawCluster,
    native: Vec<SocketAddr>,
}

impl Topic {
    pub fn of(cluster: &Cluster, name: &'static str) -> Topic {
        let mut topic = Topic {
            name,
            id: TopicId::NONE,
            cluster: RawCluster::of(cluster),
            native: cluster
                .nodes()
                .iter()
                .map(|it| it.address.parse().unwrap())
                .collect(),
        };
        topic.id = poll(|| topic.wire().topic(name), |it| it.error_code.is_ok()).topic_id;
        topic
    }

    fn leader(&self) -> Role<'_> {
        Role::Leader(self.name, 0)
    }

    fn leader_id(&self) -> BrokerId {
        match self.native.len() {
            1 => BrokerId(1),
            _ => self.cluster.find(self.leader()),
        }
    }

    /// A connection to the leader.
    pub fn wire(&self) -> Wire {
        let mut wire = None;
        poll(
            || Wire::kafka(self.cluster.address(self.leader_id())).map(|it| wire = Some(it)),
            Result::is_ok,
        )
        .unwrap();
        wire.unwrap()
    }

    /// Returns the batch's offset.
    #[track_caller]
    pub fn append(&self, batch: Bytes) -> i64 {
        let request = produce_request(self.name, 0, ACKS_ALL, batch);
        let code = |it: &produce::Response| only_result(it.clone()).error_code;
        let result =
            only_result(
                self.cluster
                    .call::<produce::Api>(self.leader(), 11, &request, code),
            );
        assert_eq!(result.error_code, ErrorCode::None, "{result:?}");
        result.base_offset.0
    }

    /// Writes a record with a key, or a tombstone.
    pub fn set(&self, key: &str, value: Option<&str>) {
        let mut batch = BatchBuilder::default();
        batch.append(
            Timestamp::now(),
            Some(key.as_bytes()),
            value.map(str::as_bytes),
            &[],
        );
        self.append(batch.build(Codec::None, ProducerStamp::NONE).unwrap());
    }

    /// Writes one batch, which must get these offsets. `time` gives the timestamp for each.
    #[track_caller]
    pub fn write(&self, offsets: Range<i64>, time: impl Fn(i64) -> i64) {
        let values = Vec::from_iter(offsets.clone().map(value));
        let records = Vec::from_iter(
            offsets
                .clone()
                .map(time)
                .zip(values.iter().map(String::as_str)),
        );
        assert_eq!(
            self.append(batches::timed(&records)),
            offsets.start,
            "{}",
            self.name
        );
    }

    /// After old records, they begin a new segment.
    #[track_caller]
    pub fn write_recent(&self, offsets: Range<i64>) {
        let now = Timestamp::now().0;
        self.write(offsets, |_| now);
    }

    /// Writes old records, and waits for their upload. Each ten of them become one object.
    #[track_caller]
    pub fn write_objects(&self, offsets: Range<i64>) {
        for first in offsets.clone().step_by(10) {
            self.write(first..offsets.end.min(first + 10), old);
            self.await_uploaded();
        }
    }

    /// The same, and waits until the leader has deleted them.
    #[track_caller]
    pub fn write_cold(&self, offsets: Range<i64>) {
        self.write_objects(offsets.clone());
        self.await_offset(LOCAL_START, offsets.end);
    }

    /// Waits until the leader reports such a state.
    #[track_caller]
    pub fn await_state(&self, holds: impl Fn(&RemotePartition) -> bool) -> RemotePartition {
        let request = describe_remote::Request {
            topic: Some(self.name.into()),
        };
        let describe = || {
            let BrokerId(leader) = self.leader_id();
            let response = Wire::connect(self.native[leader as usize - 1])
                .ok()?
                .call::<describe_remote::Api>(&request);
            response.partitions.into_iter().find(|it| it.partition == 0)
        };
        poll(describe, |it| it.as_ref().is_some_and(&holds)).unwrap()
    }

    #[track_caller]
    pub fn await_uploaded(&self) {
        let end = self.offset(END);
        self.await_state(|it| it.uploaded_to.0 >= end && it.borrowed_offsets == 0);
    }

    /// ListOffsets.
    #[track_caller]
    pub fn offset(&self, time: i64) -> i64 {
        poll(
            || self.wire().offset_at(self.name, Timestamp(time)),
            |it| it.error_code.is_ok(),
        )
        .offset
        .0
    }

    #[track_caller]
    pub fn await_offset(&self, time: i64, offset: i64) {
        poll(|| self.offset(time), |it| *it == offset);
    }

    /// OffsetForLeaderEpoch.
    pub fn end_of_epoch(&self, leader_epoch: LeaderEpoch) -> (LeaderEpoch, i64) {
        let partitions = vec![OffsetForLeaderPartition {
            leader_epoch,
            ..Default::default()
        }];
        let topics = vec![OffsetForLeaderTopic {
            topic: self.name.into(),
            partitions,
        }];
        let request = epochs::Request {
            topics,
            ..Default::default()
        };
        let only = |it: &epochs::Response| it.topics[0].partitions[0].clone();
        let end = only(
            &self
                .cluster
                .call::<epochs::Api>(self.leader(), 4, &request, |it| only(it).error_code),
        );
        (end.leader_epoch, end.end_offset.0)
    }

    /// Followers answer it too, since it names a rack.
    pub fn fetch_request(&self, from: i64) -> fetch::Request {
        fetch::Request {
            min_bytes: 1,
            max_wait_ms: 100,
            rack_id: "elsewhere".into(),
            ..fetch_request(self.name, 0, from)
        }
    }

    /// Asks until a node that serves the partition returns records or an error.
    #[track_caller]
    pub fn fetch_from(&self, connect: impl Fn() -> Wire, from: i64) -> PartitionData {
        let fetch = || only_partition(connect().call::<fetch::Api>(&self.fetch_request(from)));
        poll(fetch, |it| match it.error_code {
            ErrorCode::None => !it.records.0.is_empty(),
            code => code == ErrorCode::KafkaStorageError || !code.is_retriable(),
        })
    }

    #[track_caller]
    pub fn fetch(&self, from: i64) -> PartitionData {
        self.fetch_from(|| self.wire(), from)
    }

    /// The log has exactly these records.
    #[track_caller]
    pub fn assert_has(&self, expected: Range<i64>) {
        assert_eq!(
            self.offset(START)..self.offset(END),
            expected,
            "{}",
            self.name
        );
        self.assert_serves(|| self.wire(), expected);
    }

    /// The same on any replica.
    #[track_caller]
    pub fn assert_serves(&self, connect: impl Fn() -> Wire, expected: Range<i64>) {
        let mut next = expected.start;
        while next < expected.end {
            let data = self.fetch_from(&connect, next);
            let context = format!("{} from {next}", self.name);
            assert_eq!(
                (data.error_code, data.log_start_offset.0),
                (ErrorCode::None, expected.start),
                "{context}"
            );
            let read = Vec::from_iter(offsets(&data).into_iter().filter(|it| *it >= next));
            let end = read.last().expect(&context) + 1;
            assert_eq!(read, Vec::from_iter(next..end), "{context}");
            next = end;
        }
        assert_eq!(next, expected.end, "{}", self.name);
    }
}
