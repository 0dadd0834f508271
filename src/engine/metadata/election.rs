//! Leader election, and the rules for every change of a partition.
//!
//! A decision specifies the wanted change of a partition (a smaller ISR, other replicas, the preferred leader).
//! [`settle`] derives the rest: whether a reassignment is complete, which replicas are eligible leaders (KIP-966), and
//! which one leads.
//!
//! An election picks the first available candidate in this order:
//!
//! 1. The current leader, while it can still lead. In a preferred election, the preferred replica comes before it.
//! 2. An in-sync replica, in the order of the replicas.
//! 3. If the ISR is empty: an eligible leader, because it has every committed record.
//! 4. If there are no eligible leaders either: the last known leader. Of the replicas that restarted without proof that
//!    they kept all records, it can be missing the fewest.
//! 5. If an unclean election is allowed: any replica. One that a reassignment is adding is chosen only if there is no
//!    other, because it may still be empty. Committed records may be lost.
//! 6. None: the partition has no leader until a candidate is available.
//!
//! Steps 1 to 3 pass over a slow broker if they find another candidate, and in a tiered topic over one without the bucket.
//!
//! Steps 3 to 5 apply only to a single replica, or while some broker can't report its logs. Otherwise the partition
//! has no leader until [`super::recover_partition`] has compared the logs.

use super::fence_broker::HasKept;
use super::remote::RemoteState;
use super::{BrokerEpoch, BrokerList, MetadataImage, Partition, PartitionChange};
use klamm_model::BrokerId;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Election {
    /// Elects a new leader only if the current one can't lead any more.
    IfNeeded,
    /// Prefers the first replica.
    Preferred,
    /// Like [`Election::IfNeeded`], but a replica that may lack committed records can be elected if there is no other.
    Unclean,
}

/// The context for a change of a partition.
#[derive(Clone, Copy)]
pub(super) struct Terms<'a> {
    pub election: Election,
    /// Which brokers can lead after the change.
    pub may_lead: &'a dyn Fn(BrokerId) -> bool,
    /// For a tiered topic, tells which brokers can read its older records.
    pub tier: Option<&'a RemoteState>,
    /// Tells which brokers are slow.
    pub image: &'a MetadataImage,
    /// The topic's configured value.
    pub min_insync_replicas: usize,
    /// A broker that may have lost acknowledged records, and how much it has kept of this partition.
    pub has_lost: Option<(BrokerId, HasKept)>,
    /// Whether a replica from outside the ISR is elected only after a comparison of the logs.
    pub compares_logs: bool,
}

impl Terms<'_> {
    fn needs_comparison(&self, partition: &Partition) -> bool {
        self.compares_logs && partition.replicas.len() > 1
    }

    fn has_lost(&self, broker: BrokerId) -> bool {
        let is_lost = |(id, kept)| id == broker && kept != HasKept::Everything;
        self.has_lost.is_some_and(is_lost)
    }
}

/// The change that turns `now` into `wanted`, with all its consequences. `None` if nothing changes. The leader of
/// `wanted` stays if it can lead. Its epochs are ignored.
pub(super) fn settle(
    number: i32,
    now: &Partition,
    wanted: Partition,
    terms: &Terms<'_>,
) -> Option<PartitionChange> {
    let mut next = wanted;
    complete_reassignment(&mut next, terms);
    next.eligible_leaders = eligible_leaders(now, &next, terms);
    let ends_commits = now.eligible_leaders.is_empty() && !next.eligible_leaders.is_empty();
    if ends_commits && terms.needs_comparison(&next) {
        next.outage.commits_ended_in = now.leader_epoch;
    }
    elect(now, &mut next, terms);
    drop_slow_followers(&mut next, terms);
    let is_led = next.leader != BrokerId::NONE;
    next.last_known_leader = match (is_led, now.leader) {
        (true, _) => BrokerId::NONE,
        (false, BrokerId::NONE) => next.last_known_leader,
        (false, last) if terms.has_lost == Some((last, HasKept::Nothing)) => BrokerId::NONE,
        (false, last) => last,
    };
    if is_led {
        next.outage.waits_for_disk_of = BrokerEpoch::default();
    }
    difference(number, now, &next)
}

/// Completes a reassignment: once the added replicas are in sync, the others are removed (KIP-455). The remaining
/// replicas must also include as many in-sync ones as a write needs. If the number of replicas decreases, all remaining
/// ones must be in sync, as in Kafka. Otherwise the partition could end up with fewer in-sync replicas than it has now.
fn complete_reassignment(partition: &mut Partition, terms: &Terms<'_>) {
    if !partition.is_reassigning() {
        return;
    }
    let replicas = partition.target_replicas();
    let is_target = |id: &&BrokerId| replicas.contains(id);
    let mut added = partition.adding_replicas.iter().filter(is_target);
    if replicas.is_empty() || !added.all(|id| partition.isr.contains(id)) {
        return;
    }
    let gets_fewer = replicas.len() < partition.original_replicas().count();
    if gets_fewer && !replicas.iter().all(|id| partition.isr.contains(id)) {
        return;
    }
    let mut complete = partition.clone();
    complete.isr = complete.isr.filtered(|id| replicas.contains(id));
    complete.replicas = replicas;
    complete.adding_replicas = BrokerList::default();
    complete.removing_replicas = BrokerList::default();
    if complete.isr.len() >= complete.min_in_sync(terms.min_insync_replicas) {
        *partition = complete;
    }
}

/// The replicas that have every committed record without being in sync. They were in sync when the ISR fell below the
/// minimum, and nothing is committed while it is below.
fn eligible_leaders(now: &Partition, next: &Partition, terms: &Terms<'_>) -> BrokerList {
    if next.isr.len() >= next.min_in_sync(terms.min_insync_replicas) {
        return BrokerList::default();
    }
    let is_eligible = |id: &BrokerId| {
        (now.isr.contains(id) || next.eligible_leaders.contains(id))
            && !next.isr.contains(id)
            && !terms.has_lost(*id)
    };
    next.replicas.filtered(is_eligible)
}

/// Sets the leader of `next`. If the leader comes from outside the ISR, also sets the ISR.
fn elect(now: &Partition, next: &mut Partition, terms: &Terms<'_>) {
    let needs_comparison = terms.needs_comparison(next);
    let may_lead = |id: &BrokerId| {
        *id != BrokerId::NONE
            && (terms.may_lead)(*id)
            && (!needs_comparison || next.isr.contains(id))
    };
    let has_all = |id: &BrokerId| match next.isr.is_empty() {
        true => next.eligible_leaders.contains(id),
        false => next.isr.contains(id),
    };
    let has_no_complete_replica = next.isr.is_empty() && next.eligible_leaders.is_empty();
    let is_last_known_leader = |id: &BrokerId| {
        has_no_complete_replica && *id == now.last_known_leader && *id == next.last_known_leader
    };

    let in_order = &next.replicas;
    let present = [next.leader];
    let first_choice = match terms.election {
        Election::Preferred => in_order.iter().take(1).chain(&present),
        Election::IfNeeded | Election::Unclean => in_order.iter().take(0).chain(&present),
    };
    let clean = first_choice
        .chain(in_order.iter())
        .filter(|id| may_lead(id) && has_all(id))
        .min_by_key(|id| {
            let lacks_bucket = terms.tier.is_some_and(|remote| !remote.has_bucket(**id));
            (lacks_bucket, terms.image.is_slow(**id))
        });
    let last_known_leader = || {
        in_order
            .iter()
            .find(|id| may_lead(id) && is_last_known_leader(id))
    };
    let is_new = |id: &&BrokerId| next.adding_replicas.contains(id);
    let unclean = || match terms.election {
        Election::Unclean => in_order.iter().filter(|id| may_lead(id)).min_by_key(is_new),
        Election::IfNeeded | Election::Preferred => None,
    };
    if let Some(leader) = clean.copied() {
        next.leader = leader;
        if next.isr.is_empty() {
            next.isr = [leader].into();
            next.eligible_leaders =
                match next.isr.len() >= next.min_in_sync(terms.min_insync_replicas) {
                    true => BrokerList::default(),
                    false => next.eligible_leaders.without(leader),
                };
        }
    } else if let Some(leader) = last_known_leader().or_else(unclean).copied() {
        if !is_last_known_leader(&leader) {
            next.outage.unclean_in = now.leader_epoch.next();
        }
        next.leader = leader;
        next.isr = [leader].into();
        next.eligible_leaders = BrokerList::default();
    } else {
        next.leader = BrokerId::NONE;
    }
}

/// Removes slow followers from the ISR, as long as it keeps the minimum of replicas that work.
fn drop_slow_followers(partition: &mut Partition, terms: &Terms<'_>) {
    let min_in_sync = partition.min_in_sync(terms.min_insync_replicas);
    let is_slow_follower = |id: &BrokerId| *id != partition.leader && terms.image.is_slow(*id);
    for slow in partition.isr.filtered(is_slow_follower).iter() {
        let others = partition.isr.without(*slow);
        if others.iter().filter(|id| (terms.may_lead)(**id)).count() >= min_in_sync {
            partition.isr = others;
        }
    }
}

/// The change from `now` to `next`. `None` if they are equal.
pub(super) fn difference(
    number: i32,
    now: &Partition,
    next: &Partition,
) -> Option<PartitionChange> {
    // Removing a replica also bumps the leader epoch, so that the removed replica isn't mistaken for a current one.
    let loses_replica = now.replicas.iter().any(|id| !next.replicas.contains(id));
    let new_epoch = next.leader != now.leader || loses_replica;
    let list = |now: &BrokerList, next: &BrokerList| (now != next).then(|| next.clone());
    let last = next.last_known_leader;
    let nothing = PartitionChange {
        partition: number,
        seen: now.partition_epoch,
        ..PartitionChange::default()
    };
    let change = PartitionChange {
        leader: new_epoch.then_some(next.leader),
        isr: list(&now.isr, &next.isr),
        eligible_leaders: list(&now.eligible_leaders, &next.eligible_leaders),
        last_known_leader: (last != now.last_known_leader).then_some(last),
        replicas: list(&now.replicas, &next.replicas),
        adding_replicas: list(&now.adding_replicas, &next.adding_replicas),
        removing_replicas: list(&now.removing_replicas, &next.removing_replicas),
        outage: (next.outage != now.outage).then_some(next.outage),
        is_pinned: (next.is_pinned != now.is_pinned).then_some(next.is_pinned),
        ..nothing.clone()
    };
    (change != nothing).then_some(change)
}
