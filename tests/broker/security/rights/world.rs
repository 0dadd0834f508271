//! The topics, groups and transactions that the probes name, on Klamm or on Apache Kafka. The ACLs of the tests are for
//! names that begin with `p-`.

use std::collections::BTreeMap;

use klamm::model::{ErrorCode, Offset, ProducerIdentity, TopicId};
use klamm::protocol::{
    Api, add_partitions_to_txn, consumer_group_describe, consumer_group_heartbeat,
    find_coordinator, init_producer_id, offset_commit, produce,
};
use klamm_harness::requests::{ACKS_ALL, produce_request};
use klamm_harness::wire::Wire;
use klamm_harness::{batches, eventually};
use serde_json::{Value, to_value};

use super::answers::{codes, when_ready};

pub const ORDERS: &str = "p-orders";
pub const OTHER: &str = "q-other";
/// The name of no topic, group or transactional id.
pub const MISSING: &str = "p-missing";
/// An existing topic, one outside of the ACLs' prefix, and a missing one.
pub const TOPICS: [&str; 3] = [ORDERS, OTHER, MISSING];
/// Topics that probes change.
pub const ALTERED: &str = "p-altered";
pub const CREATED: &str = "p-created";
pub const DELETED: &str = "p-deleted";
pub const DELETED_BY_ID: &str = "p-deleted-by-id";

/// Groups without members, with offsets of [`ORDERS`] and [`OTHER`].
pub const GROUP: &str = "p-group";
pub const OTHER_GROUP: &str = "q-group";
pub const DELETED_GROUP: &str = "p-deleted-group";
/// A group in the consumer protocol, whose member has [`ORDERS`].
pub const CONSUMERS: &str = "p-consumers";

/// Transactional ids with an open transaction.
pub const OPEN: &str = "p-open";
pub const ENDED: &str = "p-ended";
pub const OTHER_ID: &str = "q-id";

/// What is always there, and so counts in a listing.
pub const LISTED: [&str; 7] = [ORDERS, OTHER, GROUP, OTHER_GROUP, CONSUMERS, OPEN, OTHER_ID];
pub const UNKNOWN_ID: TopicId = TopicId(uuid::Uuid::from_u128(77));

pub struct World {
    pub admin: Wire,
    pub ids: BTreeMap<&'static str, TopicId>,
    pub producers: BTreeMap<&'static str, ProducerIdentity>,
    /// The number of resets.
    pub round: i32,
}

impl World {
    /// `admin` is a super user's connection to the Kafka listener.
    pub fn new(admin: Wire) -> World {
        let mut world = World {
            admin,
            ids: BTreeMap::new(),
            producers: BTreeMap::new(),
            round: 0,
        };
        for topic in [ORDERS, OTHER, ALTERED] {
            world.create(topic);
            let batch = batches::batch(&["secret"]);
            world.succeed::<produce::Api>(11, &produce_request(topic, 0, ACKS_ALL, batch));
        }
        for key_type in [
            find_coordinator::KEY_GROUP,
            find_coordinator::KEY_TRANSACTION,
        ] {
            let find = with!(find_coordinator::Request, key_type: key_type, coordinator_keys: vec![GROUP.into()]);
            world.succeed::<find_coordinator::Api>(4, &find);
        }
        world.commit(OTHER_GROUP);
        world.begin(OTHER_ID);
        world.reset();
        world
    }

    /// Restores what probes have deleted or ended.
    pub fn reset(&mut self) {
        self.round += 1;
        self.admin.delete_topic(CREATED);
        eventually("the topic is deleted", || {
            self.admin.topic(CREATED).topic_id == TopicId::NONE
        });
        for topic in [DELETED, DELETED_BY_ID] {
            self.create(topic);
        }
        for group in [GROUP, DELETED_GROUP] {
            self.commit(group);
        }
        for id in [OPEN, ENDED] {
            self.begin(id);
        }
        self.join();
    }

    /// A topic id in a summary. `None` for the nil id.
    pub fn name_of_id(&self, id: &Value) -> Option<String> {
        let id: TopicId = serde_json::from_value(id.clone()).unwrap();
        let known = self.ids.iter().find(|(_, known)| **known == id);
        (id != TopicId::NONE).then(|| format!("#{}", known.map_or("id", |(name, _)| name)))
    }

    fn succeed<A: Api>(&mut self, version: i16, request: &A::Request) -> A::Response {
        let response = when_ready::<A>(&mut self.admin, Some(version), request);
        assert!(
            codes(&to_value(&response).unwrap()).is_empty(),
            "{response:?}"
        );
        response
    }

    fn create(&mut self, topic: &'static str) {
        let created = self.admin.try_create_topic(topic, 1, &[]);
        if created.error_code != ErrorCode::TopicAlreadyExists {
            assert_eq!(created.error_code, ErrorCode::None);
            self.ids.insert(topic, created.topic_id);
            eventually("the topic is known", || {
                self.admin.topic(topic).topic_id == created.topic_id
            });
        }
    }

    fn commit(&mut self, group: &str) {
        let request = commit_request(group, &[ORDERS, OTHER].map(|name| (name, TopicId::NONE)));
        self.succeed::<offset_commit::Api>(8, &request);
    }

    fn begin(&mut self, id: &'static str) {
        let given = self.succeed::<init_producer_id::Api>(4, &init_request(Some(id)));
        let producer = ProducerIdentity {
            id: given.producer_id,
            epoch: given.producer_epoch,
        };
        self.producers.insert(id, producer);
        self.succeed::<add_partitions_to_txn::Api>(3, &self.add_request(id, &[ORDERS, OTHER]));
    }

    /// Joins anew, so that the member's session lasts.
    fn join(&mut self) {
        let join = with!(consumer_group_heartbeat::Request, group_id: CONSUMERS.into(), member_id: "member".into(),
            rebalance_timeout_ms: 60_000, subscribed_topic_names: Some(vec![ORDERS.into()]),
            topic_partitions: Some(Vec::new()));
        let describe = with!(consumer_group_describe::Request, group_ids: vec![CONSUMERS.into()]);
        eventually("the member has its target", || {
            self.succeed::<consumer_group_heartbeat::Api>(1, &join);
            let described = self.succeed::<consumer_group_describe::Api>(1, &describe);
            let member = &described.groups[0].members[0];
            !member.target_assignment.topic_partitions.is_empty()
        });
    }

    /// Adds partition 0 of these topics to the open transaction of this id.
    pub fn add_request(&self, id: &str, topics: &[&str]) -> add_partitions_to_txn::Request {
        let topic = |name: &&str| add_partitions_to_txn::AddPartitionsToTxnTopic {
            name: name.to_string(),
            partitions: vec![0],
        };
        add_partitions_to_txn::Request {
            transactional_id: id.into(),
            producer_id: self.producers[id].id,
            producer_epoch: self.producers[id].epoch,
            topics: topics.iter().map(topic).collect(),
        }
    }
}

pub fn init_request(id: Option<&str>) -> init_producer_id::Request {
    with!(init_producer_id::Request, transactional_id: id.map(Into::into), transaction_timeout_ms: 600_000)
}

/// Commits an offset of each topic's partition 0, without being a member.
pub fn commit_request(group: &str, topics: &[(&str, TopicId)]) -> offset_commit::Request {
    let topic = |(name, id): &(&str, TopicId)| offset_commit::OffsetCommitRequestTopic {
        name: name.to_string(),
        topic_id: *id,
        partitions: vec![
            with!(offset_commit::OffsetCommitRequestPartition, committed_offset: Offset(1)),
        ],
    };
    with!(offset_commit::Request, group_id: group.into(), topics: topics.iter().map(topic).collect())
}
