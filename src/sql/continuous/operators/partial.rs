//! [`Partial`]: what some rows change in their group.

use std::collections::BTreeMap;

use klamm_sql_data::{Row, Value};
use klamm_sql_functions::{Accumulator, Call};
use klamm_streams::Timestamp;
use serde::{Deserialize, Serialize};

use super::change::Change;
use super::columnar::Group;

/// What some rows change in one group of an aggregate.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Partial {
    /// How many more rows the group has.
    pub(crate) rows: i64,
    /// For each call.
    pub(crate) deltas: Vec<Delta>,

    value_bytes: usize,
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Delta {
    Total(Accumulator),
    /// How much more often each occurs, for a call that keeps its values.
    Values(BTreeMap<Value<'static>, i64>),
}

impl Partial {
    /// Takes the calls' columns in a row that leaves the group, and in one that joins it. Returns its size.
    #[inline]
    pub fn add(&mut self, calls: &[Call], old: Option<Row>, new: Option<Row>) -> usize {
        self.begin(calls);
        if let Some(row) = new {
            self.add_row(calls, row, 1);
        }
        if let Some(row) = old {
            self.add_row(calls, row, -1);
        }
        self.size()
    }

    /// The same for new rows, and calls that [take columns](Call::takes_columns).
    pub fn add_group(&mut self, calls: &[Call], group: &Group) -> usize {
        self.begin(calls);
        self.rows += group.rows.len() as i64;
        for ((call, delta), column) in calls.iter().zip(&mut self.deltas).zip(group.columns()) {
            let Delta::Total(total) = delta else {
                unreachable!("the call keeps no values")
            };
            total.add_column(&call.function, column, &group.rows);
        }
        self.size()
    }

    /// Returns its size.
    pub fn merge(&mut self, calls: &[Call], other: &Partial) -> usize {
        self.rows += other.rows;
        self.value_bytes += other.value_bytes;
        for (call, deltas) in calls.iter().zip(self.deltas.iter_mut().zip(&other.deltas)) {
            match deltas {
                (Delta::Total(total), Delta::Total(more)) => {
                    total.merge(&call.function, more.clone())
                }
                (Delta::Values(counts), Delta::Values(more)) => more
                    .iter()
                    .for_each(|(value, times)| *counts.entry(value.clone()).or_default() += times),
                _ => unreachable!("both have the same calls"),
            }
        }
        self.deltas
            .extend_from_slice(&other.deltas[self.deltas.len()..]);
        self.size()
    }

    /// Those of the calls that keep no values.
    pub(crate) fn totals(&self) -> impl Iterator<Item = &Accumulator> {
        self.deltas.iter().filter_map(|delta| match delta {
            Delta::Total(it) => Some(it),
            Delta::Values(_) => None,
        })
    }

    fn begin(&mut self, calls: &[Call]) {
        if self.deltas.is_empty() {
            self.deltas = Vec::from_iter(calls.iter().map(|call| match call.keeps_values {
                true => Delta::Values(BTreeMap::new()),
                false => Delta::Total(Accumulator::default()),
            }));
        }
    }

    fn size(&self) -> usize {
        self.value_bytes + self.totals().map(Accumulator::size).sum::<usize>()
    }

    fn add_row(&mut self, calls: &[Call], row: Row, sign: i64) {
        self.rows += sign;
        let mut columns = row.into_iter();
        for (call, delta) in calls.iter().zip(&mut self.deltas) {
            match (call.argument(&mut columns), delta) {
                (Value::Null, _) => {}
                (value, Delta::Total(total)) => total.add(&call.function, value, sign),
                (value, Delta::Values(counts)) => {
                    let count = counts.entry(value).or_insert_with_key(|value| {
                        self.value_bytes += value.size();
                        0
                    });
                    *count += sign;
                }
            }
        }
    }
}

/// The same for each pane of a hopping window.
#[derive(Clone, Default)]
pub struct PanePartials {
    /// Each has its start, by which they are sorted, and its latest timestamp.
    pub panes: Vec<(Option<i64>, i64, Partial)>,
    bytes: usize,
}

impl PanePartials {
    /// Returns its size.
    pub fn add(
        &mut self,
        calls: &[Call],
        start: Option<i64>,
        change: Change,
        time: Timestamp,
    ) -> usize {
        let found = self.panes.binary_search_by_key(&start, |it| it.0);
        let index = found.unwrap_or_else(|index| {
            self.panes
                .insert(index, (start, time.0, Partial::default()));
            self.bytes += size_of_val(&self.panes[index]);
            index
        });
        let (_, latest, pane) = &mut self.panes[index];
        *latest = time.0.max(*latest);
        self.bytes -= pane.size();
        self.bytes += pane.add(calls, change.old, change.new);
        self.bytes
    }
}
