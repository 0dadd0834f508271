//! How Java spells and orders values.
//!
//! A key's bytes decide its partition and what compaction keeps. So a connector that moves here from Java's workers has
//! to write the same text for the same value.

mod map;
mod number;
mod parse;
mod text;

pub use map::{hash_map_order, hash_map_order_with_capacity};
pub use number::{decimal_text, write_f32, write_f64};
pub use parse::parse_text;
pub use text::{to_string, to_text};
