//! Turns a `SELECT` into a topology of `klamm-streams`.
//!
//! Each operator takes the [`Change`]s of its input's rows, and passes on those of its own. So the result always equals the query
//! over the records that have been read, in whichever order they came.

mod columnar;
mod compact;
mod expression;
mod input;
mod local;
mod operators;
mod plan;
mod results;
mod step;
mod topology;

use std::sync::atomic::AtomicU64;
use std::sync::Mutex;

use serde::{Deserialize, Serialize};

pub use local::LocalQuery;
pub use operators::{Accumulator, Call, Function};
pub use plan::{Layout, Plan};
pub use results::{is_result, SchemaIds, ORIGINAL_NAME, SQL_TYPE, TABLE_NAMESPACE};
pub use topology::Destination;

use crate::data::{Row, Value};

/// A store's keys have several of these, with escapes.
const KEY_BYTES_MAX: usize = 16_000;
/// The names of most entries fit without growing.
const NAME_BYTES: usize = 48;
/// An error may quote a whole value.
const REASON_CHARS_MAX: usize = 500;

/// The rows that fail after an operator with state. The library reports the malformed records.
#[derive(Default)]
pub struct FailedRows {
    /// How many have become dead letters.
    pub set_aside: AtomicU64,
    /// The one that stops a query without dead letters.
    pub fatal: Mutex<Option<Failure>>,
}

/// A row is added, updated or removed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Change {
    /// Identifies the row. All its changes come from one task, so they stay in order.
    id: Row,
    old: Option<Row>,
    new: Option<Row>,
}

impl Change {
    /// `None` if the row stays as it is.
    fn of(id: Row, old: Option<Row>, new: Option<Row>) -> Option<Change> {
        (old != new).then_some(Change { id, old, new })
    }

    fn size(&self) -> usize {
        [&self.id]
            .into_iter()
            .chain(&self.old)
            .chain(&self.new)
            .map(|it| Value::size_of_all(it))
            .sum()
    }
}

type Outcome = Result<Change, Failure>;

/// Why a row can't be computed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("can't compute the row {id}: {reason}")]
pub struct Failure {
    id: serde_json::Value,
    reason: String,
}

impl Failure {
    fn overflow(id: &Row) -> Failure {
        Failure::new(id, "an aggregate overflows")
    }

    fn new(id: &Row, reason: &str) -> Failure {
        Failure {
            id: id.iter().map(Value::to_json).collect(),
            reason: reason.chars().take(REASON_CHARS_MAX).collect(),
        }
    }
}

/// For an error of a whole batch, which is no row's fault. Another worker may have widened a column before this one knows.
fn retry_later(error: datafusion::error::DataFusionError) -> klamm_streams::Error {
    klamm_streams::Error::Unavailable(error.to_string())
}

fn sortable(values: &[Value<'_>]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(NAME_BYTES);
    values.iter().for_each(|it| it.write_sortable(&mut bytes));
    bytes
}

fn check_key_size(values: &[Value<'_>]) -> Result<(), String> {
    match Value::size_of_all(values) {
        ..=KEY_BYTES_MAX => Ok(()),
        bytes => Err(format!(
            "a key takes {bytes} bytes, and at most {KEY_BYTES_MAX} are allowed"
        )),
    }
}
