//! Checks what the members of a group did, and what was observed from outside.
//!
//! - Some member receives every record, before an offset behind it is committed.
//! - A committed offset never goes back.
//! - A new owner of a partition starts at the committed offset, and receives each next record.
//! - In a generation a partition has one owner, and nobody owns it before its former owner has given it up.
//! - Generations never go back.

mod ownership;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap};
use std::fmt;

use crate::journal::{Entry, Moment};
use ownership::{Conflict, Ownership};

/// The committed offsets at some time between a request and its answer.
#[derive(Clone, Debug)]
pub struct Observation {
    pub asked: Moment,
    pub answered: Moment,
    /// By partition. 0 if nothing is committed.
    pub committed: Vec<i64>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Violation {
    /// No member received this record.
    Skipped {
        partition: i32,
        offset: i64,
    },
    /// A member received a record that doesn't exist.
    Invented {
        member: String,
        partition: i32,
        offset: i64,
        value: String,
    },
    /// A member received another record than the next one of a partition that it owned.
    Jumped {
        member: String,
        partition: i32,
        next: i64,
        received: i64,
    },
    /// The committed offset was behind a record that no member had received.
    CommittedUnreceived {
        partition: i32,
        committed: i64,
        unreceived: i64,
    },
    /// The committed offset was lower than before the request.
    Regressed {
        partition: i32,
        committed: i64,
        before: i64,
    },
    /// A member started before the offset that was committed when it became the owner.
    StartedBefore {
        member: String,
        partition: i32,
        offset: i64,
        committed: i64,
    },
    Ownership {
        partition: i32,
        conflict: Conflict,
    },
    /// A member joined a lower generation than the one that it had been in.
    GenerationWentBack {
        member: String,
        generation: i32,
        before: i32,
    },
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

/// The first record that a new owner of a partition received.
struct Start {
    member: String,
    owned_since: Moment,
    offset: i64,
    /// If it follows stale records: the offset after those, and when it was received.
    after_stale: Option<(i64, Moment)>,
}

/// Everything that is known of a partition.
struct Partition<'a> {
    /// All records, from offset 0 on.
    records: &'a [(i64, Vec<u8>)],
    /// When each record was received for the first time.
    received: Vec<Option<Moment>>,
    /// Each offset that was known to be committed, and when.
    committed: Vec<(Moment, i64)>,
    starts: Vec<Start>,
    ownerships: Vec<Ownership>,
}

/// One process of a member.
pub struct Run<'a> {
    /// The same for all processes of a static member, and unique for those of other members.
    pub owner: &'a str,
    /// Its session may have ended in a pause, which it learns only later.
    pub pauses: &'a [(Moment, Moment)],
    /// That library (2.12.1) has two quirks:
    ///
    /// - In a rebalance it seeks to the application's position. If a poll is about to return a record just then, that record
    ///   is returned again (`rd_kafka_consume0` and `rd_kafka_toppar_pause_resume`).
    /// - It may go on fetching a partition that is revoked before its first record. When it gets the partition again, it
    ///   returns those stale records, and then restarts at the committed offset.
    pub is_librdkafka: bool,
    pub entries: Vec<(Moment, Entry)>,
}

/// The state of a member while its journal is read.
struct RunState<'a> {
    owner: &'a str,
    pauses: &'a [(Moment, Moment)],
    /// Its partitions, with the next offset of those from which it has received a record.
    owned: HashMap<i32, (Ownership, Option<i64>)>,
    is_librdkafka: bool,
    /// Partitions that it kept in a rebalance, and from which it has received nothing since.
    kept: BTreeSet<i32>,
    /// Partitions that it was assigned, and when, if it has received nothing from them since.
    unread: HashMap<i32, Moment>,
    /// Partitions whose records so far may have been fetched in an earlier ownership.
    stale: BTreeSet<i32>,
    generation: i32,
}

/// The history of a group.
pub struct GroupHistory<'a> {
    partitions: Vec<Partition<'a>>,
    observations: Vec<Observation>,
    generations: BTreeSet<i32>,
}

impl<'a> GroupHistory<'a> {
    /// `records` are those of each partition, from offset 0 on.
    pub fn new(records: &'a [Vec<(i64, Vec<u8>)>]) -> GroupHistory<'a> {
        let partition = |records: &'a Vec<(i64, Vec<u8>)>| Partition {
            records,
            received: vec![None; records.len()],
            committed: Vec::new(),
            starts: Vec::new(),
            ownerships: Vec::new(),
        };
        GroupHistory {
            partitions: records.iter().map(partition).collect(),
            observations: Vec::new(),
            generations: BTreeSet::new(),
        }
    }

    /// The number of generations that had members.
    pub fn generations(&self) -> usize {
        self.generations.len()
    }

    pub fn add_run(&mut self, run: Run<'_>) -> Result<(), Violation> {
        let mut state = RunState {
            owner: run.owner,
            pauses: run.pauses,
            owned: HashMap::new(),
            is_librdkafka: run.is_librdkafka,
            kept: BTreeSet::new(),
            unread: HashMap::new(),
            stale: BTreeSet::new(),
            generation: 0,
        };
        for (moment, entry) in run.entries {
            match entry {
                Entry::Owns {
                    generation,
                    partitions,
                } => self.owns(&mut state, moment, generation, &partitions)?,
                Entry::GaveUp {
                    generation,
                    partitions,
                } => self.gave_up(&mut state, moment, generation, &partitions),
                Entry::Received {
                    partition,
                    offset,
                    value,
                } => self.received(&mut state, moment, (partition, offset), value)?,
                Entry::Committed { partition, offset } => {
                    self.partition(partition).committed.push((moment, offset));
                }
            }
        }
        for (partition, (ownership, _)) in state.owned {
            self.partition(partition).ownerships.push(ownership);
        }
        Ok(())
    }

    pub fn add_observation(&mut self, observation: Observation) {
        for (partition, committed) in self.partitions.iter_mut().zip(&observation.committed) {
            partition.committed.push((observation.answered, *committed));
        }
        self.observations.push(observation);
    }

    fn partition(&mut self, number: i32) -> &mut Partition<'a> {
        &mut self.partitions[number as usize]
    }

    fn owns(
        &mut self,
        state: &mut RunState<'_>,
        moment: Moment,
        generation: i32,
        partitions: &BTreeSet<i32>,
    ) -> Result<(), Violation> {
        if generation > 0 {
            self.generations.insert(generation);
            let before = std::mem::replace(&mut state.generation, generation);
            if generation < before {
                return Err(Violation::GenerationWentBack {
                    member: state.owner.into(),
                    generation,
                    before,
                });
            }
        }
        let is_gone = |partition: &i32, _: &mut _| !partitions.contains(partition);
        for (partition, (ownership, _)) in state.owned.extract_if(is_gone) {
            self.partition(partition).ownerships.push(ownership);
        }
        state.kept = state.owned.keys().copied().collect();
        for partition in partitions {
            if !state.kept.contains(partition) {
                state.unread.entry(*partition).or_insert(moment);
                state.stale.remove(partition);
            }
            let owner = state.owner;
            let begun = || (Ownership::new(owner, moment), None);
            let (ownership, _) = state.owned.entry(*partition).or_insert_with(begun);
            ownership.extend_to(generation);
        }
        Ok(())
    }

    fn gave_up(
        &mut self,
        state: &mut RunState<'_>,
        moment: Moment,
        generation: i32,
        partitions: &BTreeSet<i32>,
    ) {
        for partition in partitions {
            let Some((mut ownership, _)) = state.owned.remove(partition) else {
                continue;
            };
            ownership.extend_to(generation);
            let since = ownership.since();
            let stood_still = |(from, to): &(Moment, Moment)| *from < moment && since < *to;
            if !state.pauses.iter().any(stood_still) {
                ownership.gave_up(moment);
            }
            self.partition(*partition).ownerships.push(ownership);
        }
    }

    fn received(
        &mut self,
        state: &mut RunState<'_>,
        moment: Moment,
        (partition, offset): (i32, i64),
        value: String,
    ) -> Result<(), Violation> {
        let member = state.owner;
        let known = self.partition(partition);
        if !known.received(offset, &value, moment) {
            return Err(Violation::Invented {
                member: member.into(),
                partition,
                offset,
                value,
            });
        }
        let Some((ownership, next)) = state.owned.get_mut(&partition) else {
            return Ok(());
        };
        let is_kept = state.kept.remove(&partition);
        let may_repeat = is_kept && state.is_librdkafka;
        let start = |owned_since, after_stale| Start {
            member: member.into(),
            owned_since,
            offset,
            after_stale,
        };
        match next.replace(offset + 1) {
            None => match state.unread.remove(&partition) {
                Some(earlier) if state.is_librdkafka && earlier < ownership.since() => {
                    state.stale.insert(partition);
                    known.starts.push(start(earlier, None));
                }
                _ => known.starts.push(start(ownership.since(), None)),
            },
            Some(next) if next == offset => {}
            Some(next) if may_repeat && next == offset + 1 => {}
            Some(next) if state.stale.remove(&partition) => known
                .starts
                .push(start(ownership.since(), Some((next, moment)))),
            Some(next) => {
                return Err(Violation::Jumped {
                    member: member.into(),
                    partition,
                    next,
                    received: offset,
                });
            }
        }
        Ok(())
    }

    /// Call this when everything is added.
    pub fn check(self) -> Result<(), Violation> {
        for (number, mut partition) in (0..).zip(self.partitions) {
            partition.committed.sort_unstable();
            let observations = self.observations.iter();
            let observations = observations.map(|observation| {
                (
                    observation.asked,
                    observation.answered,
                    observation.committed[number as usize],
                )
            });
            partition.check(number, observations)?;
            let owned = ownership::check(partition.ownerships);
            let partition = number;
            owned.map_err(|conflict| Violation::Ownership {
                partition,
                conflict,
            })?;
        }
        Ok(())
    }
}

impl Partition<'_> {
    /// Returns whether the record exists.
    fn received(&mut self, offset: i64, value: &str, moment: Moment) -> bool {
        let at = offset as usize;
        let there = self.records.get(at);
        let is_there = there.is_some_and(|(_, there)| there.trim_ascii_end() == value.as_bytes());
        if is_there {
            let first = self.received[at].map_or(moment, |first| first.min(moment));
            self.received[at] = Some(first);
        }
        is_there
    }

    fn check(
        &self,
        number: i32,
        observations: impl Iterator<Item = (Moment, Moment, i64)>,
    ) -> Result<(), Violation> {
        if let Some(skipped) = self.received.iter().position(Option::is_none) {
            let (partition, offset) = (number, skipped as i64);
            return Err(Violation::Skipped { partition, offset });
        }
        let highest = running_max(self.committed.iter().map(|(_, offset)| *offset));
        let before = |moment: Moment| match self.committed.partition_point(|c| c.0 < moment) {
            0 => 0,
            count => highest[count - 1],
        };
        let all_received = running_max(
            self.received
                .iter()
                .map(|received| received.unwrap_or(Moment(0))),
        );
        for (asked, answered, committed) in observations {
            self.check_received(number, committed, answered, &all_received)?;
            if committed < before(asked) {
                return Err(Violation::Regressed {
                    partition: number,
                    committed,
                    before: before(asked),
                });
            }
        }
        for start in &self.starts {
            if let Some((next, moment)) = start.after_stale {
                let follows_received =
                    self.check_received(number, start.offset, moment, &all_received);
                follows_received.map_err(|_| Violation::Jumped {
                    member: start.member.clone(),
                    partition: number,
                    next,
                    received: start.offset,
                })?;
            }
            let committed = before(start.owned_since);
            if start.offset < committed {
                return Err(Violation::StartedBefore {
                    member: start.member.clone(),
                    partition: number,
                    offset: start.offset,
                    committed,
                });
            }
        }
        Ok(())
    }

    /// `all_received`: when each record and all before it had been received.
    fn check_received(
        &self,
        number: i32,
        committed: i64,
        answered: Moment,
        all_received: &[Moment],
    ) -> Result<(), Violation> {
        let is_received = match committed {
            0 => true,
            _ => {
                let last = all_received.get(committed as usize - 1);
                last.is_some_and(|received| *received < answered)
            }
        };
        if is_received {
            return Ok(());
        }
        let is_late = |received: &Option<Moment>| received.is_none_or(|at| at >= answered);
        let first_late = self.received.iter().position(is_late);
        Err(Violation::CommittedUnreceived {
            partition: number,
            committed,
            unreceived: first_late.unwrap_or(self.received.len()) as i64,
        })
    }
}

/// The highest value so far, at each position.
fn running_max<T: Copy + Ord>(values: impl Iterator<Item = T>) -> Vec<T> {
    let mut highest: Vec<T> = Vec::new();
    for value in values {
        highest.push(highest.last().map_or(value, |last| value.max(*last)));
    }
    highest
}
