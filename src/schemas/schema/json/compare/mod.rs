//! Finds out whether a reader's schema accepts what a writer's schema accepts, with the rules of Confluent's registry.
//!
//! A comparison is a set of pairs of subschemas. Each pair is judged once its parts are, from a stack of its own, so neither
//! long chains of references nor recursive types are a problem. A pair that depends on itself counts as compatible until
//! a difference is found.

mod arrays;
mod combined;
mod judge;
pub(super) mod kinds;
mod limits;
mod objects;
mod others;
mod report;
mod scalars;

use std::cell::Cell;
use std::collections::{HashMap, HashSet};

use super::graph::{Graph, Kind, Schema, SchemaId};
use crate::Difference;
use judge::{Judgement, judge};

/// Steps of the searches that can take more than one for each subschema: partners in large combinations with many changes, and
/// patterns for names. When none is left, such searches find nothing.
const MOST_STEPS: usize = 1_000_000;

/// Pairs that are judged for each subschema, and for all. Others count as incompatible.
const MOST_PAIRS: (usize, usize) = (4, 100_000);

/// Empty if the reader accepts all that the writer accepts.
pub(super) fn differences(writer: &Graph, reader: &Graph) -> Vec<Difference> {
    let mut comparison = Comparison {
        writer,
        reader,
        states: HashMap::new(),
        order: Vec::new(),
        checked: 0,
        assumed: HashSet::new(),
        steps_left: Cell::new(MOST_STEPS),
        most_pairs: MOST_PAIRS.0 * (writer.schemas.len() + reader.schemas.len()) + MOST_PAIRS.1,
    };
    let whole = Pair {
        old: comparison.follow(Side::Writer, 0),
        new: comparison.follow(Side::Reader, 0),
    };
    comparison.settle(whole);
    comparison.check_assumptions();
    report::report(&mut comparison, whole)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Side {
    Writer,
    Reader,
}

/// A subschema of one of the two schemas.
type Subschema = (Side, SchemaId);

/// Two subschemas, of which `new` should accept all that `old` accepts. Below `not`, the sides are swapped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Pair {
    old: Subschema,
    new: Subschema,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Its parts aren't settled yet.
    Open,
    Compatible,
    Incompatible,
}

impl State {
    fn settled(is_compatible: bool) -> State {
        match is_compatible {
            true => State::Compatible,
            false => State::Incompatible,
        }
    }
}

struct Comparison<'a> {
    writer: &'a Graph,
    reader: &'a Graph,
    states: HashMap<Pair, State>,
    /// Settled pairs, parts before the whole.
    order: Vec<Pair>,
    /// How many of them are final. They don't depend on later ones.
    checked: usize,
    /// Pairs that counted as compatible while they were open.
    assumed: HashSet<Pair>,
    steps_left: Cell<usize>,
    most_pairs: usize,
}

impl<'a> Comparison<'a> {
    fn schema(&self, (side, id): Subschema) -> &'a Schema {
        match side {
            Side::Writer => &self.writer.schemas[id as usize],
            Side::Reader => &self.reader.schemas[id as usize],
        }
    }

    /// The subschema itself, or the one that it refers to.
    fn follow(&self, side: Side, id: SchemaId) -> Subschema {
        match self.schema((side, id)).kind {
            Kind::Reference(target) => (side, target),
            _ => (side, id),
        }
    }

    /// Whether a search may go on for so many steps.
    fn take_steps(&self, steps: usize) -> bool {
        let left = self.steps_left.get();
        self.steps_left.set(left.saturating_sub(steps));
        left >= steps
    }

    /// True also if nothing is known yet.
    fn is_compatible(&self, pair: Pair) -> bool {
        self.states.get(&pair) != Some(&State::Incompatible)
    }

    /// Finds out whether a pair is compatible, from all that this depends on.
    fn settle(&mut self, pair: Pair) {
        let mut stack = vec![pair];
        while let Some(&pair) = stack.last() {
            if !matches!(self.states.get(&pair), None | Some(State::Open)) {
                stack.pop();
                continue;
            }
            let before = stack.len();
            let mut state = State::Incompatible;
            if self.states.len() < self.most_pairs {
                let judgement = judge(self, pair);
                state = State::settled(judgement.is_compatible);
                // What was found counts, whatever the rest says.
                if judgement.findings.is_empty() {
                    self.states.insert(pair, State::Open);
                    for needed in judgement.needed() {
                        match self.states.get(&needed) {
                            None => stack.push(needed),
                            Some(State::Open) => {
                                self.assumed.insert(needed);
                            }
                            Some(_) => {}
                        }
                    }
                }
            }
            if stack.len() == before {
                self.states.insert(pair, state);
                self.order.push(pair);
                stack.pop();
            }
        }
    }

    /// If a pair counted as compatible and is not, judges again all that depends on it, until nothing changes.
    fn check_assumptions(&mut self) {
        let mut affected = Vec::new();
        if self.assumed.iter().any(|pair| !self.is_compatible(*pair)) {
            affected.extend_from_slice(&self.order[self.checked..]);
        }
        let mut dependents: HashMap<Pair, Vec<Pair>> = HashMap::new();
        while !affected.is_empty() {
            let known = self.order.len();
            let mut changed = Vec::new();
            for pair in std::mem::take(&mut affected) {
                if !self.is_compatible(pair) {
                    continue;
                }
                let mut judgement = judge(self, pair);
                while judgement.is_compatible && self.settle_all(&judgement) {
                    judgement = judge(self, pair);
                }
                if judgement.is_compatible {
                    for needed in judgement.needed() {
                        dependents.entry(needed).or_default().push(pair);
                    }
                } else {
                    self.states.insert(pair, State::Incompatible);
                    changed.push(pair);
                }
            }
            affected.extend_from_slice(&self.order[known..]);
            let changed = changed.iter().filter_map(|pair| dependents.remove(pair));
            let again: HashSet<Pair> = changed.flatten().collect();
            affected.extend(again);
        }
        self.assumed.clear();
        self.checked = self.order.len();
    }

    /// Returns whether anything was new.
    fn settle_all(&mut self, judgement: &Judgement<'a>) -> bool {
        let mut is_new = false;
        for needed in judgement.needed() {
            if !self.states.contains_key(&needed) {
                self.settle(needed);
                is_new = true;
            }
        }
        is_new
    }

    /// All differences of a pair, and not just enough to know that it is incompatible.
    fn judge_fully(&mut self, pair: Pair) -> Judgement<'a> {
        loop {
            let judgement = judge(self, pair);
            if !self.settle_all(&judgement) {
                return judgement;
            }
            self.check_assumptions();
        }
    }
}
