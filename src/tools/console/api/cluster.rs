//! The overview of the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::timeout;

use super::integrity::{Integrity, Scrub};
use super::jobs;
use super::topics::is_internal;
use super::values::{Nothing, Traffic, ids};
use crate::call::{Call, Changed};
use crate::error::Result;
use klamm_client::Election;
use klamm_engine::metadata::Broker;
use klamm_inspect::commands::Command;
use klamm_inspect::usage::Usage;
use klamm_model::{BrokerId, Operation, Resource, plural};
use klamm_protocol::describe_quorum::DescribedPartition;

const PLACEMENTS_MAX: usize = 120;
const TOPICS_NAMED_MAX: usize = 5;
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);
const DISK_PERCENT_MAX: u8 = 90;

/// It covers the topics that the caller may describe.
#[derive(Serialize, JsonSchema)]
pub struct Cluster {
    /// The most serious first.
    problems: Vec<Problem>,
    nodes: Vec<Node>,
    /// Null while no leader answers, and for a caller who may not describe the cluster.
    quorum: Option<Quorum>,
    /// Like the partitions, including internal ones.
    topics: usize,
    partitions: usize,
    /// The number of partitions whose preferred leader could lead, but doesn't.
    misplaced_leaders: usize,
    /// The first 120 partitions of the topics that aren't internal.
    placements: Vec<Placement>,
}

#[derive(Serialize, JsonSchema)]
struct Problem {
    /// Whether some records can't be written or read, and not only at risk.
    is_outage: bool,
    text: String,
    remedy: &'static str,
    /// Up to five of the topics that it concerns, internal ones last.
    topics: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
struct Node {
    id: i32,
    /// `up`, `down`, `slow`, or `unreachable` if the controller hasn't fenced it but it doesn't answer.
    state: &'static str,
    /// Why it is much slower than its peers; null if it isn't.
    slowness: Option<String>,
    is_controller: bool,
    rack: Option<String>,
    /// What it advertises, by the names of its listeners.
    addresses: BTreeMap<String, String>,
    replicas: usize,
    leaders: usize,
    traffic: Option<Traffic>,
    disk_percent: Option<u8>,
    /// Null if it doesn't answer, and for a caller who may not describe the cluster.
    scrub: Option<Scrub>,
}

#[derive(Serialize, JsonSchema)]
struct Quorum {
    leader: i32,
    term: i32,
    voters: Vec<Voter>,
}

#[derive(Serialize, JsonSchema)]
struct Voter {
    id: i32,
    /// The entries of the metadata log that it lacks; null if the leader hasn't heard from it.
    lag: Option<i64>,
}

#[derive(Serialize, JsonSchema)]
struct Placement {
    topic: String,
    partition: i32,
    leader: Option<i32>,
    replicas: Vec<i32>,
    in_sync: Vec<i32>,
}

/// The partitions that have some fault.
#[derive(Default)]
struct Faulty {
    partitions: usize,
    topic_count: usize,
    /// The first of them.
    topics: Vec<String>,
}

/// What one pass over the partitions finds.
#[derive(Default)]
struct Census {
    topics: usize,
    partitions: usize,
    /// The replicas and the leaders on each node.
    by_node: BTreeMap<BrokerId, (usize, usize)>,
    leaderless: Faulty,
    under_replicated: Faulty,
    /// Without internal topics, which get more replicas by themselves.
    unreplicated: Faulty,
    misplaced_leaders: usize,
    placements: Vec<Placement>,
}

pub async fn describe(call: &Call, _: Nothing) -> Result<Cluster> {
    let may_describe = call.may(Operation::Describe, Resource::CLUSTER);
    let quorum = async {
        let asked = may_describe.then(|| timeout(QUORUM_TIMEOUT, call.admin.describe_quorum()));
        asked?.await.ok()?.ok().map(Quorum::from)
    };
    let active = call.active_nodes();
    let (usage, quorum, integrity, jobs) = tokio::join!(
        Usage::of(&call.admin, &active, None),
        quorum,
        Integrity::of(call),
        jobs::problems(call)
    );
    let census = Census::take(call, &usage);
    let nodes = Vec::from_iter(
        call.image
            .brokers()
            .map(|it| Node::new(call, it, &census, &usage, &integrity)),
    );
    // While all nodes answer, a known controller that doesn't is only slow.
    let trusts_controller = !may_describe || usage.missing.is_empty();
    let has_quorum = quorum.is_some() || (call.controller != BrokerId::NONE && trusts_controller);
    let mut problems = problems(
        has_quorum,
        &nodes,
        &integrity,
        census.leaderless,
        census.under_replicated,
    );
    problems.extend(jobs.map(|text| Problem {
        is_outage: false,
        text,
        remedy: jobs::REMEDY,
        topics: Vec::new(),
    }));
    if nodes.len() > 1 {
        problems.extend(single_replicas(call, census.unreplicated));
    }
    Ok(Cluster {
        problems,
        nodes,
        quorum,
        topics: census.topics,
        partitions: census.partitions,
        misplaced_leaders: census.misplaced_leaders,
        placements: census.placements,
    })
}

impl Census {
    fn take(call: &Call, usage: &Usage) -> Census {
        let mut census = Census::default();
        let (internal, of_users): (Vec<_>, Vec<_>) = call
            .topics()
            .partition(|it| is_internal(call, it.name.as_str()));
        for topic in of_users.into_iter().chain(internal) {
            let name = topic.name.as_str();
            let (mut answerable, mut leaderless, mut under_replicated) = (0, 0, 0);
            census.topics += 1;
            census.partitions += topic.partitions.len();
            for (number, partition) in topic.partitions.numbered() {
                for replica in partition.replicas.iter() {
                    let (replicas, leaders) = census.by_node.entry(*replica).or_default();
                    *replicas += 1;
                    *leaders += usize::from(*replica == partition.leader);
                }
                answerable += usize::from(usage.brokers.contains_key(&partition.leader));
                leaderless += usize::from(partition.leader == BrokerId::NONE);
                under_replicated += usize::from(partition.isr.len() < partition.replicas.len());
                let preferred = partition
                    .replicas
                    .first()
                    .filter(|id| partition.isr.contains(id) && !call.image.is_slow(**id));
                census.misplaced_leaders +=
                    usize::from(preferred.is_some_and(|it| *it != partition.leader));
                if census.placements.len() < PLACEMENTS_MAX && !is_internal(call, name) {
                    census.placements.push(Placement {
                        topic: name.to_owned(),
                        partition: number,
                        leader: (partition.leader != BrokerId::NONE).then_some(partition.leader.0),
                        replicas: ids(&partition.replicas),
                        in_sync: ids(&partition.isr),
                    });
                }
            }
            // A leader whose log is offline stays the leader in the metadata, if it has no successor.
            leaderless += answerable.saturating_sub(usage.leaders(name));
            census.leaderless.add(name, leaderless);
            census.under_replicated.add(name, under_replicated);
            if !is_internal(call, name) {
                let partitions = topic.partitions.numbered();
                let single = partitions.filter(|(_, it)| it.replicas.len() == 1);
                census.unreplicated.add(name, single.count());
            }
        }
        census
    }
}

impl Faulty {
    fn add(&mut self, topic: &str, partitions: usize) {
        self.partitions += partitions;
        self.topic_count += usize::from(partitions > 0);
        if partitions > 0 && self.topics.len() < TOPICS_NAMED_MAX {
            self.topics.push(topic.to_owned());
        }
    }

    fn extent(&self) -> String {
        let partitions = plural(self.partitions, "partition");
        format!("{partitions} of {}", plural(self.topic_count, "topic"))
    }
}

impl Node {
    fn new(
        call: &Call,
        broker: &Broker,
        census: &Census,
        usage: &Usage,
        integrity: &Integrity,
    ) -> Node {
        let (replicas, leaders) = census.by_node.get(&broker.id).copied().unwrap_or_default();
        Node {
            id: broker.id.0,
            state: match (broker.is_fenced(), usage.missing.contains_key(&broker.id)) {
                (true, _) => "down",
                _ if broker.slowness.is_some() => "slow",
                (false, true) => "unreachable",
                (false, false) => "up",
            },
            slowness: broker.slowness.map(|cause| cause.to_string()),
            is_controller: broker.id == call.controller,
            rack: broker.rack.clone(),
            addresses: (broker
                .endpoints
                .iter()
                .map(|it| (it.listener.clone(), it.address())))
            .collect(),
            replicas,
            leaders,
            traffic: usage.brokers.get(&broker.id).map(|it| (*it).into()),
            disk_percent: usage.disk_percents.get(&broker.id).copied(),
            scrub: integrity.scrub_of(broker.id),
        }
    }
}

impl From<DescribedPartition> for Quorum {
    fn from(quorum: DescribedPartition) -> Quorum {
        let end = quorum
            .current_voters
            .iter()
            .map(|it| it.log_end_offset)
            .max()
            .unwrap_or(0);
        let voters = quorum.current_voters.iter().map(|voter| Voter {
            id: voter.replica_id.0,
            lag: (voter.log_end_offset >= 0).then_some(end - voter.log_end_offset),
        });
        Quorum {
            leader: quorum.leader_id.0,
            term: quorum.leader_epoch,
            voters: voters.collect(),
        }
    }
}

fn problems(
    has_quorum: bool,
    nodes: &[Node],
    integrity: &Integrity,
    leaderless: Faulty,
    under_replicated: Faulty,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut add = |is_outage, text, remedy, topics| {
        problems.push(Problem {
            is_outage,
            text,
            remedy,
            topics,
        })
    };
    if !has_quorum {
        let text =
            "No leader of the metadata quorum answers. Without one, partitions can't fail over."
                .into();
        add(
            true,
            text,
            "Check that a majority of the voters runs. Meanwhile, this page shows what this node last knew.",
            Vec::new(),
        );
    }
    if leaderless.partitions > 0 {
        let text = format!("There is no working leader for {}.", leaderless.extent());
        add(
            true,
            text,
            "Start the nodes that have their replicas. If they run, see `klamm cluster status`, or look for offline actors.",
            leaderless.topics,
        );
    }
    for (text, remedy, topics) in integrity.problems() {
        add(false, text, remedy, topics);
    }
    for node in nodes {
        if let (Some(cause), "slow") = (&node.slowness, node.state) {
            let remedy = "The other nodes have taken over its partitions, and it returns when it is quick again. Check its machine.";
            add(
                false,
                format!("Node {} is slow: {cause}.", node.id),
                remedy,
                Vec::new(),
            );
        } else if node.state != "up" {
            let remedy = "Start it again. If it is gone for good, see `klamm cluster replace`.";
            add(
                false,
                format!("Node {} is {}.", node.id, node.state),
                remedy,
                Vec::new(),
            );
        }
        if let Some(percent) = node.disk_percent.filter(|it| *it >= DISK_PERCENT_MAX) {
            let text = format!("The disk of node {} is {percent} % full.", node.id);
            add(
                false,
                text,
                "Lower the retention of large topics, or add a node.",
                Vec::new(),
            );
        }
    }
    if under_replicated.partitions > 0 {
        let text = format!(
            "Not all replicas are in sync in {}.",
            under_replicated.extent()
        );
        add(
            false,
            text,
            "They catch up by themselves while their nodes run.",
            under_replicated.topics,
        );
    }
    problems
}

/// What a cluster that has grown from one node still has to change.
fn single_replicas(call: &Call, unreplicated: Faulty) -> impl Iterator<Item = Problem> + use<> {
    let existing = (unreplicated.partitions > 0).then(|| Problem {
        is_outage: false,
        text: format!("There is only one replica of {}.", unreplicated.extent()),
        remedy: "Their records are lost with a single disk. `klamm topic replicate` adds replicas.",
        topics: unreplicated.topics,
    });
    let factor = call.defaults.value("default.replication.factor");
    let is_shown = factor == Some("1") && call.may(Operation::DescribeConfigs, Resource::CLUSTER);
    let new = is_shown.then(|| Problem {
        is_outage: false,
        text: "New topics get only one replica.".into(),
        remedy: "With three nodes or more, run `klamm config set default.replication.factor=3`.",
        topics: Vec::new(),
    });
    existing.into_iter().chain(new)
}

pub async fn elect(call: &Call, _: Nothing) -> Result<Changed> {
    let elect = async {
        let outcomes = call.admin.elect_leaders(Election::Preferred, None).await?;
        let errors = Vec::from_iter(outcomes.iter().filter_map(|it| it.result.as_ref().err()));
        let elected = format!(
            "Elected new leaders for {}.",
            plural(outcomes.len() - errors.len(), "partition")
        );
        let failed = errors
            .first()
            .map(|first| format!("{} failed, such as {first}", errors.len()));
        Ok([elected].into_iter().chain(failed).collect())
    };
    call.change(Command::new("topic elect"), elect).await
}
