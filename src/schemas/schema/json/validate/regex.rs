//! Matches patterns and pays for every step, which the regex crates can't do. They parse the pattern and know the classes of
//! characters. The rest is Thompson's automaton, which follows all alternatives at once and never backtracks.

use std::collections::HashMap;
use std::sync::Arc;

use fancy_regex::{Assertion, Expr, LookAround};
use regex_syntax::hir::{Class, HirKind};

use super::bits::Bits;
use super::{BYTES_PER_STEP, Budget, Exhausted};
use crate::json::dialect::translate;

/// The size of one pattern: its parts with all counted repetitions written out, and the ranges of its classes.
const LARGEST: usize = 1 << 15;

/// The size of all patterns of a schema.
const LARGEST_TOGETHER: usize = 1 << 18;

/// What it adds to the size to find the other letter case of a class, which is slow.
const FOLDING_SIZE: usize = 1000;

/// Steps to set up a search.
const SEARCH_STEPS: usize = 4;

/// The index of [`State::Match`].
const MATCH: usize = 0;

/// Inclusive ranges of characters, in order.
type Ranges = Arc<[(char, char)]>;

/// The last number of each is the state that comes next.
#[derive(Debug)]
enum State {
    Match,
    Take(Ranges, usize),
    Either(usize, usize),
    Start(usize),
    End(usize),
    Boundary {
        wanted: bool,
        next: usize,
    },
    Look {
        way: Way,
        wanted: bool,
        start: usize,
        next: usize,
    },
}

/// How a search moves through the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Forward,
    Backward,
    /// Forward, and the match may start at any character.
    Anywhere,
}

#[derive(Debug)]
pub(super) struct Regex {
    pub(super) text: Box<str>,
    states: Box<[State]>,
    start: usize,
}

impl Regex {
    pub(super) fn is_in(&self, text: &str, budget: &mut Budget) -> Result<bool, Exhausted> {
        let way = match self.states[self.start] {
            State::Start(_) => Way::Forward,
            _ => Way::Anywhere,
        };
        self.search(self.start, way, text, 0, budget)
    }

    /// Calls itself for look-arounds, which the parser nests at most 64 deep.
    fn search(
        &self,
        start: usize,
        way: Way,
        text: &str,
        mut at: usize,
        budget: &mut Budget,
    ) -> Result<bool, Exhausted> {
        budget.spend(SEARCH_STEPS + self.states.len() / 64 / BYTES_PER_STEP)?;
        let mut is_reached = Bits::with_capacity(self.states.len());
        let (mut waiting, mut reached) = (vec![start], Vec::new());
        while !waiting.is_empty() {
            while let Some(state) = waiting.pop() {
                if is_reached.contains(state) {
                    continue;
                }
                budget.spend(1)?;
                is_reached.insert(state);
                reached.push(state);
                match self.states[state] {
                    State::Match => return Ok(true),
                    State::Either(one, other) => waiting.extend([one, other]),
                    State::Start(next) if at == 0 => waiting.push(next),
                    State::End(next) if at == text.len() => waiting.push(next),
                    State::Boundary { wanted, next } if is_boundary(text, at) == wanted => {
                        waiting.push(next)
                    }
                    State::Look {
                        way,
                        wanted,
                        start,
                        next,
                    } if self.search(start, way, text, at, budget)? == wanted => waiting.push(next),
                    _ => {}
                }
            }
            let character = match way {
                Way::Backward => text[..at].chars().next_back(),
                _ => text[at..].chars().next(),
            };
            let Some(character) = character else { break };
            match way {
                Way::Backward => at -= character.len_utf8(),
                _ => at += character.len_utf8(),
            }
            for state in reached.drain(..) {
                is_reached.remove(state);
                match &self.states[state] {
                    State::Take(ranges, next) if contains(ranges, character) => waiting.push(*next),
                    _ => {}
                }
            }
            if way == Way::Anywhere {
                waiting.push(start);
            }
        }
        Ok(false)
    }
}

fn contains(ranges: &[(char, char)], character: char) -> bool {
    let index = ranges.partition_point(|(_, last)| *last < character);
    ranges
        .get(index)
        .is_some_and(|(first, _)| *first <= character)
}

fn is_boundary(text: &str, at: usize) -> bool {
    let is_word = |character: char| character.is_ascii_alphanumeric() || character == '_';
    text[..at].ends_with(is_word) != text[at..].starts_with(is_word)
}

/// Compiles the patterns of one schema, each of them once.
#[derive(Default)]
pub(super) struct Regexes<'a> {
    known: HashMap<&'a str, Option<Arc<Regex>>>,
    size: usize,
}

impl<'a> Regexes<'a> {
    /// `None` for a pattern that isn't understood or is too large.
    pub(super) fn get(&mut self, text: &'a str) -> Option<Arc<Regex>> {
        let compile = || {
            let room = LARGEST.min(LARGEST_TOGETHER - self.size);
            let mut builder = Builder {
                states: vec![State::Match],
                classes: HashMap::new(),
                room,
            };
            let start = builder.pattern(text);
            self.size += room - builder.room;
            Some(Arc::new(Regex {
                start: start?,
                text: text.into(),
                states: builder.states.into(),
            }))
        };
        self.known.entry(text).or_insert_with(compile).clone()
    }
}

/// Builds an automaton from its end: a method takes the state that follows a part, and returns the part's first state.
struct Builder {
    states: Vec<State>,
    /// By their text.
    classes: HashMap<String, Ranges>,
    room: usize,
}

impl Builder {
    fn pattern(&mut self, text: &str) -> Option<usize> {
        self.reserve(text.len())?;
        let tree = Expr::parse_tree(&translate(text)?).ok()?;
        self.part(&tree.expr, Way::Forward, MATCH)
    }

    fn reserve(&mut self, size: usize) -> Option<()> {
        self.room = self.room.checked_sub(size)?;
        Some(())
    }

    fn add(&mut self, state: State) -> usize {
        self.states.push(state);
        self.states.len() - 1
    }

    fn part(&mut self, expr: &Expr, way: Way, next: usize) -> Option<usize> {
        self.reserve(1)?;
        let state = match expr {
            Expr::Empty => return Some(next),
            Expr::Group(inner) => return self.part(inner, way, next),
            Expr::Concat(parts) => {
                let prepend = |next, part| self.part(part, way, next);
                return match way {
                    Way::Backward => parts.iter().try_fold(next, prepend),
                    _ => parts.iter().try_rfold(next, prepend),
                };
            }
            Expr::Alt(parts) => {
                let starts = parts.iter().map(|part| self.part(part, way, next));
                let starts = starts.collect::<Option<Vec<_>>>()?.into_iter();
                return starts.reduce(|one, other| self.add(State::Either(one, other)));
            }
            Expr::Repeat { child, lo, hi, .. } => return self.repeat(child, (*lo, *hi), way, next),
            // Java may read a stray brace as a count.
            Expr::Literal { val, .. } if val == "{" => return None,
            Expr::Literal { .. } | Expr::Delegate { .. } => State::Take(self.class(expr)?, next),
            Expr::Assertion(Assertion::StartText) => State::Start(next),
            Expr::Assertion(Assertion::EndText) => State::End(next),
            Expr::Assertion(kind @ (Assertion::WordBoundary | Assertion::NotWordBoundary)) => {
                let wanted = *kind == Assertion::WordBoundary;
                State::Boundary { wanted, next }
            }
            Expr::LookAround(inner, kind) => {
                let (way, wanted) = match kind {
                    LookAround::LookAhead => (Way::Forward, true),
                    LookAround::LookAheadNeg => (Way::Forward, false),
                    LookAround::LookBehind => (Way::Backward, true),
                    LookAround::LookBehindNeg => (Way::Backward, false),
                };
                State::Look {
                    way,
                    wanted,
                    start: self.part(inner, way, MATCH)?,
                    next,
                }
            }
            _ => return None,
        };
        Some(self.add(state))
    }

    fn repeat(
        &mut self,
        expr: &Expr,
        (min, max): (usize, usize),
        way: Way,
        next: usize,
    ) -> Option<usize> {
        let mut start = next;
        if max == usize::MAX {
            start = self.add(State::Either(next, next));
            self.states[start] = State::Either(self.part(expr, way, start)?, next);
        } else {
            for _ in min..max {
                let once_more = self.part(expr, way, start)?;
                start = self.add(State::Either(once_more, next));
            }
        }
        (0..min).try_fold(start, |next, _| self.part(expr, way, next))
    }

    /// The characters that a literal or a class takes.
    fn class(&mut self, expr: &Expr) -> Option<Ranges> {
        let mut text = String::new();
        expr.to_str(&mut text, 0);
        self.reserve(text.len() / 64)?;
        if let Some(ranges) = self.classes.get(&text) {
            return Some(ranges.clone());
        }
        if let Expr::Delegate { casei: true, inner } = expr {
            let classes = inner.matches('[').count() + inner.matches('{').count();
            self.reserve(FOLDING_SIZE * classes)?;
        }
        let ranges: Ranges = match regex_syntax::parse(&text).ok()?.kind() {
            HirKind::Class(Class::Unicode(class)) => class
                .iter()
                .map(|range| (range.start(), range.end()))
                .collect(),
            HirKind::Literal(literal) => {
                let character = std::str::from_utf8(&literal.0).ok()?.parse().ok()?;
                Arc::from([(character, character)])
            }
            _ => return None,
        };
        self.reserve(ranges.len())?;
        self.classes.insert(text, ranges.clone());
        Some(ranges)
    }
}
