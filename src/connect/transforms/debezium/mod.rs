//! Debezium's transforms of change events. An event's value is an *envelope*: a struct with the row `before` and `after`
//! the change, its `source` and its `op`.

mod outbox;
mod payload;
mod router;
mod timezone;
mod unwrap;

use klamm_connect::{Data, Value};

pub use outbox::EventRouter;
pub use router::LogicalRouter;
pub use timezone::TimezoneConverter;
pub use unwrap::ExtractNewRecordState;

/// The fields of an envelope that hold the row.
const ROWS: [&str; 2] = ["before", "after"];
/// How the name of an envelope's schema ends.
const ENVELOPE_SUFFIX: &str = ".Envelope";

fn is_envelope(data: &Data) -> bool {
    let name = data.schema.as_ref().and_then(|schema| schema.name());
    // ProtobufConverter leaves out the package.
    let is_bare_name = |name| name == &ENVELOPE_SUFFIX[1..] && data.value.get("op").is_some();
    matches!(data.value, Value::Struct(_))
        && name.is_some_and(|name| name.ends_with(ENVELOPE_SUFFIX) || is_bare_name(name))
}
