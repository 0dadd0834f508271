//! [`Decimal`]: the decimal of `klamm-value`, with the errors of connectors.

use std::fmt;
use std::str::FromStr;

use klamm_value::DecimalError;
use num_bigint::BigInt;

use crate::Error;

/// `unscaled` × 10<sup>−`scale`</sup>, like Java's `BigDecimal`. 1.0 and 1.00 are not equal.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Decimal(pub klamm_value::Decimal);

impl Decimal {
    /// Fails if the number has more than about 150,000 digits.
    pub fn new(unscaled: impl Into<BigInt>, scale: i32) -> Result<Decimal, Error> {
        wrap(klamm_value::Decimal::new(unscaled, scale))
    }

    /// The inverse of [`Decimal::to_bytes`].
    pub fn from_bytes(bytes: &[u8], scale: i32) -> Result<Decimal, Error> {
        wrap(klamm_value::Decimal::from_bytes(bytes, scale))
    }

    /// The unscaled value in two's complement, big-endian.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.to_bytes()
    }

    /// The digits as an integer.
    pub fn unscaled(&self) -> &BigInt {
        self.0.unscaled()
    }

    /// The number of digits after the point.
    pub fn scale(&self) -> i32 {
        self.0.scale()
    }

    /// The same number with another scale. Fails if that would drop a digit other than zero.
    pub fn with_scale(&self, scale: i32) -> Result<Decimal, Error> {
        wrap(self.0.with_scale(scale))
    }
}

fn wrap(outcome: Result<klamm_value::Decimal, DecimalError>) -> Result<Decimal, Error> {
    outcome.map(Decimal).map_err(Error::data)
}

/// Accepts a sign, a point and an exponent: `-1.50e3`.
impl FromStr for Decimal {
    type Err = Error;

    fn from_str(text: &str) -> Result<Decimal, Error> {
        wrap(text.parse())
    }
}

/// Without an exponent.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
