//! [`MergingSessions`]: `GROUP BY session(…)` without a grace, for rows that never change and calls that keep no values.
//!
//! A key's map has its sessions, sorted by their starts. A row may come at any time, and join two of them.

use klamm_sql_data::{Row, Value};
use klamm_sql_functions::Call;
use klamm_streams::{MapProcessor, MapScope};
use serde::{Deserialize, Serialize};

use super::change::{Change, Failure, Outcome, sortable};
use super::compact::Compact;
use super::{Partial, Result, emit, successor};

type Scope<'a, 'task> = MapScope<'a, 'task, MergingSessions>;

/// `GROUP BY session(…)` without a grace, for rows that never change and calls that keep no values.
#[derive(Clone)]
pub struct MergingSessions {
    /// The aggregate functions, in the order of their columns.
    pub calls: Vec<Call>,
    /// Where a result has the session's start.
    pub column: usize,
    /// The longest pause within a session.
    pub gap_micros: i64,
}

/// The rows without a time have a session of their own.
#[derive(Clone, Serialize, Deserialize)]
pub struct Session {
    start: Option<i64>,
    /// The latest time that would continue it.
    end: Option<i64>,
    rows: Partial,
}

impl MapProcessor for MergingSessions {
    type Key = Row;
    type Input = Compact<Vec<Session>>;
    type Output = Outcome;

    fn process(&self, Compact(sessions): Self::Input, scope: &mut Scope<'_, '_>) -> Result {
        sessions.into_iter().try_for_each(|it| self.add(it, scope))
    }
}

impl MergingSessions {
    fn add(&self, mut session: Session, scope: &mut Scope<'_, '_>) -> Result {
        let touched: Vec<_> = scope
            .reverse_range::<Compact<Session>>(&[], &successor(&name_of(session.end)))?
            .take_while(|it| !matches!(it, Ok((_, Compact(it))) if it.end < session.start))
            .collect::<Result<_>>()?;
        let mut old = None;
        for (name, Compact(other)) in touched {
            let id = self.id_of(&other, scope);
            let row = self.result(&id, &other);
            if other.start <= session.start {
                (session.start, old) = (other.start, row);
            } else {
                scope.set::<()>(&name, None)?;
                emit(scope, id, row, None)?;
            }
            session.end = session.end.max(other.end);
            session.rows.merge(&self.calls, &other.rows);
        }
        scope.set(&name_of(session.start), Some(&Compact(&session)))?;
        let id = self.id_of(&session, scope);
        let new = self.result(&id, &session);
        if new.is_none() {
            scope.emit(Err(Failure::overflow(&id)))?;
        }
        emit(scope, id, old, new)
    }

    /// The sessions of some of a key's rows, which have their times in their last column.
    pub fn sessions_of(&self, changes: Vec<Change>) -> Vec<Session> {
        let time_of = |row: &Row| row.last()?.as_integer();
        let mut rows = Vec::from_iter(changes.into_iter().filter_map(|it| it.new));
        rows.sort_by_key(time_of);
        let mut sessions = Vec::<Session>::new();
        for row in rows {
            let start = time_of(&row);
            let continued = sessions.pop_if(|it| it.end >= start);
            let mut session = continued.unwrap_or(Session {
                start,
                end: None,
                rows: Partial::default(),
            });
            session.end = start.map(|it| it.saturating_add(self.gap_micros));
            session.rows.add(&self.calls, None, Some(row));
            sessions.push(session);
        }
        sessions
    }

    fn id_of(&self, session: &Session, scope: &Scope<'_, '_>) -> Row {
        let (before, after) = scope.key().split_at(self.column);
        [before, &[value_of(session.start)], after].concat()
    }

    /// `None` after an overflow.
    fn result(&self, id: &Row, session: &Session) -> Option<Row> {
        let results = session
            .rows
            .totals()
            .zip(&self.calls)
            .map(|(total, call)| total.result(call));
        id.iter().cloned().map(Some).chain(results).collect()
    }
}

fn value_of(time: Option<i64>) -> Value<'static> {
    time.map_or(Value::Null, Value::Integer)
}

fn name_of(time: Option<i64>) -> Vec<u8> {
    sortable(&[value_of(time)])
}
