//! A member that sends single requests in Kafka's encoding.

use std::ops::RangeInclusive;

use crate::{GROUP, TOPIC};
use klamm::model::queue::AcknowledgeType;
use klamm::model::{ErrorCode, Offset, TopicId};
use klamm::protocol::share_acknowledge::{
    self, AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use klamm::protocol::{find_coordinator, share_fetch, share_group_heartbeat};
use klamm_harness::wire::Wire;
use klamm_harness::{Broker, batches, eventually};

/// Offsets with their delivery count.
pub type Acquired = Vec<(RangeInclusive<i64>, i16)>;

pub struct Member {
    pub wire: Wire,
    pub epoch: i32,
    pub partition: i32,
    pub mode: i8,
    /// That of the partition in the last fetch.
    pub error: ErrorCode,
    id: String,
    topic_id: TopicId,
}

impl Member {
    pub fn join(broker: &Broker, id: &str) -> Member {
        let mut wire = broker.connect_kafka();
        wire.call::<find_coordinator::Api>(&find_coordinator::Request {
            coordinator_keys: vec![GROUP.into()],
            ..Default::default()
        });
        let mut member = Member::new(wire, id);
        eventually("the member has joined", || {
            member.heartbeat(0).assignment.is_some()
        });
        member
    }

    /// Fetches from one node of a cluster. Another member must have joined the group.
    pub fn at(address: &str) -> Member {
        Member::new(Wire::kafka(address.parse().unwrap()).unwrap(), address)
    }

    fn new(mut wire: Wire, id: &str) -> Member {
        Member {
            topic_id: wire.topic(TOPIC).topic_id,
            wire,
            epoch: 0,
            partition: 0,
            mode: share_fetch::RECORD_LIMIT,
            error: ErrorCode::None,
            id: id.into(),
        }
    }

    pub fn heartbeat(&mut self, member_epoch: i32) -> share_group_heartbeat::Response {
        self.wire
            .call::<share_group_heartbeat::Api>(&share_group_heartbeat::Request {
                group_id: GROUP.into(),
                member_id: self.id.clone(),
                member_epoch,
                rack_id: None,
                subscribed_topic_names: Some(vec![TOPIC.into()]),
            })
    }

    /// Waits for records.
    pub fn fetch(&mut self, max: i32) -> Acquired {
        let mut acquired = Acquired::new();
        eventually("there are records", || {
            acquired = self.poll(max, 500);
            !acquired.is_empty()
        });
        acquired
    }

    pub fn gets_nothing(&mut self) -> bool {
        self.poll(1, 0).is_empty()
    }

    pub fn poll(&mut self, max_records: i32, max_wait_ms: i32) -> Acquired {
        let request = share_fetch::Request {
            group_id: Some(GROUP.into()),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms,
            max_records,
            share_acquire_mode: self.mode,
            topics: self.topics(Vec::new()),
            ..Default::default()
        };
        self.epoch += 1;
        let response = self.wire.call::<share_fetch::Api>(&request);
        assert_eq!(response.error_code, ErrorCode::None);
        let data = &response.responses[0].partitions[0];
        self.error = data.error_code;
        let sent = batches::records(&data.records.0);
        Vec::from_iter(data.acquired_records.iter().map(|it| {
            let offsets = it.first_offset.0..=it.last_offset.0;
            assert_eq!(
                sent.iter().filter(|it| offsets.contains(&it.0)).count(),
                offsets.clone().count()
            );
            (offsets, it.delivery_count)
        }))
    }

    #[track_caller]
    pub fn acknowledge(&mut self, offsets: RangeInclusive<i64>, kind: AcknowledgeType) {
        assert_eq!(
            self.try_acknowledge(offsets, &[kind as i8]),
            ErrorCode::None
        );
    }

    pub fn try_acknowledge(&mut self, offsets: RangeInclusive<i64>, types: &[i8]) -> ErrorCode {
        let batch = AcknowledgementBatch {
            first_offset: Offset(*offsets.start()),
            last_offset: Offset(*offsets.end()),
            acknowledge_types: types.into(),
        };
        let request = share_acknowledge::Request {
            group_id: Some(GROUP.into()),
            member_id: Some(self.id.clone()),
            share_session_epoch: self.epoch,
            is_renew_ack: false,
            topics: self.topics(vec![batch]),
        };
        self.epoch += 1;
        let response = self.wire.call::<share_acknowledge::Api>(&request);
        response
            .responses
            .first()
            .map_or(response.error_code, |it| it.partitions[0].error_code)
    }

    fn topics(&self, acknowledgement_batches: Vec<AcknowledgementBatch>) -> Vec<AcknowledgeTopic> {
        vec![AcknowledgeTopic {
            topic_id: self.topic_id,
            partitions: vec![AcknowledgePartition {
                partition_index: self.partition,
                acknowledgement_batches,
            }],
        }]
    }
}
