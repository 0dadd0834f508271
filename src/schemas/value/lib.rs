//! What a value means, whichever format stores it. Schemas, converters, connectors and SQL all ask here, so that they agree.
//!
//! A format yields a [`Scalar`], its schema may name a [`Logical`] type, and together they give a [`Typed`] value.

mod decimal;
mod digits;
pub mod json;
mod logical;

pub use decimal::{Decimal, DecimalError};
pub use digits::{Digits, java_text};
pub use logical::{Logical, Scalar, Typed, Unit};

/// The header of a change event for a `TRUNCATE` that needs no action, since a delete follows for each row.
pub const DELETES_FOLLOW: &str = "__klamm.deletes.follow";
/// The header of a change event that begins with the version of the table's layout. All rows follow each new version.
pub const LAYOUT: &str = "__klamm.layout";
/// The header of a delete that has the key, and so the schema, of an earlier layout than its header names.
pub const FORMER_KEY: &str = "__klamm.former.key";
