//! [`Join`]: inner and outer joins.
//!
//! A key's map has the rows of both sides, sorted by side, time and id.

use std::time::Duration;

use klamm_streams::{Error, MapProcessor, MapScope};
use serde::{Deserialize, Serialize};

use super::{after, emit, Result};
use crate::continuous::expression::Expression;
use crate::continuous::{sortable, Change, Failure, Outcome};
use crate::data::{Row, Value};

/// All results of one record are in memory together.
const RESULTS_MIB_MAX: usize = 256;

type Scope<'a, 'task> = MapScope<'a, 'task, Join>;
/// 0 is the left one.
type Side = usize;

#[derive(Clone)]
pub struct Join {
    /// The number of each side's columns. With an interval, a row has its time after them.
    pub widths: [usize; 2],
    /// Whether a side's rows have a result without a partner too.
    pub is_outer: [bool; 2],
    pub nulls_are_equal: bool,
    /// What has to hold besides equal keys.
    pub condition: Option<Expression>,
    /// `None` if rows never expire.
    pub interval: Option<Interval>,
}

#[derive(Clone, Copy)]
pub struct Interval {
    /// For each side, by how many microseconds a partner can be later.
    pub reach: [i64; 2],
    pub grace: Duration,
    /// Whether a row without a partner has its result only when it expires.
    pub is_final: bool,
}

/// A row's id, the row, and on an outer side the number of its partners.
#[derive(Serialize, Deserialize)]
struct Entry(Row, Row, i64);

impl MapProcessor for Join {
    type Key = Row;
    type Input = (Side, Change);
    type Output = Outcome;

    fn grace(&self) -> Duration {
        self.interval.map_or(Duration::ZERO, |it| it.grace)
    }

    fn process(&self, (side, change): Self::Input, scope: &mut Scope<'_, '_>) -> Result {
        let Change { id, old, new } = &change;
        if !self.nulls_are_equal && scope.key().iter().any(Value::is_null) {
            return self.emit_alone(side, id, [old.as_ref(), new.as_ref()], scope);
        }
        let time = new
            .as_ref()
            .and_then(|row| row.get(self.widths[side])?.as_integer())
            .unwrap_or(0);
        let name = [name_from(side, time), sortable(id)].concat();
        let mut counts = [0, 0];
        if let Some(interval) = self.interval {
            // Its earliest partners expire at its own time. If one may be gone, it must not be reported as having none.
            if scope.is_late_for(after(time)) {
                counts[1] = 1;
            }
            scope.set_timer(after(time.saturating_add(interval.reach[side])), &name)?;
        }
        let own_bytes = old.iter().chain(new).map(|it| Value::size_of_all(it)).sum();
        for (name, partner) in self.partners(side, time, own_bytes, scope)? {
            let pairs = self.meet(side, &change, &name, partner, scope)?;
            counts = [counts[0] + pairs[0], counts[1] + pairs[1]];
        }
        scope.set(
            &name,
            new.clone()
                .map(|row| Entry(id.clone(), row, counts[1]))
                .as_ref(),
        )?;
        self.update_alone(side, id, [old.as_ref(), new.as_ref()], counts, scope)
    }

    fn on_timer(&self, name: &[u8], scope: &mut Scope<'_, '_>) -> Result {
        if let Some(Entry(id, row, 0)) = scope.get(name)?.filter(|_| self.is_final()) {
            self.emit_alone(name[0].into(), &id, [None, Some(&row)], scope)?;
        }
        scope.set::<()>(name, None)
    }
}

impl Join {
    fn is_final(&self) -> bool {
        self.interval.is_some_and(|it| it.is_final)
    }

    fn partners(
        &self,
        side: Side,
        time: i64,
        own_bytes: usize,
        scope: &mut Scope<'_, '_>,
    ) -> Result<Vec<(Vec<u8>, Entry)>> {
        let (other, reach) = (1 - side, self.interval.map_or([0, 0], |it| it.reach));
        let (from, to) = (
            time.saturating_sub(reach[other]),
            time.saturating_add(reach[side]).saturating_add(1),
        );
        let (key, mut bytes) = (scope.key().clone(), 0);
        let entries = scope.range(&name_from(other, from), &name_from(other, to))?;
        let within_limit = |entry: Result<(_, Entry)>| {
            bytes += own_bytes
                + entry.as_ref().map_or(0, |(_, Entry(id, row, _))| {
                    Value::size_of_all(id) + Value::size_of_all(row)
                });
            match bytes > RESULTS_MIB_MAX << 20 {
                true => Err(Error::Data(format!(
                    "one row with the key {} has more than {RESULTS_MIB_MAX} MiB of results in a join: aggregate first, or limit the times",
                    Value::List(key.clone()).to_json()
                ))),
                false => entry,
            }
        };
        entries.map(within_limit).collect()
    }

    /// Updates the results of one partner. Returns with how many rows it was paired before the change, and after it: 0 or 1.
    fn meet(
        &self,
        side: Side,
        change: &Change,
        name: &[u8],
        partner: Entry,
        scope: &mut Scope<'_, '_>,
    ) -> Result<[i64; 2]> {
        let Entry(partner_id, partner, count) = partner;
        let id = id_of(
            scope.key(),
            side,
            &change.id,
            Value::List(partner_id.clone()),
        );
        let pair = |row: &Option<Row>| match (
            row.as_ref().map(|it| self.pair(side, it, &partner)),
            &self.condition,
        ) {
            (Some(pair), Some(condition)) => {
                condition.holds(&pair).map(|holds| holds.then_some(pair))
            }
            (pair, _) => Ok(pair),
        };
        let (old, new) = (pair(&change.old).unwrap_or(None), pair(&change.new));
        if let Err(reason) = &new {
            scope.emit(Err(Failure::new(&id, reason)))?;
        }
        let new = new.unwrap_or(None);
        let pairs = [&old, &new].map(|it| it.iter().count() as i64);
        emit(scope, id, old, new)?;
        if self.is_outer[1 - side] && pairs[0] != pairs[1] {
            let counts = [count, count - pairs[0] + pairs[1]];
            self.update_alone(1 - side, &partner_id, [Some(&partner); 2], counts, scope)?;
            scope.set(name, Some(&Entry(partner_id, partner, counts[1])))?;
        }
        Ok(pairs)
    }

    /// Takes a row and the number of its partners, before and after a change.
    fn update_alone(
        &self,
        side: Side,
        id: &Row,
        rows: [Option<&Row>; 2],
        counts: [i64; 2],
        scope: &mut Scope<'_, '_>,
    ) -> Result {
        self.emit_alone(
            side,
            id,
            [0, 1].map(|it| rows[it].filter(|_| counts[it] == 0 && !self.is_final())),
            scope,
        )
    }

    fn emit_alone(
        &self,
        side: Side,
        id: &Row,
        rows: [Option<&Row>; 2],
        scope: &mut Scope<'_, '_>,
    ) -> Result {
        if !self.is_outer[side] {
            return Ok(());
        }
        let nulls = vec![Value::Null; self.widths[1 - side]];
        let [old, new] = rows.map(|row| row.map(|it| self.pair(side, it, &nulls)));
        emit(scope, id_of(scope.key(), side, id, Value::Null), old, new)
    }

    fn pair(&self, side: Side, row: &Row, partner: &Row) -> Row {
        let mut halves = [&row[..self.widths[side]], &partner[..self.widths[1 - side]]];
        halves.rotate_left(side);
        halves.concat()
    }
}

/// It includes the key, because a row whose key changes is removed by one task and added by another.
fn id_of(key: &Row, side: Side, id: &Row, partner: Value<'static>) -> Row {
    let mut ids = [Value::List(id.clone()), partner];
    ids.rotate_left(side);
    key.iter().cloned().chain(ids).collect()
}

fn name_from(side: Side, time: i64) -> Vec<u8> {
    let mut name = vec![side as u8];
    Value::Integer(time).write_sortable(&mut name);
    name
}
