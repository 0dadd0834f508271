//! Lists the differences that a comparison has found, with their places.

use std::collections::HashSet;

use super::super::document::escape_step;
use super::judge::{Spot, Step};
use super::{Comparison, Pair, kinds};
use crate::Difference;

/// A change in a part that many others refer to is listed at each of these places. This is enough for people.
const MOST_DIFFERENCES: usize = 1000;

/// Bytes of all paths together.
const LONGEST_PATHS: usize = 1 << 22;

/// Pairs that are looked at.
const MOST_STEPS: usize = 1 << 21;

enum Task<'a> {
    Enter(Spot<'a>, Pair),
    /// With the length of the path before.
    Leave(usize, Pair),
}

pub(super) fn report(comparison: &mut Comparison<'_>, whole: Pair) -> Vec<Difference> {
    let mut differences = Vec::new();
    if comparison.is_compatible(whole) {
        return differences;
    }
    let mut path = String::new();
    let mut paths = 0;
    // A recursive type is listed once, not again inside itself.
    let mut around = HashSet::new();
    let mut tasks = vec![Task::Enter(Spot::HERE, whole)];
    for _ in 0..MOST_STEPS {
        let (spot, pair) = match tasks.pop() {
            Some(Task::Enter(spot, pair)) => (spot, pair),
            Some(Task::Leave(length, pair)) => {
                path.truncate(length);
                around.remove(&pair);
                continue;
            }
            None => break,
        };
        if comparison.is_compatible(pair) || !around.insert(pair) {
            continue;
        }
        let judgement = comparison.judge_fully(pair);
        tasks.push(Task::Leave(path.len(), pair));
        add_spot(&mut path, spot);
        for (spot, kind) in &judgement.findings {
            let length = path.len();
            add_spot(&mut path, *spot);
            let place = if path.is_empty() { "/" } else { &path };
            differences.push(Difference::new(kind.0, place, kind.1));
            paths += path.len();
            path.truncate(length);
            if differences.len() >= MOST_DIFFERENCES || paths > LONGEST_PATHS {
                return differences;
            }
        }
        let parts = judgement.parts.iter().rev();
        tasks.extend(parts.map(|(spot, part)| Task::Enter(*spot, *part)));
    }
    if differences.is_empty() {
        let message = "the schemas are too large and too different to compare";
        differences.push(Difference::new(kinds::TYPE_CHANGED.0, "/", message));
    }
    differences
}

fn add_spot(path: &mut String, spot: Spot<'_>) {
    if !spot.keyword.is_empty() {
        path.push('/');
        path.push_str(spot.keyword);
    }
    match spot.step {
        Step::None => {}
        Step::Name(name) => {
            path.push('/');
            path.push_str(&escape_step(name));
        }
        Step::Index(index) => path.push_str(&format!("/{index}")),
    }
}
