//! Holds rows until their grace has passed, so that an operator gets them in the order of their times. A row has its time in its
//! last column.

use klamm_sql_data::{Row, Value};
use klamm_streams::MapScope;

use super::change::{Change, sortable};
use super::compact::Compact;
use super::{Operator, Result, after};

/// The names of their entries and timers begin with this.
const PREFIX: [u8; 2] = [u8::MAX, 1];

pub fn time_of(row: &Row) -> i64 {
    row.last()
        .and_then(Value::as_integer)
        .expect("the plan checks the time")
}

/// A late row is counted and dropped.
pub fn hold(change: Change, scope: &mut MapScope<'_, '_, impl Operator>) -> Result {
    let time = change.new.as_ref().map(time_of);
    let Some(time) = time.filter(|it| !scope.is_late_for(after(*it))) else {
        return Ok(());
    };
    let timer = [&PREFIX[..], &sortable(&[Value::Integer(time)])].concat();
    scope.set_timer(after(time), &timer)?;
    scope.set(
        &[timer, sortable(&change.id)].concat(),
        Some(&Compact(&change)),
    )
}

pub fn is_timer(name: &[u8]) -> bool {
    name.starts_with(&PREFIX)
}

/// Takes the rows of a timer, which all have the same time.
pub fn release(timer: &[u8], scope: &mut MapScope<'_, '_, impl Operator>) -> Result<Vec<Change>> {
    let entries: Vec<_> = scope
        .range(timer, &[timer, &[u8::MAX]].concat())?
        .collect::<Result<_>>()?;
    entries
        .into_iter()
        .map(|(name, Compact(change))| scope.set::<()>(&name, None).map(|()| change))
        .collect()
}
