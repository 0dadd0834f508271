//! Placement: assigns the replicas of new partitions to brokers.
//!
//! Replicas are balanced within the topic first, because the load of a topic is spread over all its partitions. The
//! next leader is the broker that leads the fewest partitions of the topic; the next follower is the one that follows
//! the fewest. Ties go to the broker with the fewest replicas in the whole cluster, then to the one with the lowest id.
//! Spreading the replicas of a partition over racks has priority over balancing the brokers.
//!
//! As in Kafka, all registered brokers are candidates, including those that are fenced or shutting down. So a topic can
//! be created while a node is down; the node fills its replicas when it is back. But a partition needs a leader
//! immediately, so its first replica is on an active broker. Among equal racks, active brokers are preferred.
//! A slow broker counts as active only if there is no other. Cordoned brokers are never chosen (KIP-1066).

use std::collections::{BTreeMap, BTreeSet};

use super::{MetadataImage, Refusal, ReplicaCounts, Topic};
use klamm_model::{BrokerId, Collect, ErrorCode, join};

/// The replicas on a broker.
struct Load {
    in_topic: ReplicaCounts,
    in_cluster: ReplicaCounts,
}

pub(crate) struct Placement<'a> {
    racks: BTreeMap<BrokerId, Option<&'a str>>,
    loads: BTreeMap<BrokerId, Load>,
    /// The brokers that can currently be leaders and be in sync.
    active: BTreeSet<BrokerId>,
    /// These brokers are in none of the other fields.
    cordoned: Vec<BrokerId>,
}

impl<'a> Placement<'a> {
    /// Prepares the placement of new partitions of `topic`, or of a new topic if it is `None`.
    pub fn new(image: &'a MetadataImage, topic: Option<&Topic>) -> Placement<'a> {
        Placement::without(image, topic, |id| image.is_cordoned(id))
    }

    /// The same for a new topic that may use cordoned brokers too.
    pub fn on_all_brokers(image: &'a MetadataImage) -> Placement<'a> {
        Placement::without(image, None, |_| false)
    }

    fn without(
        image: &'a MetadataImage,
        topic: Option<&Topic>,
        is_cordoned: impl Fn(BrokerId) -> bool,
    ) -> Placement<'a> {
        let (cordoned, candidates): (Vec<_>, Vec<_>) =
            image.brokers().partition(|b| is_cordoned(b.id));
        let racks = candidates.iter().map(|b| (b.id, b.rack.as_deref()));
        let load_of = |id| Load {
            in_cluster: image.replica_counts(id),
            in_topic: ReplicaCounts::default(),
        };
        let loads = candidates.iter().map(|b| (b.id, load_of(b.id)));
        let ids = candidates.iter().map(|b| b.id);
        let has_fit_broker = ids.clone().any(|id| image.is_fit(id));
        let is_suitable =
            |id: &BrokerId| image.is_fit(*id) || (!has_fit_broker && image.is_active(*id));
        let mut placement = Placement {
            racks: racks.collect_map(),
            loads: loads.collect_map(),
            active: ids.filter(is_suitable).collect(),
            cordoned: cordoned.iter().map(|b| b.id).collect(),
        };
        for partition in topic.iter().flat_map(|t| &t.partitions) {
            placement.count(&partition.replicas, |load, leads| {
                add(&mut load.in_topic, leads)
            });
        }
        placement
    }

    /// The replicas of this many new partitions, with the leader of each first. Refused with INVALID_REPLICATION_FACTOR
    /// if there are fewer brokers than replicas, or no broker that can lead.
    pub fn place(
        mut self,
        partitions: usize,
        replication_factor: usize,
    ) -> Result<Vec<Vec<BrokerId>>, Refusal> {
        let brokers = self.loads.len();
        let refuse = |why: String| {
            let message =
                format!("Unable to replicate the partition {replication_factor} time(s): {why}");
            Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message))
        };
        if !self.cordoned.is_empty() && (replication_factor > brokers || self.active.is_empty()) {
            let cordoned = join(self.cordoned.iter(), ", ");
            return refuse(format!(
                "too few brokers are available, because broker(s) {cordoned} are cordoned; see `klamm cluster uncordon`."
            ));
        }
        if replication_factor > brokers {
            return refuse(format!("only {brokers} broker(s) are registered."));
        }
        if self.active.is_empty() {
            return refuse("all brokers are currently fenced or in controlled shutdown.".into());
        }
        Ok((0..partitions)
            .map(|_| {
                let mut replicas = self.extend(Vec::new(), replication_factor);
                self.rotate_followers(&mut replicas);
                replicas
            })
            .collect())
    }

    /// The first follower succeeds a failed leader, so they take turns in that position. Those that are away or share a
    /// rack stay last, where a lower replication factor drops them.
    fn rotate_followers(&self, replicas: &mut [BrokerId]) {
        let is_suitable = |at: &usize| {
            self.active.contains(&replicas[*at])
                && self.in_same_rack(replicas[*at], &replicas[..*at]) == 0
        };
        let suitable = (1..replicas.len()).take_while(is_suitable).count();
        if suitable > 1 {
            let leader = replicas[0];
            let turn = self.loads[&leader].in_cluster.preferred - 1;
            let followers = &mut replicas[1..=suitable];
            followers.sort_by_key(|id| (*id < leader, *id));
            followers.rotate_left(turn % suitable);
        }
    }

    /// Adds to a partition's replicas until it has this many, or there are no more brokers.
    pub fn extend(
        &mut self,
        mut replicas: Vec<BrokerId>,
        replication_factor: usize,
    ) -> Vec<BrokerId> {
        let existing = replicas.len();
        while replicas.len() < replication_factor {
            let candidates = self.loads.iter().filter(|(id, _)| !replicas.contains(id));
            let best = candidates.min_by_key(|(id, load)| {
                let is_away = !self.active.contains(*id);
                let in_topic = match replicas.is_empty() {
                    true => load.in_topic.preferred,
                    false => load.in_topic.replicas - load.in_topic.preferred,
                };
                let in_rack = self.in_same_rack(**id, &replicas);
                let in_cluster = (load.in_cluster.replicas, load.in_cluster.preferred);
                (
                    in_rack,
                    is_away,
                    in_topic,
                    load.in_topic.replicas,
                    in_cluster,
                    **id,
                )
            });
            match best {
                Some((id, _)) => replicas.push(*id),
                None => break,
            }
        }
        self.count(&replicas[existing..], |load, is_first| {
            let leads = is_first && existing == 0;
            add(&mut load.in_topic, leads);
            add(&mut load.in_cluster, leads);
        });
        replicas
    }

    fn in_same_rack(&self, broker: BrokerId, replicas: &[BrokerId]) -> usize {
        let rack = |id| self.racks.get(&id).copied().flatten();
        match rack(broker) {
            Some(own) => replicas.iter().filter(|r| rack(**r) == Some(own)).count(),
            None => 0,
        }
    }

    fn count(&mut self, replicas: &[BrokerId], mut add: impl FnMut(&mut Load, bool)) {
        for (position, id) in replicas.iter().enumerate() {
            if let Some(load) = self.loads.get_mut(id) {
                add(load, position == 0);
            }
        }
    }
}

fn add(counts: &mut ReplicaCounts, leads: bool) {
    counts.replicas += 1;
    counts.preferred += usize::from(leads);
}
