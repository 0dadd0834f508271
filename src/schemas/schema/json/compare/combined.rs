//! Compares `allOf`, `anyOf` and `oneOf`, and the combinations that follow from several types or keywords.
//!
//! Two of them are compatible if each subschema of the shorter one has a partner of its own in the other.

use std::collections::{HashMap, HashSet, VecDeque};

use super::super::graph::{Criterion, Kind as SchemaKind, Member};
use super::judge::{Judge, Spot};
use super::kinds;

pub(super) fn combined(judge: &mut Judge<'_, '_>, old: &SchemaKind, new: &SchemaKind) {
    let (SchemaKind::Combined(old_criterion, old), SchemaKind::Combined(new_criterion, new)) =
        (old, new)
    else {
        return;
    };
    let is_extended = old_criterion == new_criterion
        || *new_criterion == Criterion::Any
        || old.len() == 1 && (new.len() == 1 || *new_criterion == Criterion::One)
        || new.len() == 1 && *old_criterion == Criterion::All;
    if !is_extended {
        return judge.find(Spot::HERE, kinds::COMBINED_TYPE_CHANGED);
    }
    let (old, new) = (distinct(old), distinct(new));
    if old.len() < new.len() && *new_criterion == Criterion::All {
        judge.find(Spot::HERE, kinds::PRODUCT_TYPE_EXTENDED);
    }
    if old.len() > new.len() && *old_criterion != Criterion::All {
        judge.find(Spot::HERE, kinds::SUM_TYPE_NARROWED);
    }
    if !Matching::new(&old, &new).complete(judge) {
        judge.find(Spot::HERE, kinds::COMBINED_TYPE_SUBSCHEMAS_CHANGED);
    }
}

/// Each subschema once.
fn distinct(members: &[Member]) -> Vec<Member> {
    let mut known = HashSet::new();
    let is_new = |member: &&Member| known.insert(member.fingerprint);
    members.iter().filter(is_new).copied().collect()
}

/// Partners among the subschemas of two combinations.
struct Matching<'m> {
    old: &'m [Member],
    new: &'m [Member],
    /// By position in `old`.
    partners_of_old: Vec<Option<usize>>,
    partners_of_new: Vec<Option<usize>>,
}

impl<'m> Matching<'m> {
    fn new(old: &'m [Member], new: &'m [Member]) -> Matching<'m> {
        Matching {
            old,
            new,
            partners_of_old: vec![None; old.len()],
            partners_of_new: vec![None; new.len()],
        }
    }

    /// Returns whether each subschema of the shorter combination has a partner.
    fn complete(&mut self, judge: &mut Judge<'_, '_>) -> bool {
        let mut missing = self.old.len().min(self.new.len());
        // Most subschemas stay as they are.
        let positions = self.new.iter().enumerate();
        let positions: HashMap<u64, usize> = positions
            .map(|(position, member)| (member.fingerprint, position))
            .collect();
        for (one, member) in self.old.iter().enumerate() {
            if let Some(other) = positions.get(&member.fingerprint)
                && judge.accepts(member.schema, self.new[*other].schema)
            {
                self.partners_of_old[one] = Some(*other);
                self.partners_of_new[*other] = Some(one);
                missing -= 1;
            }
        }
        for one in 0..self.old.len() {
            if missing == 0 || !judge.can_search() {
                break;
            }
            if self.partners_of_old[one].is_none() && self.find_partner(judge, one) {
                missing -= 1;
            }
        }
        missing == 0
    }

    /// Finds a partner for `start`, for which others may change theirs.
    fn find_partner(&mut self, judge: &mut Judge<'_, '_>, start: usize) -> bool {
        let mut reached_from = vec![None; self.new.len()];
        let mut waiting = VecDeque::from([start]);
        while let Some(one) = waiting.pop_front() {
            // Those without a partner come first. If one of them fits, the others need no comparison.
            for wants_free in [true, false] {
                let mut free = None;
                for (other, partner) in self.partners_of_new.iter().enumerate() {
                    if partner.is_none() != wants_free || reached_from[other].is_some() {
                        continue;
                    }
                    if judge.accepts_in_search(self.old[one].schema, self.new[other].schema) {
                        reached_from[other] = Some(one);
                        free = free.or(partner.is_none().then_some(other));
                        waiting.extend(*partner);
                    }
                }
                if let Some(free) = free {
                    self.change_partners(&reached_from, free);
                    return true;
                }
            }
        }
        false
    }

    /// Goes back from `free` to the start of the search.
    fn change_partners(&mut self, reached_from: &[Option<usize>], free: usize) {
        let mut next = Some(free);
        while let Some(other) = next {
            let Some(one) = reached_from[other] else {
                return;
            };
            self.partners_of_new[other] = Some(one);
            next = self.partners_of_old[one].replace(other);
        }
    }
}
