//! PostgreSQL's types, and the text and binary formats of their values.

mod binary;
mod cells;
mod types;

pub use binary::{read_array, read_as_text};
pub use cells::{prepare_cells, write_cell};
pub use types::{PgType, Scalar, modifier};
