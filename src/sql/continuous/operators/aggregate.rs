//! [`Aggregate`]: `GROUP BY`.
//!
//! A group's map has its [`Group`] under the empty name. Where a call keeps its values, each has an entry with how often it occurs,
//! sorted so that the minimum or maximum comes first.

use std::time::Duration;

use klamm_streams::{MapProcessor, MapScope, Timestamp};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::accumulator::Accumulator;
use super::{after, emit, Call, Function, Result};
use crate::continuous::{Failure, Outcome};
use crate::data::{Row, Value};

type Scope<'a, 'task> = MapScope<'a, 'task, Aggregate>;

#[derive(Clone)]
pub struct Aggregate {
    pub calls: Vec<Call>,
    /// `None` if groups never close.
    pub window: Option<Window>,
}

#[derive(Clone, Copy)]
pub struct Window {
    /// Where the key has its start.
    pub column: usize,
    pub size_micros: i64,
    pub grace: Duration,
    /// Whether a group has only one result, when it closes.
    pub is_final: bool,
}

/// The number of its rows, and the state of each call.
#[derive(Serialize, Deserialize)]
struct Group(i64, Vec<Accumulator>);

impl MapProcessor for Aggregate {
    type Key = Row;
    /// The arguments of the calls, in the row that leaves the group and in the one that joins it.
    type Input = (Option<Row>, Option<Row>);
    type Output = Outcome;

    fn grace(&self) -> Duration {
        self.window.map_or(Duration::ZERO, |it| it.grace)
    }

    fn process(&self, (old, new): Self::Input, scope: &mut Scope<'_, '_>) -> Result {
        let end = self.end_of(scope.key());
        if end.is_some_and(|it| scope.is_late_for(it)) {
            return Ok(());
        }
        let known: Option<Group> = scope.get(&[])?;
        if let (None, Some(end)) = (&known, end) {
            scope.set_timer(end, &[])?;
        }
        let before = known
            .as_ref()
            .filter(|_| !self.is_final())
            .and_then(|it| self.row(scope.key(), it));
        let mut group =
            known.unwrap_or_else(|| Group(0, vec![Accumulator::default(); self.calls.len()]));
        for (arguments, sign) in [(new, 1), (old, -1)] {
            if let Some(arguments) = arguments {
                self.add(&mut group, arguments, sign, scope)?;
            }
        }
        // Without `GROUP BY`, there is a result even for no rows.
        let group = Some(group).filter(|it| it.0 > 0 || scope.key().is_empty());
        scope.set(&[], group.as_ref())?;
        match self.is_final() {
            true => Ok(()),
            false => self.emit(before, group, scope),
        }
    }

    fn on_timer(&self, _: &[u8], scope: &mut Scope<'_, '_>) -> Result {
        if self.is_final() {
            self.emit(None, scope.get(&[])?, scope)?;
        }
        if self.calls.iter().any(|it| it.keeps_values) {
            let values: Vec<(_, IgnoredAny)> =
                scope.range(&[0], &[u8::MAX])?.collect::<Result<_>>()?;
            values
                .iter()
                .try_for_each(|(name, _)| scope.set::<()>(name, None))?;
        }
        scope.set::<()>(&[], None)
    }
}

impl Aggregate {
    fn is_final(&self) -> bool {
        self.window.is_some_and(|it| it.is_final)
    }

    fn end_of(&self, key: &Row) -> Option<Timestamp> {
        let Window {
            column,
            size_micros,
            ..
        } = self.window?;
        Some(after(
            key[column].as_integer()?.saturating_add(size_micros - 1),
        ))
    }

    fn add(
        &self,
        Group(rows, states): &mut Group,
        arguments: Row,
        sign: i64,
        scope: &mut Scope<'_, '_>,
    ) -> Result {
        *rows += sign;
        let calls = (0_u32..)
            .zip(&self.calls)
            .zip(states.iter_mut().zip(arguments));
        for ((index, call), (state, value)) in calls.filter(|(_, (_, value))| !value.is_null()) {
            if !call.keeps_values {
                state.add(call.function, &value, sign);
                continue;
            }
            let name = name_of(index, call.function, &value);
            let before = scope.get::<(i64, IgnoredAny)>(&name)?.map_or(0, |it| it.0);
            let count = before + sign;
            scope.set(&name, (count > 0).then_some(&(count, &value)))?;
            if before == 0 || count == 0 {
                state.add(call.function, &value, sign);
            }
            if count == 0 && state.has_extreme(&value) {
                let next = scope
                    .range::<(i64, Value)>(&name, &(index + 1).to_be_bytes())?
                    .next()
                    .transpose()?;
                state.set_extreme(next.map(|(_, (_, value))| value));
            }
        }
        Ok(())
    }

    /// `None` after an overflow.
    fn row(&self, key: &Row, Group(_, states): &Group) -> Option<Row> {
        let results = states
            .iter()
            .zip(&self.calls)
            .map(|(state, call)| state.result(call));
        key.iter().cloned().map(Some).chain(results).collect()
    }

    fn emit(&self, before: Option<Row>, group: Option<Group>, scope: &mut Scope<'_, '_>) -> Result {
        let row = group.map(|it| self.row(scope.key(), &it));
        if row == Some(None) {
            scope.emit(Err(Failure::new(scope.key(), "an aggregate overflows")))?;
        }
        emit(scope, scope.key().clone(), before, row.flatten())
    }
}

fn name_of(call: u32, function: Function, value: &Value<'_>) -> Vec<u8> {
    let mut name = Vec::from(call.to_be_bytes());
    value.write_sortable(&mut name);
    if function == Function::Max {
        name[size_of_val(&call)..]
            .iter_mut()
            .for_each(|byte| *byte = !*byte);
    }
    name
}
