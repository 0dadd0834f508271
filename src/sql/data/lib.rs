//! Values, their types, and their form in Arrow.

mod arrays;
mod interval;
mod numbers;
mod types;
mod value;

pub use arrays::{ColumnReader, array_of, batch_of, cast, value_at};
pub use interval::{format_interval, parse_interval};
pub use types::{DECIMAL_DIGITS_MAX, Field, MICROS_PER_DAY, Struct, TimeKind, Type};
pub use value::{Float, Row, Value};
