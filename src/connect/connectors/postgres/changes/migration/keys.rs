//! The keys that a table's topic has, as a set that the runtime stores.
//!
//! The topic itself can't tell: retention deletes its records, and transforms and converters change them. A member of the set
//! is the number of the key's form and the text of each column, separated by NUL, which no text has. A *mark* is a member
//! that shows how far a sweep has to read.

use std::collections::{HashMap, VecDeque};

use klamm_connect::{SetChange, SetPage, SetPosition, Text};
use serde::{Deserialize, Serialize};

/// The set has an entry for each of the topic's keys after such a mark.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Mark {
    pub number: u64,
    /// At or before the mark.
    pub position: SetPosition,
}

/// A key that may have lost its row.
pub struct Candidate {
    pub form: usize,
    pub key: Vec<Text>,
    /// Where the set continues after it.
    pub next: SetPosition,
}

/// A stretch of the set.
pub struct Stretch {
    /// Without repeats, and without the keys that are removed within the stretch.
    pub candidates: VecDeque<Candidate>,
    pub has_start: bool,
    pub end: End,
}

#[derive(Clone, Copy)]
pub enum End {
    /// The set continues here.
    Page(SetPosition),
    /// The last mark is at or after this position.
    Mark(SetPosition),
}

pub fn change(set: u32, form: usize, key: &[Text], is_added: bool) -> SetChange {
    let mut member = String::from(itoa::Buffer::new().format(form));
    for text in key {
        member.extend(["\0", text]);
    }
    SetChange::new(set, member, is_added)
}

pub fn mark(set: u32, number: u64, is_added: bool) -> SetChange {
    SetChange::new(set, format!("#{number}"), is_added)
}

impl Stretch {
    /// The part of a page, which was read at `from`, between two marks. `start` is `None` if the first has been passed.
    pub fn new(page: SetPage, from: SetPosition, start: Option<u64>, end: u64) -> Stretch {
        let mut stretch = Stretch {
            candidates: VecDeque::new(),
            has_start: start.is_none(),
            end: End::Page(page.end),
        };
        let (mut present, mut position) = (HashMap::new(), from);
        for (change, next) in page.changes {
            match change.member.strip_prefix('#').map(str::parse) {
                Some(Ok(number)) if number == end => {
                    stretch.end = End::Mark(position);
                    break;
                }
                Some(number) => stretch.has_start |= number.ok() == start,
                None if change.is_added => drop(present.insert(change.member, next)),
                None => drop(present.remove(&change.member)),
            }
            position = next;
        }
        let candidates = present.iter().filter_map(|(member, next)| {
            let mut parts = member.split('\0');
            Some(Candidate {
                form: parts.next()?.parse().ok()?,
                key: parts.map(Into::into).collect(),
                next: *next,
            })
        });
        stretch.candidates.extend(candidates);
        (stretch.candidates.make_contiguous()).sort_unstable_by_key(|candidate| candidate.next);
        stretch
    }
}
