//! The committed offsets of the groups that this node coordinates, and the ends of their partitions. The metrics and the
//! history are made from them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use crate::Broker;
use klamm_api::{Coordinators, Replicas};
use klamm_client::TopicPartition;
use klamm_engine::group::{
    Answer, FetchAnswer, FetchRequest, GroupProtocol, ListedGroup, MemberId, Request,
};
use klamm_model::{BrokerId, Collect, Offset, Timestamp};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;

/// How long to wait for the offsets of other nodes.
const LEADER_WAIT: Duration = Duration::from_secs(1);
/// They share the cost of waking their coordinator's thread, and leave room in its mailbox for clients.
pub const GROUPS_AT_ONCE: usize = 25;

/// A group that this node coordinates.
pub struct GroupOffsets {
    pub group: Arc<str>,
    pub protocol: GroupProtocol,
    pub members: usize,
    /// A hash of its members' ids.
    pub membership: u64,
    /// As Kafka names it.
    pub state: &'static str,
    /// What it has committed.
    pub offsets: FetchAnswer,
}

/// The groups of this node.
pub struct Groups {
    pub all: Vec<GroupOffsets>,
    /// The high watermarks of their partitions, as far as they are known.
    pub ends: BTreeMap<TopicPartition, Offset>,
}

/// Asks the coordinators of this node, and the leaders of partitions that have no in-sync replica here.
pub async fn collect(broker: &Broker) -> Groups {
    let all = committed_offsets(&broker.context.coordinators).await;
    let (mut ends, elsewhere) = local_ends(&broker.context.replicas, &all);
    // One leader that doesn't answer must not hide the others.
    let asked = elsewhere.into_values().map(|partitions| async {
        let admin = broker.client.admin();
        let found = timeout(LEADER_WAIT, admin.find_offsets(partitions));
        found.await.ok()
    });
    let found = join_all(asked).await.into_iter().flatten().flatten();
    ends.extend(found.filter_map(|(partition, end)| Some((partition, end.ok()?))));
    Groups { all, ends }
}

/// The partitions to ask each leader for.
type ByLeader = BTreeMap<BrokerId, BTreeMap<TopicPartition, Timestamp>>;

fn local_ends(
    replicas: &Replicas,
    groups: &[GroupOffsets],
) -> (BTreeMap<TopicPartition, Offset>, ByLeader) {
    let (image, directory) = (replicas.cluster.image(), replicas.partitions.current());
    let (mut ends, mut elsewhere) = (BTreeMap::new(), ByLeader::new());
    for (name, offsets) in groups.iter().flat_map(|group| &group.offsets.0) {
        let (topic, local) = (image.topic_by_name(name), directory.topic_of(&image, name));
        for index in offsets.iter().map(|offset| offset.partition) {
            let Some(partition) = topic.and_then(|topic| topic.partition(index)) else {
                continue;
            };
            let replica = local.and_then(|local| local.partitions.get(&index));
            let running = replica.filter(|replica| replica.role().is_some());
            let is_in_sync = partition.isr.contains(&replicas.cluster.node);
            if let Some(replica) = running.filter(|_| is_in_sync) {
                ends.insert((name.clone(), index), replica.gauges().high_watermark());
            } else if partition.leader != BrokerId::NONE {
                let of_leader = elsewhere.entry(partition.leader).or_default();
                of_leader.insert((name.clone(), index), LATEST_TIMESTAMP);
            }
        }
    }
    (ends, elsewhere)
}

async fn committed_offsets(coordinators: &Coordinators) -> Vec<GroupOffsets> {
    let mut groups = Vec::new();
    for answer in coordinators.groups.ask_all(Request::List).await {
        let Ok(Answer::Listed(listed)) = answer else {
            continue;
        };
        for listed in listed.chunks(GROUPS_AT_ONCE) {
            let asked = listed.iter().map(|group| offsets_of(coordinators, group));
            groups.extend(join_all(asked).await.into_iter().flatten());
        }
    }
    groups
}

async fn offsets_of(coordinators: &Coordinators, group: &ListedGroup) -> Option<GroupOffsets> {
    let members = members_of(coordinators, group).await;
    let request = Request::Fetch(FetchRequest {
        group: group.group.clone(),
        member: None,
        epoch: -1,
        partitions: None,
        stability: Default::default(),
        image: coordinators.cluster.image(),
    });
    let Ok(Answer::Fetch(offsets)) = coordinators.groups.ask(&group.group.0, request).await else {
        return None;
    };
    Some(GroupOffsets {
        group: group.group.0.clone(),
        protocol: group.protocol,
        members: members.len(),
        membership: BuildHasherDefault::<DefaultHasher>::new().hash_one(members),
        state: group.state,
        offsets,
    })
}

async fn members_of(coordinators: &Coordinators, group: &ListedGroup) -> BTreeSet<MemberId> {
    let request = match group.protocol {
        _ if group.state == "Empty" => return BTreeSet::new(),
        GroupProtocol::Classic => Request::Describe(group.group.clone()),
        GroupProtocol::Consumer => Request::DescribeConsumers(group.group.clone()),
        GroupProtocol::Share => Request::DescribeShare(group.group.clone()),
        GroupProtocol::Streams => {
            Request::DescribeStreams(group.group.clone(), coordinators.cluster.image())
        }
    };
    match coordinators.groups.ask(&group.group.0, request).await {
        Ok(Answer::Described(Ok(it))) => it.members.into_iter().map(|it| it.member).collect_set(),
        Ok(Answer::ConsumersDescribed(Ok(it))) => {
            it.members.into_iter().map(|it| it.member).collect_set()
        }
        _ => BTreeSet::new(),
    }
}
