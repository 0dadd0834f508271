//! [`Allowance`]: keeps a small record from becoming a huge value.

use crate::fault::{Converted, Fault};
use klamm_connect::{Field, Value};

/// A record may become this many values, and some more for each of its bytes.
const VALUES_MAX: usize = 1_000_000;
const VALUES_PER_BYTE_MAX: usize = 8;

/// Text counts as one more value for each this many bytes.
const VALUE_BYTES: usize = 32;

/// How many more values a record may have. Missing fields, defaults and Avro's null take no bytes, so an array of them
/// could fill the memory.
#[derive(Clone, Copy)]
pub struct Allowance(usize);

impl Allowance {
    pub fn for_bytes(length: usize) -> Allowance {
        Allowance(VALUES_MAX + VALUES_PER_BYTE_MAX * length)
    }

    /// For the defaults in a schema, which is cached and so has to stay in proportion to its text.
    pub fn for_schema(length: usize) -> Allowance {
        Allowance(length)
    }

    #[inline]
    pub fn spend(&mut self, values: usize) -> Converted<()> {
        let too_many = || Fault::new("the record has too many values for its size");
        self.0 = self.0.checked_sub(values).ok_or_else(too_many)?;
        Ok(())
    }

    /// Counts the names of a struct's fields, which a sink may write out with each value.
    pub fn spend_on_names(&mut self, fields: &[Field]) -> Converted<()> {
        self.spend(fields.iter().map(|it| it.name.len() / VALUE_BYTES).sum())
    }

    /// Counts a value that may be larger than its bytes in the record: a default, an enum's symbol or a decimal.
    pub fn admit(&mut self, value: Value) -> Converted<Value> {
        self.spend(value.footprint() / VALUE_BYTES).map(|()| value)
    }
}
