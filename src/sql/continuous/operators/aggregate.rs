//! [`Aggregate`]: `GROUP BY`.
//!
//! A group's map has its [`Group`] under the empty name, and the [`KeptValues`] of its calls.

use std::time::Duration;

use jiff::tz::TimeZone;
use klamm_sql_data::Row;
use klamm_sql_functions::{Accumulator, Call, last_instant_of};
use klamm_sql_language::Dialect;
use klamm_streams::{MapProcessor, MapScope, Timestamp};
use serde::{Deserialize, Serialize};

use super::change::{Failure, Outcome};
use super::compact::Compact;
use super::kept_values::KeptValues;
use super::partial::Delta;
use super::{Operator, Partial, Result, after, emit, remove_range};

/// `GROUP BY`: keeps the state of each group's calls.
#[derive(Clone)]
pub struct Aggregate {
    /// The aggregate functions, in the order of their columns.
    pub calls: Vec<Call>,
    /// `None` if groups never close, or are sessions.
    pub window: Option<Window>,
    /// Whether a group has only one result, when it closes.
    pub is_final: bool,
    /// The rules by which the query was planned.
    pub dialect: Dialect,
}

/// The window by which an [`Aggregate`] groups, and which closes its groups.
#[derive(Clone)]
pub struct Window {
    /// Where the key has its start.
    pub column: usize,
    /// The window's length.
    pub size_micros: i64,
    /// Set if the start is a local time. Event time is still the instant.
    pub zone: Option<TimeZone>,
    /// For how long after its end the window still takes rows.
    pub grace: Duration,
}

/// The number of its rows, and the state of each call.
#[derive(Serialize, Deserialize)]
struct Group(i64, Vec<Accumulator>);

impl MapProcessor for Aggregate {
    type Key = Row;
    type Input = Compact<Partial>;
    type Output = Outcome;

    fn grace(&self) -> Duration {
        self.window.as_ref().map_or(Duration::ZERO, |it| it.grace)
    }

    fn process(&self, Compact(partial): Self::Input, scope: &mut MapScope<'_, '_, Self>) -> Result {
        self.update(scope.key().clone(), partial, scope)
    }

    fn on_timer(&self, _: &[u8], scope: &mut MapScope<'_, '_, Self>) -> Result {
        self.close(scope.key().clone(), scope)
    }
}

/// For the queries of release 0.3.0, whose repartition topics have a record for each row.
pub struct RowByRow(pub Aggregate);

impl MapProcessor for RowByRow {
    type Key = Row;
    type Input = (Option<Row>, Option<Row>);
    type Output = Outcome;

    fn grace(&self) -> Duration {
        self.0.grace()
    }

    fn process(&self, (old, new): Self::Input, scope: &mut MapScope<'_, '_, Self>) -> Result {
        let mut partial = Partial::default();
        partial.add(&self.0.calls, old, new);
        self.0.update(scope.key().clone(), partial, scope)
    }

    fn on_timer(&self, _: &[u8], scope: &mut MapScope<'_, '_, Self>) -> Result {
        self.0.close(scope.key().clone(), scope)
    }
}

impl Aggregate {
    /// Its result without `GROUP BY` and without input.
    pub fn empty_row(&self) -> Option<Row> {
        self.calls
            .iter()
            .map(|it| Accumulator::default().result(it))
            .collect()
    }

    pub(super) fn update(
        &self,
        key: Row,
        partial: Partial,
        scope: &mut MapScope<'_, '_, impl Operator>,
    ) -> Result {
        let end = self.end_of(&key);
        // This counts each of the rows.
        if end.is_some_and(|end| (0..partial.rows).all(|_| scope.is_late_for(end))) {
            return Ok(());
        }
        let (mut group, before) = match self.load(scope)? {
            Some(group) if self.is_final => (group, None),
            Some(mut group) => {
                let before = self.row(&key, &mut group, scope)?;
                (group, before)
            }
            None => {
                end.map_or(Ok(()), |end| scope.set_timer(end, &[]))?;
                (
                    Group(0, vec![Accumulator::default(); self.calls.len()]),
                    None,
                )
            }
        };
        self.add(&mut group, partial, scope)?;
        // Without `GROUP BY`, there is a result even for no rows.
        let mut group = Some(group).filter(|it| it.0 > 0 || key.is_empty());
        if !self.is_final {
            self.emit(key, before, group.as_mut(), scope)?;
        }
        match self.dialect {
            Dialect::First => scope.set(&[], group.as_ref()),
            Dialect::Second | Dialect::Current => scope.set(&[], group.map(Compact).as_ref()),
        }
    }

    fn load(&self, scope: &mut MapScope<'_, '_, impl Operator>) -> Result<Option<Group>> {
        match self.dialect {
            Dialect::First => scope.get(&[]),
            Dialect::Second | Dialect::Current => Ok(scope.get(&[])?.map(|Compact(it)| it)),
        }
    }

    pub(super) fn close(&self, key: Row, scope: &mut MapScope<'_, '_, impl Operator>) -> Result {
        if self.is_final {
            self.emit(key, None, self.load(scope)?.as_mut(), scope)?;
        }
        if self.calls.iter().any(|it| it.keeps_values) {
            remove_range(&[0], &[u8::MAX], scope)?;
        }
        scope.set::<()>(&[], None)
    }

    fn end_of(&self, key: &Row) -> Option<Timestamp> {
        let window = self.window.as_ref()?;
        let start = key[window.column].as_integer()?;
        let last = start.saturating_add(window.size_micros - 1);
        Some(after(window.zone.iter().fold(last, last_instant_of)))
    }

    fn values(&self) -> impl Iterator<Item = KeptValues<'_>> {
        let dialect = self.dialect;
        (0..).zip(&self.calls).map(move |(index, call)| KeptValues {
            index,
            call,
            dialect,
        })
    }

    fn add(
        &self,
        Group(rows, states): &mut Group,
        partial: Partial,
        scope: &mut MapScope<'_, '_, impl Operator>,
    ) -> Result {
        *rows += partial.rows;
        for ((values, state), delta) in self.values().zip(states).zip(partial.deltas) {
            match delta {
                Delta::Total(total) => state.merge(&values.call.function, total),
                Delta::Values(counts) => {
                    for (value, times) in counts.into_iter().filter(|(_, times)| *times != 0) {
                        values.add(state, value, times, scope)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// `None` after an overflow.
    fn row(
        &self,
        key: &Row,
        Group(_, states): &mut Group,
        scope: &mut MapScope<'_, '_, impl Operator>,
    ) -> Result<Option<Row>> {
        let mut row = Row::with_capacity(key.len() + states.len());
        row.extend_from_slice(key);
        for (values, state) in self.values().zip(states) {
            match values.result(state, scope)? {
                Some(value) => row.push(value),
                None => return Ok(None),
            }
        }
        Ok(Some(row))
    }

    fn emit(
        &self,
        key: Row,
        before: Option<Row>,
        group: Option<&mut Group>,
        scope: &mut MapScope<'_, '_, impl Operator>,
    ) -> Result {
        let row = group.map(|it| self.row(&key, it, scope)).transpose()?;
        if row == Some(None) {
            scope.emit(Err(Failure::overflow(&key)))?;
        }
        emit(scope, key, before, row.flatten())
    }
}
