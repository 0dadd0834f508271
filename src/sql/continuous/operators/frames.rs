//! Computes window functions over some consecutive rows of a partition.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::ops::Range;

use klamm_sql_data::{Row, Value};
use klamm_sql_functions::{Accumulator, Call, Function, Total};
use serde::{Deserialize, Serialize};

/// A call of a window function.
#[derive(Clone)]
pub enum WindowCall {
    /// `row_number`, `rank` and `dense_rank`.
    Rank(Rank),
    /// `lag` and `lead`. The next column has the default.
    Shift {
        /// The column with the argument.
        column: usize,
        /// How far away the other row is. Negative for an earlier row.
        rows: i64,
    },
    /// A function of the rows in a frame.
    Framed {
        /// The column with the argument.
        column: usize,
        /// The rows that the function gets.
        frame: Frame,
        /// What is computed from them.
        function: FrameFunction,
    },
}

/// How rows that sort alike are numbered.
#[derive(Clone, Copy, PartialEq)]
pub enum Rank {
    /// `row_number`: 1, 2, 3.
    RowNumber,
    /// `rank`: 1, 1, 3.
    WithGaps,
    /// `dense_rank`: 1, 1, 2.
    Dense,
}

/// What is computed from a frame's rows.
#[derive(Clone)]
pub enum FrameFunction {
    /// `first_value`.
    First,
    /// `last_value`.
    Last,
    /// An aggregate function, such as `sum`.
    Aggregate(Call),
}

/// The rows around the current row that a window function gets.
#[derive(Clone)]
pub struct Frame {
    /// `None` is the partition's first row.
    pub start: Option<Bound>,
    /// The frame's last row.
    pub end: Bound,
}

/// Relative to the current row, and negative for earlier ones.
#[derive(Clone)]
pub enum Bound {
    /// A number of rows.
    Rows(i64),
    /// The rows that sort like it.
    Peers,
    /// In the only column of the order.
    Distance(Value<'static>),
}

impl Bound {
    /// Whether the bound lies after the current row and its peers.
    pub fn is_ahead(&self) -> bool {
        match self {
            Bound::Rows(rows) => *rows > 0,
            Bound::Peers => false,
            Bound::Distance(distance) => distance.as_float() > Some(0.0),
        }
    }

    /// Where the rows are that have the current one at this bound.
    pub fn mirrored(&self) -> Bound {
        match self {
            Bound::Rows(rows) => Bound::Rows(-rows),
            Bound::Peers => Bound::Peers,
            Bound::Distance(distance) => Bound::Distance(distance.negated()),
        }
    }
}

/// What a row needs to know of all earlier ones, including itself.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Running(pub [i64; 3], Vec<Accumulator>);

/// A row in its place.
pub struct Placed {
    pub row: Row,
    pub sort_key: Vec<u8>,
    /// The first column of the order, negated if that descends.
    pub position: Value<'static>,
    /// `None` beyond a limit of ranks.
    pub running: Option<Running>,
}

impl Placed {
    /// Whether this row is before, at or after a bound of `current`. `rows` is its distance from `current`.
    pub fn compare(&self, bound: &Bound, current: &Placed, rows: i64) -> Ordering {
        match bound {
            Bound::Rows(offset) => rows.cmp(offset),
            Bound::Distance(distance)
                if self.position.is_finite() && current.position.is_finite() =>
            {
                self.position.compare(&current.position.plus(distance))
            }
            _ => self.sort_key.cmp(&current.sort_key),
        }
    }
}

impl Running {
    /// Moves on to the next row.
    pub fn advance(&mut self, calls: &[WindowCall], row: &Row, is_peer: bool) {
        let Running([number, with_gaps, dense], totals) = self;
        if calls.iter().any(|it| matches!(it, WindowCall::Rank(_))) {
            *number += 1;
            if !is_peer {
                (*with_gaps, *dense) = (*number, *dense + 1);
            }
        }
        totals.resize_with(calls.len(), Accumulator::default);
        for (call, total) in calls.iter().zip(totals) {
            let WindowCall::Framed {
                column,
                frame: Frame { start: None, .. },
                function,
            } = call
            else {
                continue;
            };
            match (function, row[*column].clone()) {
                (FrameFunction::First, value) if total.0 == 0 => {
                    *total = Accumulator(1, Total::Extreme(value))
                }
                (FrameFunction::Aggregate(call), value) if !value.is_null() => {
                    total.add(&call.function, value, 1);
                    // Otherwise each row that arrives out of order would change all later ones.
                    total.0 = if call.function.is_extreme() {
                        1
                    } else {
                        total.0
                    };
                }
                _ => {}
            }
        }
    }
}

impl WindowCall {
    /// How far it looks, apart from what [`Running`] has.
    pub fn bounds(&self) -> Vec<Bound> {
        match self {
            WindowCall::Rank(_) => Vec::new(),
            WindowCall::Shift { rows, .. } => vec![Bound::Rows(*rows)],
            WindowCall::Framed { frame, .. } => {
                frame.start.iter().chain([&frame.end]).cloned().collect()
            }
        }
    }
}

/// Evaluates the call with this index for one row after the other.
pub struct Evaluator<'a> {
    index: usize,
    call: &'a WindowCall,
    rows: &'a [Placed],
    /// The last frame, with its total, or with the rows that may yet become its minimum or maximum.
    frame: Range<usize>,
    total: Accumulator,
    candidates: VecDeque<usize>,
}

impl<'a> Evaluator<'a> {
    pub fn new(index: usize, call: &'a WindowCall, rows: &'a [Placed]) -> Self {
        Evaluator {
            index,
            call,
            rows,
            frame: 0..0,
            total: Accumulator::default(),
            candidates: VecDeque::new(),
        }
    }

    /// `None` after an overflow.
    pub fn value_at(&mut self, at: usize) -> Option<Value<'static>> {
        let rows = self.rows;
        let (column, frame, function) = match *self.call {
            WindowCall::Rank(rank) => {
                return Some(Value::Integer(rows[at].running.as_ref()?.0[rank as usize]));
            }
            WindowCall::Shift {
                column,
                rows: offset,
            } => {
                let other = at
                    .checked_add_signed(offset as isize)
                    .and_then(|it| rows.get(it));
                return Some(
                    other
                        .map_or(&rows[at].row[column + 1], |it| &it.row[column])
                        .clone(),
                );
            }
            WindowCall::Framed {
                column,
                ref frame,
                ref function,
            } => (column, frame, function),
        };
        let first_from = |from, bound, is_reached: fn(Ordering) -> bool| {
            (from..rows.len())
                .find(|it| is_reached(rows[*it].compare(bound, &rows[at], *it as i64 - at as i64)))
                .unwrap_or(rows.len())
        };
        let start = frame
            .start
            .as_ref()
            .map_or(0, |it| first_from(self.frame.start, it, Ordering::is_ge));
        let end = first_from(self.frame.end, &frame.end, Ordering::is_gt).max(start);
        let before = std::mem::replace(&mut self.frame, start..end);
        let running = rows[..end]
            .last()
            .and_then(|it| it.running.as_ref())
            .map(|it| &it.1[self.index]);
        match (function, running.filter(|_| frame.start.is_none())) {
            (FrameFunction::Aggregate(call), Some(total)) => total.result(call),
            (FrameFunction::Aggregate(call), None) => self.slide(call, column, before),
            _ if start == end => Some(Value::Null),
            (FrameFunction::First, Some(Accumulator(_, Total::Extreme(first)))) => {
                Some(first.clone())
            }
            (FrameFunction::First, _) => Some(rows[start].row[column].clone()),
            (FrameFunction::Last, _) => Some(rows[end - 1].row[column].clone()),
        }
    }

    fn slide(
        &mut self,
        call: &Call,
        column: usize,
        before: Range<usize>,
    ) -> Option<Value<'static>> {
        let value = |at: usize| &self.rows[at].row[column];
        let [added, removed] = [before.end..self.frame.end, before.start..self.frame.start]
            .map(|rows| rows.filter(|it| !value(*it).is_null()));
        if !call.function.is_extreme() {
            added.for_each(|it| self.total.add(&call.function, value(it).clone(), 1));
            removed.for_each(|it| self.total.add(&call.function, value(it).clone(), -1));
            return self.total.result(call);
        }
        let better = if call.function == Function::Min {
            Ordering::Less
        } else {
            Ordering::Greater
        };
        for new in added {
            let kept = self
                .candidates
                .partition_point(|it| value(*it).compare(value(new)) == better);
            self.candidates.truncate(kept);
            self.candidates.push_back(new);
        }
        let outside = self.candidates.partition_point(|it| *it < self.frame.start);
        self.candidates.drain(..outside);
        Some(
            self.candidates
                .front()
                .map_or(Value::Null, |it| value(*it).clone()),
        )
    }
}
