//! Values, their types, and their form in Arrow.

mod arrays;
mod types;
mod value;

pub use arrays::{array_of, batch_of, value_at};
pub use types::{Field, Struct, TimeKind, Type, DECIMAL_DIGITS_MAX};
pub use value::{Float, Row, Value};
