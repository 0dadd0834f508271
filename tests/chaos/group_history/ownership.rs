//! The owners of a partition, by generation and time.
//!
//! Member epochs in the consumer protocol (KIP-848) correspond to generations in the classic one. Each member has its
//! own epoch, which stays behind the group's until the member has given up the partitions that move. So a partition has
//! one owner at each epoch too. A member that owned it in two generations owned it in all between.

use crate::journal::Moment;

/// The time in which a member owned the partition.
#[derive(Clone, Debug)]
pub struct Ownership {
    owner: String,
    since: Moment,
    /// The first and the last known generation; `None` outside of the group.
    generations: Option<(i32, i32)>,
    /// When the partition was revoked, unless others may have owned it already then.
    given_up: Option<Moment>,
}

impl Ownership {
    pub fn new(owner: &str, since: Moment) -> Ownership {
        Ownership {
            owner: owner.into(),
            since,
            generations: None,
            given_up: None,
        }
    }

    pub fn since(&self) -> Moment {
        self.since
    }

    /// Extends the ownership to this generation.
    pub fn extend_to(&mut self, generation: i32) {
        if generation > 0 {
            let (first, _) = self.generations.unwrap_or((generation, generation));
            self.generations = Some((first, generation));
        }
    }

    pub fn gave_up(&mut self, moment: Moment) {
        self.given_up = Some(moment);
    }
}

/// Two owners that exclude each other.
#[derive(Debug, PartialEq, Eq)]
pub enum Conflict {
    TwoOwners {
        generation: i32,
        members: [String; 2],
    },
    /// The second member owned the partition before the first one had given it up.
    TakenTooSoon { members: [String; 2] },
}

/// Checks all owners of a partition.
pub fn check(mut ownerships: Vec<Ownership>) -> Result<(), Conflict> {
    ownerships.retain(|ownership| ownership.generations.is_some());
    ownerships.sort_by_key(|ownership| (ownership.generations, ownership.since));
    // The one with the highest last generation so far.
    let mut furthest: Option<(i32, &Ownership)> = None;
    for ownership in &ownerships {
        let (first, last) = ownership.generations.expect("others were taken out");
        if let Some((reaches, former)) = furthest {
            if former.owner != ownership.owner && first <= reaches {
                return Err(Conflict::TwoOwners {
                    generation: first,
                    members: [former.owner.clone(), ownership.owner.clone()],
                });
            }
            if last <= reaches {
                continue;
            }
        }
        furthest = Some((last, ownership));
    }
    check_moments(&ownerships)
}

/// Expects the order of generations. Each owner must have given the partition up before the next one starts.
fn check_moments(ownerships: &[Ownership]) -> Result<(), Conflict> {
    let mut earliest: Option<&Ownership> = None;
    for former in ownerships.iter().rev() {
        if let (Some(later), Some(given_up)) = (earliest, former.given_up)
            && later.owner != former.owner
            && later.since < given_up
        {
            let members = [former.owner.clone(), later.owner.clone()];
            return Err(Conflict::TakenTooSoon { members });
        }
        if earliest.is_none_or(|earliest| former.since < earliest.since) {
            earliest = Some(former);
        }
    }
    Ok(())
}
