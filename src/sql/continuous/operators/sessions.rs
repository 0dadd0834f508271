//! [`Sessions`]: `GROUP BY session(…)` with a grace. It gets its rows in order, so a key has one open session, and none are merged.

use std::time::Duration;

use klamm_sql_data::{Row, Value};
use klamm_streams::{MapProcessor, MapScope};

use super::change::{Change, Outcome, sortable};
use super::compact::Compact;
use super::{Aggregate, Partial, Result, after, waiting};

/// The entry with the open session's first and last time. Its timers fire after those of the waiting rows.
const OPEN: [u8; 2] = [u8::MAX, 2];

type Scope<'a, 'task> = MapScope<'a, 'task, Sessions>;

/// `GROUP BY session(…)` with a grace.
#[derive(Clone)]
pub struct Sessions {
    /// Computes the result of each session.
    pub aggregate: Aggregate,
    /// Where a result has the session's start.
    pub column: usize,
    /// The longest pause within a session.
    pub gap_micros: i64,
    /// For how long rows wait, so that they can be put in order.
    pub grace: Duration,
}

impl MapProcessor for Sessions {
    type Key = Row;
    type Input = Compact<Change>;
    type Output = Outcome;

    fn grace(&self) -> Duration {
        self.grace
    }

    fn process(&self, Compact(change): Self::Input, scope: &mut Scope<'_, '_>) -> Result {
        waiting::hold(change, scope)
    }

    fn on_timer(&self, name: &[u8], scope: &mut Scope<'_, '_>) -> Result {
        match scope.get::<[i64; 2]>(&OPEN)? {
            open if waiting::is_timer(name) => {
                self.add(waiting::release(name, scope)?, open, scope)
            }
            Some([start, last]) if name == closing_timer(last) => self.close(start, scope),
            _ => Ok(()),
        }
    }
}

impl Sessions {
    fn add(
        &self,
        changes: Vec<Change>,
        open: Option<[i64; 2]>,
        scope: &mut Scope<'_, '_>,
    ) -> Result {
        let (mut partial, mut time) = (Partial::default(), 0);
        for row in changes.into_iter().filter_map(|it| it.new) {
            time = waiting::time_of(&row);
            partial.add(&self.aggregate.calls, None, Some(row));
        }
        let start = match open {
            Some([start, last]) if time - last <= self.gap_micros => start,
            Some([start, _]) => self.close(start, scope).map(|()| time)?,
            None => time,
        };
        scope.set(&OPEN, Some(&[start, time]))?;
        scope.set_timer(
            after(time.saturating_add(self.gap_micros)),
            &closing_timer(time),
        )?;
        self.aggregate
            .update(self.key(start, scope), partial, scope)
    }

    fn close(&self, start: i64, scope: &mut Scope<'_, '_>) -> Result {
        scope.set::<()>(&OPEN, None)?;
        self.aggregate.close(self.key(start, scope), scope)
    }

    fn key(&self, start: i64, scope: &Scope<'_, '_>) -> Row {
        let mut key = scope.key().clone();
        key.insert(self.column, Value::Integer(start));
        key
    }
}

fn closing_timer(last: i64) -> Vec<u8> {
    [&OPEN[..], &sortable(&[Value::Integer(last)])].concat()
}
