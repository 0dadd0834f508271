//! Limits the events that a client can cause in any number.
//!
//! The first of equal events in an interval is queued at once. The others are counted, and become one record at the
//! interval's end. If a source has too many different events, further ones are counted without their details. If all
//! sources together have, they are counted without their source too.
//!
//! Changes that have happened are never merged. A principal has a budget of bytes for each kind of them, beyond which
//! they are counted without their details. So a flood of one kind hides no other kind, and no other principal's changes.

use std::collections::HashMap;
use std::mem::replace;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use serde_json::json;

use super::event::{Event, Fields};
use super::queue::{Class, Queue};
use klamm_model::{Principal, Timestamp};

pub(super) const INTERVAL: Duration = Duration::from_secs(60);
/// The most different events of one source and class in an interval.
pub(super) const ROWS_OF_A_SOURCE_MAX: usize = 100;
/// The same for all sources.
pub(super) const ROWS_MAX: usize = 1_000;
/// The same for successful logins, since all clients come back after a restart.
const ROWS_OF_LOGINS_MAX: usize = 10_000;

/// The budget of a principal for one kind of change in an interval: some thousand events.
pub(super) const CHANGE_BYTES_MAX: usize = 1024 * 1024;
/// The most budgets in an interval. Further principals have none.
const BUDGETS_MAX: usize = 10_000;

/// The events of the current interval.
pub(super) struct Repeats {
    began: Instant,
    rows: HashMap<(Class, Fields), Row>,
    /// By class.
    row_counts: [usize; Class::COUNT],
    rows_of_sources: HashMap<(Class, Source), usize>,
    /// By principal and name of the event.
    change_bytes: HashMap<(Option<Principal>, &'static str), usize>,
}

/// The events after the first.
struct Row {
    count: u64,
    last: Timestamp,
}

/// The address for logins, and the principal for all else.
type Source = (Option<Principal>, Option<IpAddr>);

impl Repeats {
    pub fn new(now: Instant) -> Repeats {
        Repeats {
            began: now,
            rows: HashMap::new(),
            row_counts: [0; Class::COUNT],
            rows_of_sources: HashMap::new(),
            change_bytes: HashMap::new(),
        }
    }

    /// `fields` are those of the event.
    pub fn record(&mut self, queue: &mut Queue, class: Class, event: &Event<'_>, fields: Fields) {
        let (now, mut key) = (Timestamp::now(), (class, fields));
        if class == Class::Changes && self.charge(queue, event, key.1.bytes()) {
            return queue.push(class, &key.1, now, 1);
        }
        if self.count(&key, now) {
            return;
        }
        let (source, rows_max) = match class {
            Class::Logins => ((None, event.address), ROWS_OF_LOGINS_MAX),
            Class::FailedLogins => ((None, event.address), ROWS_MAX),
            _ => ((event.principal, None), ROWS_MAX),
        };
        let without_details = |(principal, address)| Event {
            principal,
            address,
            details: json!({ "omitted": true }),
            outcome: match class {
                Class::RefusedChanges => Some("refused"),
                _ => event.outcome,
            },
            ..Event::new(event.event)
        };
        let of_source = (class, (source.0.cloned(), source.1));
        let is_full = self.row_counts[class as usize] >= rows_max;
        let rows_of_source = self.rows_of_sources.get(&of_source);
        if class == Class::Changes || rows_of_source >= Some(&ROWS_OF_A_SOURCE_MAX) {
            key.1 = without_details(source).fields();
        }
        if is_full && !self.rows.contains_key(&key) {
            key.1 = without_details((None, None)).fields();
        }
        if self.count(&key, now) {
            return;
        }
        queue.push(class, &key.1, now, 1);
        let row = Row {
            count: 0,
            last: now,
        };
        self.rows.insert(key, row);
        self.row_counts[class as usize] += 1;
        *self.rows_of_sources.entry(of_source).or_default() += 1;
    }

    /// Returns whether the change is within its principal's budget.
    fn charge(&mut self, queue: &Queue, event: &Event<'_>, bytes: usize) -> bool {
        let key = (event.principal.cloned(), event.event);
        if self.change_bytes.len() >= BUDGETS_MAX && !self.change_bytes.contains_key(&key) {
            return false;
        }
        let used = self.change_bytes.entry(key).or_default();
        *used = used.saturating_add(bytes);
        *used <= CHANGE_BYTES_MAX.min(queue.share_of(Class::Changes) / 4)
    }

    /// Returns whether the event has a row.
    fn count(&mut self, key: &(Class, Fields), now: Timestamp) -> bool {
        let Some(row) = self.rows.get_mut(key) else {
            return false;
        };
        row.count += 1;
        row.last = now;
        true
    }

    pub fn end_interval_if_due(&mut self, queue: &mut Queue, now: Instant) {
        if now.duration_since(self.began) >= INTERVAL {
            self.end_interval(queue, now);
        }
    }

    /// Queues the counts, and forgets all events.
    pub fn end_interval(&mut self, queue: &mut Queue, now: Instant) {
        let rows = replace(self, Repeats::new(now)).rows.into_iter();
        let mut repeated: Vec<_> = rows.filter(|(_, row)| row.count > 0).collect();
        repeated.sort_by_key(|(_, row)| row.last);
        for ((class, fields), row) in repeated {
            queue.push(class, &fields, row.last, row.count);
        }
    }
}
