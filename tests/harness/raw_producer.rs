//! A transactional producer of either protocol, one request at a time.

use std::collections::BTreeMap;
use std::time::Duration;

use klamm_model::{ErrorCode, Offset, Outcome, ProducerIdentity, TransactionVersion};
use klamm_protocol::add_partitions_to_txn::AddPartitionsToTxnTopic;
use klamm_protocol::txn_offset_commit::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use klamm_protocol::{
    add_offsets_to_txn, add_partitions_to_txn, describe_transactions, end_txn, init_producer_id,
    produce, txn_offset_commit,
};
use klamm_record::ProducerStamp;

use crate::batches;
use crate::raw_cluster::{RawCluster, Role};
use crate::requests::{ACKS_ALL, only_result, produce_request};

/// The coordinators' topic.
pub const STATE_TOPIC: &str = "__transaction_state";
/// The variable for its number of partitions.
pub const STATE_PARTITIONS: &str = "KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS";
pub const PROTOCOLS: [TransactionVersion; 2] = [TransactionVersion::V1, TransactionVersion::V2];

/// It repeats each request until the answer is final, as Kafka's clients do.
#[derive(Clone)]
pub struct RawProducer {
    cluster: RawCluster,
    pub id: String,
    pub protocol: TransactionVersion,
    pub identity: ProducerIdentity,
    /// The next sequence number of each partition in this epoch.
    sequences: BTreeMap<(String, i32), i32>,
}

impl RawProducer {
    /// InitProducerId, which fences earlier producers with this transactional id.
    pub fn init(
        cluster: &RawCluster,
        id: &str,
        protocol: TransactionVersion,
        timeout: Duration,
    ) -> RawProducer {
        let request = init_producer_id::Request {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: timeout.as_millis() as i32,
            ..Default::default()
        };
        let role = Role::TransactionCoordinator(id);
        let answer = cluster.call::<init_producer_id::Api>(role, 5, &request, |it| it.error_code);
        assert_eq!(answer.error_code, ErrorCode::None, "{id}");
        RawProducer {
            cluster: cluster.clone(),
            id: id.into(),
            protocol,
            identity: ProducerIdentity {
                id: answer.producer_id,
                epoch: answer.producer_epoch,
            },
            sequences: BTreeMap::new(),
        }
    }

    pub fn coordinator(&self) -> Role<'_> {
        Role::TransactionCoordinator(&self.id)
    }

    /// The version of Produce for its protocol.
    pub fn produce_version(&self) -> i16 {
        self.by_protocol(11, 12)
    }

    /// The version of EndTxn for its protocol.
    pub fn end_version(&self) -> i16 {
        self.by_protocol(4, 5)
    }

    fn by_protocol(&self, first: i16, second: i16) -> i16 {
        match self.protocol {
            TransactionVersion::V1 => first,
            TransactionVersion::V2 => second,
        }
    }

    /// Adds partition 0 of the topic to the transaction, if its protocol has a request for that.
    pub fn add(&self, topic: &str) {
        if self.protocol == TransactionVersion::V2 {
            return;
        }
        let request = add_partitions_to_txn::Request {
            transactional_id: self.id.clone(),
            producer_id: self.identity.id,
            producer_epoch: self.identity.epoch,
            topics: vec![AddPartitionsToTxnTopic {
                name: topic.into(),
                partitions: vec![0],
            }],
        };
        let code = |it: &add_partitions_to_txn::Response| it.results[0].results[0].error_code;
        let role = self.coordinator();
        let answer = (self.cluster).call::<add_partitions_to_txn::Api>(role, 3, &request, code);
        assert_eq!(code(&answer), ErrorCode::None, "{}", self.id);
    }

    /// The request that writes the next record to partition 0.
    pub fn produce_request(&self, topic: &str, value: &str) -> produce::Request {
        let stamp = ProducerStamp {
            producer_id: self.identity.id,
            producer_epoch: self.identity.epoch,
            base_sequence: *self.sequences.get(&(topic.into(), 0)).unwrap_or(&0),
        };
        produce::Request {
            transactional_id: Some(self.id.clone()),
            ..produce_request(topic, 0, ACKS_ALL, batches::transactional(value, stamp))
        }
    }

    /// Sends a record to partition 0, without [`Self::add`].
    pub fn try_produce(&mut self, topic: &str, value: &str) -> ErrorCode {
        let request = self.produce_request(topic, value);
        let code = |response: &produce::Response| only_result(response.clone()).error_code;
        let (leader, version) = (Role::Leader(topic, 0), self.produce_version());
        let answer = (self.cluster).call::<produce::Api>(leader, version, &request, code);
        if code(&answer) == ErrorCode::None {
            *self.sequences.entry((topic.into(), 0)).or_default() += 1;
        }
        code(&answer)
    }

    /// Writes a record to partition 0 of each topic in the transaction, which must work.
    pub fn write(&mut self, topics: &[&str], value: &str) {
        for topic in topics {
            self.add(topic);
            let code = self.try_produce(topic, value);
            assert_eq!(code, ErrorCode::None, "{}: {value} to {topic}", self.id);
        }
    }

    /// Adds a group's offset of partition 0 to the transaction, as no member of the group. It must work.
    pub fn send_offset(&self, group: &str, topic: &str, offset: i64) {
        if self.protocol == TransactionVersion::V1 {
            self.add_group(group);
        }
        let request = txn_offset_commit::Request {
            transactional_id: self.id.clone(),
            group_id: group.into(),
            producer_id: self.identity.id,
            producer_epoch: self.identity.epoch,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: topic.into(),
                partitions: vec![TxnOffsetCommitRequestPartition {
                    committed_offset: Offset(offset),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let code = |it: &txn_offset_commit::Response| it.topics[0].partitions[0].error_code;
        let (role, version) = (Role::GroupCoordinator(group), self.by_protocol(4, 5));
        let answer = (self.cluster).call::<txn_offset_commit::Api>(role, version, &request, code);
        assert_eq!(code(&answer), ErrorCode::None, "{}", self.id);
    }

    fn add_group(&self, group: &str) {
        let request = add_offsets_to_txn::Request {
            transactional_id: self.id.clone(),
            producer_id: self.identity.id,
            producer_epoch: self.identity.epoch,
            group_id: group.into(),
        };
        let code = |it: &add_offsets_to_txn::Response| it.error_code;
        let role = self.coordinator();
        let answer = (self.cluster).call::<add_offsets_to_txn::Api>(role, 4, &request, code);
        assert_eq!(answer.error_code, ErrorCode::None, "{}", self.id);
    }

    pub fn end_request(&self, outcome: Outcome) -> end_txn::Request {
        end_txn::Request {
            transactional_id: self.id.clone(),
            producer_id: self.identity.id,
            producer_epoch: self.identity.epoch,
            committed: outcome == Outcome::Commit,
        }
    }

    /// EndTxn. In the second protocol the producer has a new epoch afterwards.
    pub fn try_end(&mut self, outcome: Outcome) -> ErrorCode {
        let (role, request) = (self.coordinator(), self.end_request(outcome));
        let version = self.end_version();
        let answer =
            (self.cluster).call::<end_txn::Api>(role, version, &request, |it| it.error_code);
        if answer.error_code == ErrorCode::None && self.protocol == TransactionVersion::V2 {
            self.identity = ProducerIdentity {
                id: answer.producer_id,
                epoch: answer.producer_epoch,
            };
            self.sequences.clear();
        }
        answer.error_code
    }

    /// The same, which must work.
    pub fn end(&mut self, outcome: Outcome) {
        let code = self.try_end(outcome);
        assert_eq!(code, ErrorCode::None, "{}: {outcome:?}", self.id);
    }

    /// The state of its transactional id, by Kafka's name.
    pub fn state(&self) -> String {
        let request = describe_transactions::Request {
            transactional_ids: vec![self.id.clone()],
        };
        let code = |it: &describe_transactions::Response| it.transaction_states[0].error_code;
        let role = self.coordinator();
        let answer = (self.cluster).call::<describe_transactions::Api>(role, 0, &request, code);
        answer.transaction_states[0].transaction_state.clone()
    }
}
