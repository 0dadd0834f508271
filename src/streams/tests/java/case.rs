//! [`Case`]: a topology with its input, and what is compared of the output.

use std::collections::{HashMap, HashSet};

use super::run::Step;

const RECORDS: u64 = 500;

pub struct Case {
    pub topology: String,
    /// Each is a topic, key, value and timestamp.
    pub records: Vec<String>,
}

impl Case {
    /// Few keys and dense timestamps, so that records meet each other and the last milliseconds of windows.
    pub fn random(topology: &str, seed: u64) -> Case {
        let mut state = digest(&format!("{seed} {topology}"));
        let mut below = |limit: u64| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 33) % limit
        };
        let words = Vec::from_iter(topology.split(' '));
        let is_source = |it: &&[&str]| ["stream", "nullable", "table"].contains(&it[0]);
        let sources = Vec::from_iter(words.windows(2).filter(is_source));
        let (mut records, mut seen, mut time) = (Vec::new(), HashSet::new(), 0);
        for number in 0..RECORDS {
            let source = sources[below(sources.len() as u64) as usize];
            let key = ["a", "a", "a", "a", "b", "b", "b", "c", "d", "null"][below(10) as usize];
            let value = match source[0] != "stream" && below(4) == 0 {
                true => "null".into(),
                false => number.to_string(),
            };
            time += if below(40) == 0 { below(30) } else { below(3) };
            let may_be_late = !words.contains(&"+eventually") && below(3) == 0;
            let timestamp = time.saturating_sub(below(if may_be_late { 18 } else { 3 }));
            if seen.insert((key, timestamp)) || !words.contains(&"+distinct") {
                records.push(format!("{} {key} {value} {timestamp}", source[1]));
            }
        }
        // These close all windows.
        records.extend(
            sources
                .iter()
                .map(|it| format!("{} z 1 {}", it[1], time + 100)),
        );
        Case {
            topology: topology.into(),
            records,
        }
    }

    pub fn has(&self, word: &str) -> bool {
        self.topology.split(' ').any(|it| it == word)
    }

    /// What must be equal after each record, by the topology's options.
    pub fn compared(&self, mut steps: Vec<Step>) -> Vec<String> {
        assert_eq!(steps.len(), self.records.len());
        if self.has("+eventually") {
            let all = steps
                .iter_mut()
                .flat_map(|it| it.results.drain(..))
                .collect();
            steps.last_mut().unwrap().results = all;
        }
        let mut rows = HashMap::new();
        let describe = |Step {
                            mut results,
                            dropped,
                        }| {
            if self.has("+unordered") || self.has("+eventually") {
                results.sort();
            }
            if self.has("+net") {
                results.retain(|result| {
                    let parts = Vec::from_iter(result.split(' ').map(str::to_owned));
                    let old = rows.insert(parts[0].clone(), parts[1].clone());
                    old.as_deref().unwrap_or("null") != parts[1]
                });
            }
            match self.has("+drops") {
                true => format!("[{}] {dropped} dropped", results.join(", ")),
                false => format!("[{}]", results.join(", ")),
            }
        };
        steps.into_iter().map(describe).collect()
    }
}

/// FNV-1a, since the standard library's hash may change.
pub fn digest(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    })
}
