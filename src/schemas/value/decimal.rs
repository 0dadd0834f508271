//! [`Decimal`]: an exact number of any size.

use std::fmt;
use std::str::FromStr;

use num_bigint::{BigInt, Sign};

/// Limits the digits and the scale, since `1e999999999` would take gigabytes to write out. PostgreSQL's `numeric` fits.
const DIGITS_MAX: u32 = 150_000;

/// `unscaled` × 10<sup>−`scale`</sup>, like Java's `BigDecimal`. 1.0 and 1.00 are not equal.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Decimal {
    unscaled: BigInt,
    scale: i32,
}

impl Decimal {
    /// Fails if the number has more than about 150,000 digits.
    pub fn new(unscaled: impl Into<BigInt>, scale: i32) -> Result<Decimal, DecimalError> {
        let unscaled = unscaled.into();
        // A digit takes 3⅓ bits.
        if scale.unsigned_abs() > DIGITS_MAX || unscaled.bits() > u64::from(DIGITS_MAX) * 10 / 3 {
            return Err(DecimalError::TooLong);
        }
        Ok(Decimal { unscaled, scale })
    }

    /// The inverse of [`Decimal::to_bytes`].
    pub fn from_bytes(bytes: &[u8], scale: i32) -> Result<Decimal, DecimalError> {
        Decimal::new(BigInt::from_signed_bytes_be(bytes), scale)
    }

    /// The unscaled value in two's complement, big-endian, as Kafka Connect, Avro and Parquet store it.
    pub fn to_bytes(&self) -> Vec<u8> {
        self.unscaled.to_signed_bytes_be()
    }

    /// The digits as an integer.
    pub fn unscaled(&self) -> &BigInt {
        &self.unscaled
    }

    /// The number of digits, without leading zeros.
    pub fn precision(&self) -> i32 {
        self.unscaled.magnitude().to_string().len() as i32
    }

    /// The number of digits after the point.
    pub fn scale(&self) -> i32 {
        self.scale
    }

    /// The same number with another scale. Fails if that would drop a digit other than zero.
    pub fn with_scale(&self, scale: i32) -> Result<Decimal, DecimalError> {
        if scale.unsigned_abs() > DIGITS_MAX {
            return Err(DecimalError::TooLong);
        }
        let factor = BigInt::from(10).pow(scale.abs_diff(self.scale));
        if scale >= self.scale {
            Decimal::new(&self.unscaled * factor, scale)
        } else if (&self.unscaled % &factor).sign() == Sign::NoSign {
            Decimal::new(&self.unscaled / factor, scale)
        } else {
            Err(DecimalError::Inexact(self.scale, scale))
        }
    }
}

/// Why there is no such decimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum DecimalError {
    #[error("the text isn't a decimal number")]
    Invalid,
    #[error("a decimal has more than {DIGITS_MAX} digits")]
    TooLong,
    #[error("a decimal with scale {0} doesn't fit scale {1}")]
    Inexact(i32, i32),
}

/// Accepts a sign, a point and an exponent: `-1.50e3`.
impl FromStr for Decimal {
    type Err = DecimalError;

    fn from_str(text: &str) -> Result<Decimal, DecimalError> {
        if text.len() > DIGITS_MAX as usize {
            return Err(DecimalError::TooLong);
        }
        let parse = || {
            let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
            let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
            let unsigned = whole.strip_prefix(['-', '+']).unwrap_or(whole);
            let is_digits = unsigned
                .bytes()
                .chain(fraction.bytes())
                .all(|byte| byte.is_ascii_digit());
            let unscaled: BigInt = is_digits
                .then(|| [whole, fraction].concat())?
                .parse()
                .ok()?;
            Some((
                unscaled,
                (fraction.len() as i32).checked_sub(exponent.parse().ok()?)?,
            ))
        };
        let (unscaled, scale) = parse().ok_or(DecimalError::Invalid)?;
        Decimal::new(unscaled, scale)
    }
}

/// Without an exponent.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = self.unscaled.magnitude().to_string();
        let sign = if self.unscaled.sign() == Sign::Minus {
            "-"
        } else {
            ""
        };
        let places = self.scale.unsigned_abs() as usize;
        if self.scale > 0 {
            let padded = "0".repeat((places + 1).saturating_sub(digits.len())) + &digits;
            let (whole, fraction) = padded.split_at(padded.len() - places);
            write!(f, "{sign}{whole}.{fraction}")
        } else if digits == "0" {
            f.write_str("0")
        } else {
            write!(f, "{sign}{digits}{}", "0".repeat(places))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decimal(text: &str) -> Decimal {
        text.parse().unwrap()
    }

    #[test]
    fn is_written_without_an_exponent() {
        let cases = [
            ("-1.50", "-1.50"),
            (".5", "0.5"),
            ("+7", "7"),
            ("-5e-3", "-0.005"),
            ("1.5E3", "1500"),
            ("0e2", "0"),
        ];
        for (text, written) in cases {
            assert_eq!(decimal(text).to_string(), written);
        }
    }

    #[test]
    fn refuses_other_text_and_huge_numbers() {
        for text in [
            "",
            ".",
            "-",
            "1_0",
            ".-5",
            "1e",
            "NaN",
            "1e999999999",
            "1e-2147483648",
        ] {
            assert!(text.parse::<Decimal>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_change_of_scale_never_rounds() {
        assert_eq!(decimal("1.5").with_scale(3), Ok(decimal("1.500")));
        assert_eq!(decimal("1.500").with_scale(1), Ok(decimal("1.5")));
        assert!(decimal("1.55").with_scale(1).is_err());
    }

    #[test]
    fn bytes_are_the_shortest_twos_complement() {
        for (text, bytes) in [("0", &[0][..]), ("-1.28", &[0x80]), ("1.28", &[0, 0x80])] {
            assert_eq!(decimal(text).to_bytes(), bytes);
            assert_eq!(
                Decimal::from_bytes(bytes, decimal(text).scale()),
                Ok(decimal(text))
            );
        }
    }
}
