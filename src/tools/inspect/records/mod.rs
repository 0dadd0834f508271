//! Finds and shows records: decoding by schemas, filters, the JSON form, and searches that merge partitions by time.

mod decoding;
mod filter;
mod interpreter;
mod json;
mod keys;
mod merge;
mod ranges;
mod record;
mod search;

pub use decoding::{Decoding, Notice};
pub use filter::{Condition, Filter};
pub use json::JsonRecord;
pub use keys::locate_keys;
pub use merge::Order;
pub use ranges::{
    Ranges, Unavailable, check_not_timestamp, held_by_transactions, offsets_at, position,
    readable_ranges,
};
pub use record::{Formats, Record};
pub use search::{Budget, Found, Search};
