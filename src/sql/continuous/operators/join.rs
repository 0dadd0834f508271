//! [`Join`]: inner and outer joins, and those for `EXISTS` and `IN`.
//!
//! A key's map has the rows of both sides, sorted by side, time and id.

use std::time::Duration;

use bytes::Bytes;
use klamm_sql_data::{Row, Value};
use klamm_streams::{MapProcessor, MapScope};
use serde::{Deserialize, Serialize};

use super::change::{Change, Failure, Outcome, retry_later, sortable};
use super::step::Steps;
use super::{Limits, Result, after, emit, successor};

type Scope<'a, 'task> = MapScope<'a, 'task, Join>;
/// 0 is the left one.
type Side = usize;
/// Two joined rows if they match, or why the condition has failed.
type Pair = std::result::Result<Option<Row>, String>;

/// Inner and outer joins, and the joins for `EXISTS` and `IN`.
#[derive(Clone)]
pub struct Join {
    /// The number of each side's columns. With an interval, a row has its time after them.
    pub widths: [usize; 2],
    /// Whether a side's rows have a result without a partner too.
    pub is_outer: [bool; 2],
    /// Whether the results are the left rows, each with whether it has a partner.
    pub marks: bool,
    /// Whether keys with a null can have partners.
    pub nulls_are_equal: bool,
    /// Computes what has to hold besides equal keys.
    pub condition: Option<Steps>,
    /// `None` if rows never expire.
    pub interval: Option<Interval>,
    /// When the operator pauses.
    pub limits: Limits,
}

/// How far apart in time the partners of a [`Join`] can be, which lets its rows expire.
#[derive(Clone, Copy)]
pub struct Interval {
    /// For each side, by how many microseconds a partner can be later.
    pub reach: [i64; 2],
    /// How much longer a row waits for delayed partners.
    pub grace: Duration,
    /// Whether a row without a partner has its result only when it expires.
    pub is_final: bool,
}

/// A row's id, the row, and on an outer side the number of its partners.
#[derive(Serialize, Deserialize)]
struct Entry(Row, Row, i64);

/// How far a change has come: the next partner's name, its partners so far before and after it, and whether it is late.
#[derive(Serialize, Deserialize)]
struct Progress(Bytes, [i64; 2], bool);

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
            return self.emit_alone(
                side,
                id,
                [old, new].map(|it| it.as_ref().zip(Some(0))),
                scope,
            );
        }
        let time = new
            .as_ref()
            .and_then(|row| row.get(self.widths[side])?.as_integer())
            .unwrap_or(0);
        let name = [name_from(side, time), sortable(id)].concat();
        let (other, reach) = (1 - side, self.interval.map_or([0, 0], |it| it.reach));
        let mut progress = match scope.paused_at()? {
            Some(progress) => progress,
            // Its earliest partners expire at its own time.
            None => Progress(
                name_from(other, time.saturating_sub(reach[other])).into(),
                [0, 0],
                self.interval.is_some() && scope.is_late_for(after(time)),
            ),
        };
        let last_partner = time.saturating_add(reach[side]);
        if self.interval.is_some() {
            scope.set_timer(after(last_partner), &name)?;
        }
        let end = name_from(other, last_partner.saturating_add(1));
        if !self.meet_partners(side, &change, &end, &mut progress, scope)? {
            return scope.pause((side, change), &progress);
        }
        // If a partner may be gone, the row must not be reported as having none.
        let Progress(_, mut counts, is_late) = progress;
        if is_late && self.marks && side == 0 && counts[1] == 0 {
            return Ok(());
        }
        counts[1] += i64::from(is_late);
        scope.set(&name, new.as_ref().map(|row| (id, row, counts[1])).as_ref())?;
        self.update_alone(side, id, [old.as_ref(), new.as_ref()], counts, scope)
    }

    fn on_timer(&self, name: &[u8], scope: &mut Scope<'_, '_>) -> Result {
        if let Some(Entry(id, row, 0)) = scope.get(name)?.filter(|_| self.is_final()) {
            self.emit_alone(name[0].into(), &id, [None, Some((&row, 0))], scope)?;
        }
        scope.set::<()>(name, None)
    }
}

impl Join {
    fn is_final(&self) -> bool {
        self.interval.is_some_and(|it| it.is_final)
    }

    /// Updates the results of the next partners. Returns whether those were the last.
    fn meet_partners(
        &self,
        side: Side,
        change: &Change,
        end: &[u8],
        Progress(from, counts, _): &mut Progress,
        scope: &mut Scope<'_, '_>,
    ) -> Result<bool> {
        let (mut partners, mut pairs, mut bytes) = (Vec::new(), Vec::new(), 0);
        let change_bytes = change.size();
        for entry in scope.range::<Entry>(from, end)? {
            let (name, partner) = entry?;
            bytes += change_bytes + 2 * Value::size_of_all(&partner.1);
            pairs.extend(
                [&change.old, &change.new]
                    .map(|row| Ok(row.as_ref().map(|it| self.pair(side, it, &partner.1)))),
            );
            partners.push((name, partner));
            if bytes > self.limits.result_bytes_max {
                break;
            }
        }
        if let Some((last, _)) = partners.last() {
            *from = successor(last).into();
            self.apply_condition(&mut pairs).map_err(retry_later)?;
        }
        let mut pairs = pairs.into_iter();
        for (name, partner) in partners {
            let versions = std::array::from_fn(|_| pairs.next().expect("each partner has two"));
            let paired = self.meet(side, &change.id, &name, partner, versions, scope)?;
            *counts = [counts[0] + paired[0], counts[1] + paired[1]];
        }
        Ok(bytes <= self.limits.result_bytes_max)
    }

    fn apply_condition(&self, pairs: &mut [Pair]) -> datafusion::common::Result<()> {
        let Some(condition) = &self.condition else {
            return Ok(());
        };
        let cells = Vec::from_iter(pairs.iter().flatten().flatten().flatten().cloned());
        let mut present = Vec::from_iter(pairs.iter_mut().filter(|it| **it != Ok(None)));
        for produced in condition.run_cells(cells, present.len())? {
            if produced.row.as_deref() != Ok(&[Value::Boolean(true)]) {
                *present[produced.input] = produced.row.map(|_| None);
            }
        }
        Ok(())
    }

    /// Updates the results of one partner. Returns with how many rows it was paired before the change, and after it: 0 or 1.
    fn meet(
        &self,
        side: Side,
        id: &Row,
        name: &[u8],
        Entry(partner_id, partner, count): Entry,
        pairs: [Pair; 2],
        scope: &mut Scope<'_, '_>,
    ) -> Result<[i64; 2]> {
        let id = id_of(scope.key(), side, id, Value::List(partner_id.clone()));
        if let [_, Err(reason)] = &pairs {
            scope.emit(Err(Failure::new(&id, reason)))?;
        }
        let [old, new] = pairs.map(|it| it.unwrap_or(None));
        let paired = [&old, &new].map(|it| it.is_some().into());
        if !self.marks {
            emit(scope, id, old, new)?;
        }
        if self.is_outer[1 - side] && paired[0] != paired[1] {
            let counts = [count, count - paired[0] + paired[1]];
            self.update_alone(1 - side, &partner_id, [Some(&partner); 2], counts, scope)?;
            scope.set(name, Some(&Entry(partner_id, partner, counts[1])))?;
        }
        Ok(paired)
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
        let is_known = |count: &i64| *count > 0 || !self.is_final();
        self.emit_alone(
            side,
            id,
            [0, 1].map(|it| rows[it].zip(Some(counts[it]).filter(is_known))),
            scope,
        )
    }

    fn emit_alone(
        &self,
        side: Side,
        id: &Row,
        versions: [Option<(&Row, i64)>; 2],
        scope: &mut Scope<'_, '_>,
    ) -> Result {
        if !self.is_outer[side] {
            return Ok(());
        }
        let result = |(row, partners): (&Row, i64)| match self.marks {
            true => Some([&row[..self.widths[side]], &[Value::Boolean(partners > 0)]].concat()),
            false => (partners == 0)
                .then(|| self.pair(side, row, &vec![Value::Null; self.widths[1 - side]])),
        };
        let [old, new] = versions.map(|it| it.and_then(result));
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
