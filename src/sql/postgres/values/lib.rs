//! PostgreSQL's types, and the text and binary formats of their values.

mod binary;
mod cells;
mod column;
mod copy;
mod text;
mod types;

pub use binary::{read_array, read_as_text};
pub use cells::{cell_text, prepare_cells};
pub use column::Column;
pub use copy::{CopyFormat, CopyRows, CopyStyle};
pub use text::{read_bytes, split_array};
pub use types::{PgType, Scalar, modifier};
