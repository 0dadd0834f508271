//! The operators of continuous queries.
//!
//! Each operator takes the [`Change`]s of its input's rows, and passes on the changes of its own rows. So the result always equals
//! the query over the records that have been read, in whichever order they came.
//!
//! [`Steps`] have no state, and work on Arrow's batches. The other operators have state, which is partitioned by the first columns
//! of their input rows.

mod aggregate;
mod as_of_join;
mod change;
mod columnar;
mod compact;
mod expression;
mod frames;
mod join;
mod kept_values;
mod latest;
mod merging_sessions;
mod over;
mod partial;
mod sessions;
mod step;
mod stream_join;
mod top;
mod upsert;
mod waiting;

use bytes::Bytes;
use klamm_sql_data::Row;
use klamm_streams::{MapProcessor, MapScope, Timestamp};
use serde::de::IgnoredAny;

pub use aggregate::{Aggregate, RowByRow, Window};
pub use as_of_join::AsOfJoin;
pub use change::{Change, Failure, Outcome, check_key_size, retry_later};
pub use columnar::{Columnar, Group, KeyedRows};
pub use compact::Compact;
pub use expression::{Expression, Failures, nullable};
pub use frames::{Bound, Frame, FrameFunction, Rank, WindowCall};
pub use join::{Interval, Join};
pub use latest::Latest;
pub use merging_sessions::MergingSessions;
pub use over::{Over, RankLimit};
pub use partial::{PanePartials, Partial};
pub use sessions::Sessions;
pub use step::{Check, Output, Produced, Step, Steps};
pub use stream_join::StreamJoin;
pub use upsert::Upsert;

/// How much an operator does at once. No limit changes a result.
#[derive(Clone, Copy)]
pub struct Limits {
    /// After this much of one change's results, an operator pauses so that they can be sent.
    pub result_bytes_max: usize,
    /// The changes of one call are often neighbours, so [`Over`] begins with as many rows, up to this number.
    pub first_count_max: usize,
}

impl Limits {
    /// The limits of all queries outside of tests.
    pub const DEFAULT: Limits = Limits {
        result_bytes_max: 8 << 20,
        first_count_max: 32,
    };
}

type Result<T = ()> = std::result::Result<T, klamm_streams::Error>;

trait Operator: MapProcessor<Key = Row, Output = Outcome> {}

impl<P: MapProcessor<Key = Row, Output = Outcome>> Operator for P {}

/// Passes on the change, if it is one.
fn emit(
    scope: &mut MapScope<'_, '_, impl Operator>,
    id: Row,
    old: Option<Row>,
    new: Option<Row>,
) -> Result {
    Change::of(id, old, new).map_or(Ok(()), |change| scope.emit(Ok(change)))
}

fn remove_range(from: &[u8], to: &[u8], scope: &mut MapScope<'_, '_, impl Operator>) -> Result {
    let entries: Vec<(_, IgnoredAny)> = scope.range(from, to)?.collect::<Result<_>>()?;
    entries
        .iter()
        .try_for_each(|(name, _)| scope.set::<()>(name, None))
}

/// Like [`remove_range`] for a bound that advances. It continues from the last one, since a range has to skip all that was removed.
fn trim(from: &[u8], to: &[u8], scope: &mut MapScope<'_, '_, impl Operator>) -> Result {
    const TRIMMED_TO: [u8; 2] = [u8::MAX, 0];
    match scope.get::<Bytes>(&TRIMMED_TO)? {
        // It is a late row.
        Some(last) if *to < *last => scope.set::<()>(to, None),
        last => {
            remove_range(last.as_deref().unwrap_or(from), to, scope)?;
            scope.set(&TRIMMED_TO, Some(&Bytes::copy_from_slice(to)))
        }
    }
}

/// The first name after this one.
fn successor(name: &[u8]) -> Vec<u8> {
    [name, &[0]].concat()
}

/// The first millisecond after a time in microseconds.
fn after(micros: i64) -> Timestamp {
    Timestamp(micros.div_euclid(1000) + 1)
}
