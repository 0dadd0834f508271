//! The operators with state. The first columns of their input rows are the key by which those are partitioned.

mod accumulator;
mod aggregate;
mod as_of_join;
mod float_sum;
mod frames;
mod join;
mod kept_values;
mod latest;
mod merging_sessions;
mod order;
mod over;
mod partial;
mod sessions;
mod stream_join;
mod top;
mod upsert;
mod waiting;

pub use accumulator::{Accumulator, Call, Function};
pub use aggregate::{Aggregate, RowByRow, Window};
pub use as_of_join::AsOfJoin;
pub use frames::{Bound, Frame, FrameFunction, Rank, WindowCall};
pub use join::{Interval, Join};
pub use latest::Latest;
pub use merging_sessions::MergingSessions;
pub use order::Order;
pub use over::{Over, RankLimit};
pub use partial::{PanePartials, Partial};
pub use sessions::Sessions;
pub use stream_join::StreamJoin;
pub use upsert::Upsert;

use bytes::Bytes;
use klamm_streams::{MapProcessor, MapScope, Timestamp};
use serde::de::IgnoredAny;

use super::{Change, Outcome};
use crate::data::Row;

/// After this much of one change's results, an operator pauses so that they can be sent.
const RESULT_BYTES_MAX: usize = if cfg!(test) { 1 << 10 } else { 8 << 20 };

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
