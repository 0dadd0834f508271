//! The records that wait for the writer. Each class of events has its own share, so a flood loses only its own kind.

use std::collections::VecDeque;
use std::mem::take;

use serde_json::Value;

use super::AuditCounts;
use super::backlog::{Backlog, Number};
use super::event::{Event, Fields};
use klamm_model::{BrokerId, Timestamp};

/// The writer takes records until it has this many bytes.
const TAKEN_BYTES: usize = 256 * 1024;

/// Events that share their limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Class {
    /// Changes that have happened, or may have.
    Changes,
    /// Changes that haven't happened.
    RefusedChanges,
    /// Tokens that users create for themselves, which needs no right.
    OwnTokens,
    /// Successful logins.
    Logins,
    /// Failed logins.
    FailedLogins,
    /// Requests that the ACLs deny.
    Denials,
    /// Reads and writes of topics.
    Accesses,
}

impl Class {
    pub(super) const COUNT: usize = Class::NAMES.len();
    const NAMES: [&'static str; 7] = [
        "changes",
        "refused_changes",
        "own_tokens",
        "logins",
        "failed_logins",
        "denials",
        "accesses",
    ];

    /// Its share of the queue.
    fn bytes_max(self, of_queue: usize) -> usize {
        match self {
            Class::Changes => of_queue / 2,
            _ => of_queue / 2 / (Class::COUNT - 1),
        }
    }
}

/// The records in the order of their events.
pub(super) struct Queue {
    pub node: BrokerId,
    bytes_max: usize,
    records: VecDeque<(Class, String, Option<Number>)>,
    pub backlog: Backlog,
    /// What leaves the backlog when the writer has written all its records.
    taken_of_backlog: Vec<Number>,
    /// The changes among the records that the writer has, and the number of all those records.
    taken: (Vec<String>, usize),
    /// By class.
    bytes: [usize; Class::COUNT],
    /// The lost events that no record reports yet, by class.
    unreported: [u64; Class::COUNT],
    counts: AuditCounts,
}

impl Queue {
    pub fn new(node: BrokerId, bytes_max: usize) -> Queue {
        Queue {
            node,
            bytes_max,
            records: VecDeque::new(),
            backlog: Backlog::default(),
            taken_of_backlog: Vec::new(),
            taken: Default::default(),
            bytes: [0; Class::COUNT],
            unreported: [0; Class::COUNT],
            counts: AuditCounts::default(),
        }
    }

    /// Adds the record of `count` equal events, or counts them as lost.
    pub fn push(&mut self, class: Class, fields: &Fields, time: Timestamp, count: u64) {
        let record = fields.record(self.node, time, count);
        if self.bytes[class as usize] + record.len() > class.bytes_max(self.bytes_max) {
            return self.lose(class, count);
        }
        self.push_record(class, record);
    }

    /// Adds a record even if its share is full.
    pub fn push_record(&mut self, class: Class, record: String) {
        self.bytes[class as usize] += record.len();
        self.counts.waiting += 1;
        let is_change = matches!(class, Class::Changes | Class::OwnTokens);
        let number = is_change.then(|| self.backlog.add(record.clone()));
        self.records.push_back((class, record, number));
    }

    pub fn share_of(&self, class: Class) -> usize {
        class.bytes_max(self.bytes_max)
    }

    pub fn lose(&mut self, class: Class, count: u64) {
        self.unreported[class as usize] += count;
        self.counts.lost += count;
    }

    /// The oldest records, and one about the events that were lost since the last call.
    pub fn take(&mut self) -> Vec<String> {
        let (mut taken, mut bytes) = (Vec::new(), 0);
        while bytes < TAKEN_BYTES {
            let Some((class, record, number)) = self.records.pop_front() else {
                break;
            };
            self.bytes[class as usize] -= record.len();
            bytes += record.len();
            if class == Class::Changes {
                self.taken.0.push(record.clone());
            }
            self.taken_of_backlog.extend(number);
            taken.push(record);
        }
        taken.extend(self.report_losses());
        self.taken.1 += taken.len();
        taken
    }

    fn report_losses(&mut self) -> Option<String> {
        let lost = Class::NAMES.into_iter().zip(take(&mut self.unreported));
        let lost: Vec<_> = lost.filter(|(_, count)| *count > 0).collect();
        if lost.is_empty() {
            return None;
        }
        let event = Event {
            details: Value::from_iter(lost),
            ..Event::new("lost")
        };
        self.counts.waiting += 1;
        Some(event.fields().record(self.node, Timestamp::now(), 1))
    }

    pub fn written(&mut self, records: usize) {
        self.counts.waiting = self.counts.waiting.saturating_sub(records as u64);
        self.counts.written += records as u64;
        self.taken.1 = self.taken.1.saturating_sub(records);
        if self.taken.1 == 0 {
            self.taken.0.clear();
            for number in self.taken_of_backlog.drain(..) {
                self.backlog.remove(number);
            }
        }
    }

    /// The records of changes that may not be written yet, the oldest first.
    pub fn unwritten_changes(&self) -> impl Iterator<Item = &String> {
        let queued = self.records.iter().filter(|it| it.0 == Class::Changes);
        self.taken
            .0
            .iter()
            .chain(queued.map(|(_, record, _)| record))
    }

    pub fn counts(&self) -> AuditCounts {
        self.counts
    }
}
