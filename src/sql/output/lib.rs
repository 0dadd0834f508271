//! What the user reads: rows as tables, JSON, CSV or Parquet, and errors in words.

mod cells;
mod error;
mod jargon;
mod printer;

pub use cells::{json_object, text};
pub use error::explain;
pub use jargon::without_jargon;
pub use printer::{Format, Printer};
