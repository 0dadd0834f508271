//! [`Allowance`]: keeps a small record from becoming a huge value.

use crate::fault::{Converted, Fault};
use klamm_connect::Value;

/// A record may become this many values, and some more for each of its bytes.
const VALUES_MAX: usize = 1_000_000;
const VALUES_PER_BYTE_MAX: usize = 8;

/// About the size of a value in memory.
const VALUE_BYTES: usize = 32;

/// How many more values a record may have. Missing fields, defaults and Avro's null take no bytes, so an array of them
/// could fill the memory.
#[derive(Clone, Copy)]
pub struct Allowance(usize);

impl Allowance {
    pub fn for_bytes(length: usize) -> Allowance {
        Allowance(VALUES_MAX + VALUES_PER_BYTE_MAX * length)
    }

    #[inline]
    pub fn spend(&mut self, values: usize) -> Converted<()> {
        let too_many = || Fault::new("the record has too many values for its size");
        self.0 = self.0.checked_sub(values).ok_or_else(too_many)?;
        Ok(())
    }

    /// Counts a default, and copies it.
    pub fn copy(&mut self, value: &Value) -> Converted<Value> {
        self.spend(weight(value)).map(|()| value.clone())
    }
}

fn weight(value: &Value) -> usize {
    1 + match value {
        Value::String(text) => text.len() / VALUE_BYTES,
        Value::Bytes(bytes) => bytes.len() / VALUE_BYTES,
        Value::Decimal(decimal) => decimal.unscaled().bits() as usize / 8 / VALUE_BYTES,
        Value::Array(items) => items.iter().map(weight).sum(),
        Value::Map(entries) => entries
            .iter()
            .map(|(key, value)| weight(key) + weight(value))
            .sum(),
        Value::Struct(fields) => fields.values().iter().map(weight).sum(),
        _ => 0,
    }
}
