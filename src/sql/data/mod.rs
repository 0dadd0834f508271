//! Values, their types, and their form in Arrow.

mod arrays;
mod numbers;
mod types;
mod value;

pub use arrays::{array_of, batch_of, cast, value_at, ColumnReader};
pub use types::{Field, Struct, TimeKind, Type, DECIMAL_DIGITS_MAX};
pub use value::{Float, Row, Value};
