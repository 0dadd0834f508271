//! [`Change`]: what operators pass on, and [`Failure`] for a row that they can't compute.

use klamm_sql_data::{Row, Value};
use serde::{Deserialize, Serialize};

/// A store's keys have several of these, with escapes.
pub const KEY_BYTES_MAX: usize = 16_000;
/// The names of most entries fit without growing.
pub const NAME_BYTES: usize = 48;
/// An error may quote a whole value.
const REASON_CHARS_MAX: usize = 500;

/// A row is added, updated or removed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Change {
    /// Identifies the row. All its changes come from one task, so they stay in order.
    pub id: Row,
    /// The row's values before the change. `None` if the row is added.
    pub old: Option<Row>,
    /// The row's values after the change. `None` if the row is removed.
    pub new: Option<Row>,
}

impl Change {
    /// `None` if the row stays as it is.
    #[inline]
    pub fn of(id: Row, old: Option<Row>, new: Option<Row>) -> Option<Change> {
        (old != new).then_some(Change { id, old, new })
    }

    /// An estimate of the memory of the id and both rows.
    #[inline]
    pub fn size(&self) -> usize {
        [&self.id]
            .into_iter()
            .chain(&self.old)
            .chain(&self.new)
            .map(|it| Value::size_of_all(it))
            .sum()
    }
}

/// What an operator makes of a row.
pub type Outcome = Result<Change, Failure>;

/// Why a row can't be computed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("can't compute the row {id}: {reason}")]
pub struct Failure {
    id: serde_json::Value,
    reason: String,
}

impl Failure {
    pub(crate) fn overflow(id: &Row) -> Failure {
        Failure::new(id, "an aggregate overflows")
    }

    pub(crate) fn new(id: &Row, reason: &str) -> Failure {
        Failure {
            id: id.iter().map(Value::to_json).collect(),
            reason: reason.chars().take(REASON_CHARS_MAX).collect(),
        }
    }
}

/// For an error of a whole batch, which is no row's fault. Another worker may have widened a column before this one knows.
pub fn retry_later(error: datafusion::error::DataFusionError) -> klamm_streams::Error {
    klamm_streams::Error::Unavailable(error.to_string())
}

pub fn sortable(values: &[Value<'_>]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(NAME_BYTES);
    values.iter().for_each(|it| it.write_sortable(&mut bytes));
    bytes
}

/// Fails if the values are too large for a store's key.
#[inline]
pub fn check_key_size(values: &[Value<'_>]) -> Result<(), String> {
    match Value::size_of_all(values) {
        ..=KEY_BYTES_MAX => Ok(()),
        bytes => Err(format!(
            "a key takes {bytes} bytes, and at most {KEY_BYTES_MAX} are allowed"
        )),
    }
}
