//! `klamm.LogSource`, and the reading of files that it shares with [`crate::file`].
//!
//! `tail` makes all decisions: which file is which after a rotation, and what to read next. `lines` splits what was read.
//! `reader` gives them a clock and real files.

mod charset;
pub(crate) mod config;
mod content;
pub(crate) mod cursor;
mod disk;
mod lines;
mod names;
pub(crate) mod reader;
pub(crate) mod selection;
mod source;
pub(crate) mod tail;
#[cfg(test)]
pub(crate) mod tests;

pub use source::SOURCE;
