//! Values, their types, and their form in Arrow.

mod arrays;
mod numbers;
mod types;
mod value;

pub use arrays::{append_column, array_of, batch_of, cast, value_at, with_plain_type};
pub use types::{Field, Struct, TimeKind, Type, DECIMAL_DIGITS_MAX};
pub use value::{Float, Row, Value};
