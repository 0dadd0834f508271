//! [`AsOfJoin`]: joins each left row with the version on the right that was valid at its time.
//!
//! A key's map has the rows of both sides, sorted by side, time and id. With a grace, left rows only wait there until their time
//! closes, and outdated versions are removed.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use klamm_sql_data::{Row, Value};
use klamm_sql_functions::Order;
use klamm_streams::{MapProcessor, MapScope, Timestamp};
use serde::{Deserialize, Serialize};

use super::change::{Change, Outcome, sortable};
use super::compact::Compact;
use super::{Limits, Result, after, emit, successor, trim, waiting};

const LEFT: usize = 0;
const RIGHT: usize = 1;

type Scope<'a, 'task> = MapScope<'a, 'task, AsOfJoin>;

/// Joins each left row with the version on the right that was valid at the row's time.
#[derive(Clone)]
pub struct AsOfJoin {
    /// The number of each side's columns. A row has its time after them.
    pub widths: [usize; 2],
    /// In this order, a version comes before the rows that it applies to.
    pub order: Order,
    /// Whether it also applies at its own time.
    pub is_inclusive: bool,
    /// With a grace, left rows wait for their time, so that their results never change.
    pub grace: Option<Duration>,
    /// When the operator pauses.
    pub limits: Limits,
}

/// A left row's id, the row, and the version that its result has.
#[derive(Serialize, Deserialize)]
struct Entry(Row, Row, Option<Row>);

impl MapProcessor for AsOfJoin {
    type Key = Row;
    type Input = Compact<Vec<(usize, Change)>>;
    type Output = Outcome;

    fn grace(&self) -> Duration {
        self.grace.unwrap_or_default()
    }

    fn process(&self, Compact(changes): Self::Input, scope: &mut Scope<'_, '_>) -> Result {
        let mut outdated = scope.paused_at()?.unwrap_or_default();
        let (left, right): (Vec<_>, Vec<_>) =
            changes.into_iter().partition(|(side, _)| *side == LEFT);
        for (_, change) in right {
            self.change_version(change, &mut outdated, scope)?;
        }
        self.revise(&mut outdated, scope)?;
        if !outdated.is_empty() {
            return scope.pause(Compact(left), &outdated);
        }
        left.into_iter()
            .try_for_each(|(_, change)| match self.grace {
                Some(_) => waiting::hold(change, scope),
                None => self.change_row(change, scope),
            })
    }

    fn on_timer(&self, name: &[u8], scope: &mut Scope<'_, '_>) -> Result {
        if !waiting::is_timer(name) {
            return trim(&[RIGHT as u8], name, scope);
        }
        waiting::release(name, scope)?
            .into_iter()
            .try_for_each(|it| self.change_row(it, scope))
    }
}

impl AsOfJoin {
    /// Stores the change, and records where the left rows begin that it may affect.
    fn change_version(
        &self,
        Change { id, old, new }: Change,
        outdated: &mut BTreeSet<Bytes>,
        scope: &mut Scope<'_, '_>,
    ) -> Result {
        for (row, is_new) in [(old, false), (new, true)] {
            let Some(row) = row.filter(|it| self.can_match(RIGHT, it, scope)) else {
                continue;
            };
            let time = self.time_of(RIGHT, &row);
            let name = name_of(RIGHT, &time, &id);
            scope.set(&name, is_new.then_some(&Compact(&row)))?;
            if self.grace.is_some() {
                // A late version is counted, but still applies to later rows.
                let closes = after(waiting::time_of(&row));
                scope.is_late_for(closes);
                scope.set_timer(Timestamp(closes.0 + 1), &name)?;
            } else {
                outdated.insert(bound(LEFT, &time, !self.is_inclusive).into());
            }
        }
        Ok(())
    }

    fn change_row(&self, Change { id, old, new }: Change, scope: &mut Scope<'_, '_>) -> Result {
        let name = |row: &Row| name_of(LEFT, &self.time_of(LEFT, row), &id);
        let mut results = [None, None];
        if let Some(row) = old {
            results[0] = scope.get(&name(&row))?.map(|Compact(it)| self.result(&it));
            scope.set::<()>(&name(&row), None)?;
        }
        if let Some(row) = new {
            let (name, version) = (name(&row), self.version_for(&row, scope)?);
            let entry = Entry(id.clone(), row, version);
            results[1] = Some(self.result(&entry));
            if self.grace.is_none() {
                scope.set(&name, Some(&Compact(&entry)))?;
            }
        }
        let [old, new] = results;
        emit(scope, id_of(id, scope), old, new)
    }

    /// Continues from each of the names up to the first row whose version is right. It leaves some if it has to pause.
    fn revise(&self, outdated: &mut BTreeSet<Bytes>, scope: &mut Scope<'_, '_>) -> Result {
        let mut bytes = 0;
        while let Some(from) = (bytes < self.limits.result_bytes_max)
            .then(|| outdated.pop_first())
            .flatten()
        {
            let Some((name, Compact(mut entry))) = scope
                .range::<Compact<Entry>>(&from, &[RIGHT as u8])?
                .next()
                .transpose()?
            else {
                continue;
            };
            let (old, version) = (self.result(&entry), self.version_for(&entry.1, scope)?);
            if std::mem::replace(&mut entry.2, version) != entry.2 {
                let new = self.result(&entry);
                bytes += Value::size_of_all(&old) + Value::size_of_all(&new);
                scope.set(&name, Some(&Compact(&entry)))?;
                emit(scope, id_of(entry.0, scope), Some(old), Some(new))?;
                outdated.insert(successor(&name).into());
            }
        }
        Ok(())
    }

    fn version_for(&self, row: &Row, scope: &mut Scope<'_, '_>) -> Result<Option<Row>> {
        if !self.can_match(LEFT, row, scope) {
            return Ok(None);
        }
        let end = bound(RIGHT, &self.time_of(LEFT, row), self.is_inclusive);
        let last = scope
            .reverse_range(&[RIGHT as u8], &end)?
            .next()
            .transpose()?;
        Ok(last.map(|(_, Compact(version))| version))
    }

    fn can_match(&self, side: usize, row: &Row, scope: &Scope<'_, '_>) -> bool {
        !row[self.widths[side]].is_null() && !scope.key().iter().any(Value::is_null)
    }

    fn time_of(&self, side: usize, row: &Row) -> Vec<u8> {
        self.order.key(&row[self.widths[side]..])
    }

    fn result(&self, Entry(_, row, version): &Entry) -> Row {
        let mut result = Row::from_iter(
            row[..self.widths[LEFT]]
                .iter()
                .chain(version.iter().flatten())
                .cloned(),
        );
        result.resize(self.widths.iter().sum(), Value::Null);
        result
    }
}

fn name_of(side: usize, time: &[u8], id: &Row) -> Vec<u8> {
    [&[side as u8], time, &sortable(id)].concat()
}

/// A name before or after all of a side's rows with this time.
fn bound(side: usize, time: &[u8], is_after: bool) -> Vec<u8> {
    [&[side as u8], time, is_after.then_some(u8::MAX).as_slice()].concat()
}

fn id_of(row: Row, scope: &Scope<'_, '_>) -> Row {
    scope
        .key()
        .iter()
        .cloned()
        .chain([Value::List(row)])
        .collect()
}
