//! The operators with state. The first columns of their input rows are the key by which those are partitioned.

mod accumulator;
mod aggregate;
mod join;
mod latest;

pub use accumulator::{Call, Function};
pub use aggregate::{Aggregate, Window};
pub use join::{Interval, Join};
pub use latest::Latest;

use klamm_streams::{MapProcessor, MapScope, Timestamp};

use super::{Change, Outcome};
use crate::data::Row;

type Result<T = ()> = std::result::Result<T, klamm_streams::Error>;

/// Passes on the change, if it is one.
fn emit<P>(scope: &mut MapScope<'_, '_, P>, id: Row, old: Option<Row>, new: Option<Row>) -> Result
where
    P: MapProcessor<Output = Outcome>,
{
    Change::of(id, old, new).map_or(Ok(()), |change| scope.emit(Ok(change)))
}

/// The first millisecond after a time in microseconds.
fn after(micros: i64) -> Timestamp {
    Timestamp(micros.div_euclid(1000) + 1)
}
