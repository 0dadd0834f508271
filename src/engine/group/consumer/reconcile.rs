//! Moves a member from the partitions that it owns to its target. The member first revokes the partitions that aren't
//! in its target. Then it enters the new epoch, and gets the remaining partitions as soon as other members have revoked
//! them. So a partition never has two owners, and members only stop reading the partitions that they lose.
//!
//! | state | meaning | continues when |
//! |---|---|---|
//! | Stable | the member owns what its epoch assigns to it | there is a newer target |
//! | UnrevokedPartitions | in its previous epoch, the member has to revoke partitions | it confirms that it has |
//! | UnreleasedPartitions | in the new epoch, others still own partitions of its target | they have revoked some |

use super::Partitions;
use super::stored::{AssignmentEpochs, CurrentAssignment, MemberState};
use klamm_model::{Collect, TopicId};

/// A target assignment, and the group epoch that it was computed for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target<'a> {
    pub epoch: i32,
    pub partitions: &'a Partitions,
}

/// The partitions that a member reports as owned.
#[derive(Clone, Copy, Debug)]
pub(super) enum Owned<'a> {
    Unreported,
    /// The member may have sent this before it took over its latest partitions. librdkafka does so if it is looking up
    /// its coordinator again, or doesn't know the topic yet. So the report only confirms the revocation of partitions
    /// that the member had already been asked to revoke. It is ignored if the member was to keep partitions and reports
    /// none of them. Kafka's coordinator trusts the report in all cases.
    Says(&'a Partitions),
    /// The member is joining, and owns no other partitions.
    Begins(&'a Partitions),
}

impl Owned<'_> {
    fn lacks(self, partitions: &Partitions) -> bool {
        match self {
            Owned::Unreported => false,
            Owned::Says(owned) | Owned::Begins(owned) => owned.is_disjoint(partitions),
        }
    }
}

fn has_given_up(current: &CurrentAssignment, target: Target<'_>, owned: Owned<'_>) -> bool {
    let keeps = current.assigned.intersection(target.partitions);
    let has_taken_them = match owned {
        Owned::Says(owned) => keeps.is_empty() || !owned.is_disjoint(&keeps),
        Owned::Unreported | Owned::Begins(_) => true,
    };
    has_taken_them && owned.lacks(&current.revoking)
}

/// The next step of a member.
pub(super) fn reconcile(
    current: &CurrentAssignment,
    target: Target<'_>,
    owned: Owned<'_>,
    is_free: impl Fn(TopicId, i32) -> bool,
) -> CurrentAssignment {
    match current.state {
        MemberState::Stable if current.epoch == target.epoch => return current.clone(),
        MemberState::UnrevokedPartitions if !has_given_up(current, target, owned) => {
            return current.clone();
        }
        _ => {}
    }
    let mut assigned = current.assigned.intersection(target.partitions);
    let revoking = current.assigned.difference(target.partitions);
    let since = |partitions: &Partitions| -> AssignmentEpochs {
        let all = partitions.iter();
        all.filter_map(|place| Some((place, *current.since.get(&place)?)))
            .collect_map()
    };
    let never_took_them = matches!(owned, Owned::Begins(_)) && owned.lacks(&revoking);
    if !revoking.is_empty() && !never_took_them {
        return CurrentAssignment {
            epoch: current.epoch,
            previous_epoch: current.epoch,
            state: MemberState::UnrevokedPartitions,
            since: since(&current.assigned),
            assigned,
            revoking,
        };
    }
    let mut since = since(&assigned);
    let missing = target.partitions.difference(&assigned);
    let free: Vec<_> = missing.iter().filter(|(t, p)| is_free(*t, *p)).collect();
    let state = match free.len() == missing.len() {
        true => MemberState::Stable,
        false => MemberState::UnreleasedPartitions,
    };
    since.extend(free.iter().map(|place| (*place, target.epoch)));
    assigned.extend(free);
    let previous_epoch = current.epoch;
    let next = CurrentAssignment {
        epoch: target.epoch,
        previous_epoch,
        state,
        assigned,
        revoking: Partitions::default(),
        since,
    };
    // A member that still waits for the same partitions has made no progress.
    let is_the_same = (next.epoch, next.state) == (current.epoch, current.state)
        && next.assigned == current.assigned;
    match is_the_same {
        true => current.clone(),
        false => next,
    }
}
