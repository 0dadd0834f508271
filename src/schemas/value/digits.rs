//! [`Digits`]: compares numbers that are text, exactly and in linear time, whatever their size. A [`Decimal`](crate::Decimal) is
//! for values that are stored, and has limits.

use std::cmp::Ordering;

/// More zeros at the end of a number change nothing: a divisor below 2^120 has fewer factors 2 and 5 than this.
const LONGEST_SHIFT: i64 = 120;

/// `0.digits` times ten to the power of `exponent`, without zeros at either end of the digits. So equal numbers have equal
/// fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Digits {
    negative: bool,
    digits: Box<str>,
    exponent: i64,
}

/// A number's text in its parts.
struct Parts<'a> {
    negative: bool,
    whole: &'a str,
    fraction: &'a str,
    power: i64,
}

impl<'a> Parts<'a> {
    /// `text` is a number of JSON. An exponent beyond 18 digits counts as the largest.
    fn of(text: &'a str) -> Parts<'a> {
        let (negative, text) = match text.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, text),
        };
        let (mantissa, power) = match text.split_once(['e', 'E']) {
            Some((mantissa, power)) => {
                let limit = if power.starts_with('-') { -1 } else { 1 } * 10_i64.pow(18);
                (mantissa, power.parse().unwrap_or(limit))
            }
            None => (text, 0),
        };
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        Parts {
            negative,
            whole,
            fraction,
            power,
        }
    }
}

impl Digits {
    /// `text` is a number of JSON.
    pub fn of(text: &str) -> Digits {
        let parts = Parts::of(text);
        let digits = format!("{}{}", parts.whole, parts.fraction);
        let significant = digits.trim_start_matches('0');
        let leading = digits.len() - significant.len();
        let significant = significant.trim_end_matches('0');
        if significant.is_empty() {
            return Digits::default();
        }
        Digits {
            negative: parts.negative,
            digits: significant.into(),
            exponent: (parts.whole.len() as i64 - leading as i64).saturating_add(parts.power),
        }
    }

    /// Also takes numbers as people write them, such as `+007.` and `.5`.
    pub fn parse(text: &str) -> Option<Digits> {
        let is_number =
            text.parse::<f64>().is_ok() && text.contains(|it: char| it.is_ascii_digit());
        is_number.then(|| Digits::of(text.trim_start_matches('+')))
    }

    /// The digits without zeros at either end.
    pub fn significant(&self) -> &str {
        &self.digits
    }

    /// The same text for equal numbers.
    pub fn to_text(&self) -> String {
        let sign = if self.negative { "-" } else { "" };
        format!("{sign}0.{}E{}", self.digits, self.exponent)
    }

    /// Whether it is zero.
    pub fn is_zero(&self) -> bool {
        self.digits.is_empty()
    }

    /// Whether it has no fraction.
    pub fn is_whole(&self) -> bool {
        self.exponent >= self.digits.len() as i64
    }

    /// `None` for a fraction, and for a number beyond 64 bits.
    pub fn to_whole(&self) -> Option<i64> {
        if self.is_zero() {
            return Some(0);
        }
        let zeros = self.exponent - self.digits.len() as i64;
        if !(0..=20).contains(&zeros) {
            return None;
        }
        let size = self.digits.parse::<i64>().ok()?;
        let size = size.checked_mul(10_i64.checked_pow(zeros as u32)?)?;
        Some(if self.negative { -size } else { size })
    }

    /// False also when the divisor has too many digits to tell: more than 36.
    pub fn is_multiple_of(&self, divisor: &Digits) -> bool {
        let last = |number: &Digits| number.exponent - number.digits.len() as i64;
        let unit = last(self).min(last(divisor));
        let divisor_zeros = last(divisor) - unit;
        let zeros = (last(self) - unit).min(LONGEST_SHIFT);
        if divisor_zeros > 36 {
            return false;
        }
        // Below 2^120, ten times a remainder fits.
        let divisor = divisor
            .digits
            .parse::<u128>()
            .ok()
            .and_then(|digits| digits.checked_mul(10_u128.pow(divisor_zeros as u32)))
            .filter(|divisor| (1..1 << 120).contains(divisor));
        let Some(divisor) = divisor else {
            return false;
        };
        let digits = self.digits.bytes().map(|digit| u128::from(digit - b'0'));
        digits
            .chain(std::iter::repeat_n(0, zeros as usize))
            .fold(0, |rest, digit| (rest * 10 + digit) % divisor)
            == 0
    }
}

impl Ord for Digits {
    fn cmp(&self, other: &Digits) -> Ordering {
        let sign = |number: &Digits| match (number.digits.is_empty(), number.negative) {
            (true, _) => 0,
            (false, true) => -1,
            (false, false) => 1,
        };
        let size = || (self.exponent, &self.digits).cmp(&(other.exponent, &other.digits));
        sign(self).cmp(&sign(other)).then_with(|| {
            if self.negative {
                size().reverse()
            } else {
                size()
            }
        })
    }
}

impl PartialOrd for Digits {
    fn partial_cmp(&self, other: &Digits) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The text that Java's registry writes for a number of JSON: that of `BigDecimal`, which keeps zeros at the end and chooses
/// its own exponent. `None` beyond Java's range of exponents.
pub fn java_text(text: &str) -> Option<String> {
    if !text.contains(['.', 'e', 'E']) {
        return Some(if text == "-0" { "0" } else { text }.to_owned());
    }
    let parts = Parts::of(text);
    let digits = format!("{}{}", parts.whole, parts.fraction);
    let digits = match digits.trim_start_matches('0') {
        "" => "0",
        significant => significant,
    };
    let sign = if parts.negative && digits != "0" {
        "-"
    } else {
        ""
    };
    let scale =
        i64::from(i32::try_from((parts.fraction.len() as i64).checked_sub(parts.power)?).ok()?);
    let length = digits.len() as i64;
    let exponent = length - 1 - scale;
    if scale == 0 {
        return Some(format!("{sign}{digits}"));
    }
    if scale > 0 && exponent >= -6 {
        let (whole, fraction) = digits.split_at(0.max(length - scale) as usize);
        let whole = if whole.is_empty() { "0" } else { whole };
        let zeros = 0.max(scale - length) as usize;
        return Some(format!("{sign}{whole}.{:0>zeros$}{fraction}", ""));
    }
    let (first, rest) = digits.split_at(1);
    let point = if rest.is_empty() { "" } else { "." };
    let power = match exponent {
        0 => String::new(),
        exponent => format!("E{exponent:+}"),
    };
    Some(format!("{sign}{first}{point}{rest}{power}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_numbers_are_equal() {
        for (one, other) in [
            ("1", "1.0"),
            ("100", "1e2"),
            ("-0", "0.00"),
            ("0.05", "5E-2"),
        ] {
            assert_eq!(Digits::of(one), Digits::of(other), "{one} {other}");
        }
    }

    #[test]
    fn numbers_have_an_order() {
        let sorted = [
            "-1e30", "-10", "-9.5", "-0.1", "0", "1e-400", "0.09", "0.1", "9", "10", "1e99",
        ];
        for pair in sorted.windows(2) {
            assert!(Digits::of(pair[0]) < Digits::of(pair[1]), "{pair:?}");
        }
    }

    #[test]
    fn multiples_are_exact() {
        for (number, divisor, expected) in [
            ("10", "5", true),
            ("0.3", "0.1", true),
            ("0.35", "0.1", false),
            ("1e300", "7", false),
            ("1e300", "8", true),
            ("1", "1e-3", true),
            ("5", "10", false),
            ("1", "1e300", false),
        ] {
            let found = Digits::of(number).is_multiple_of(&Digits::of(divisor));
            assert_eq!(found, expected, "{number} {divisor}");
        }
    }

    #[test]
    fn whole_numbers_fit_64_bits() {
        for (text, expected) in [
            ("0", Some(0)),
            ("12.0", Some(12)),
            ("1e3", Some(1000)),
            ("9223372036854775807", Some(i64::MAX)),
            ("9223372036854775808", None),
            ("1.5", None),
            ("-20", Some(-20)),
            ("1e99", None),
        ] {
            assert_eq!(Digits::of(text).to_whole(), expected, "{text}");
        }
    }

    #[test]
    fn text_is_that_of_java() {
        for (text, expected) in [
            ("1", "1"),
            ("-0", "0"),
            ("1.10", "1.10"),
            ("-0.0", "0.0"),
            ("1e5", "1E+5"),
            ("12e5", "1.2E+6"),
            ("0.000001", "0.000001"),
            ("0.0000001", "1E-7"),
            ("1.5e1", "15"),
            ("-1.25E-3", "-0.00125"),
            ("0e3", "0E+3"),
            (
                "123456789012345678901234567890",
                "123456789012345678901234567890",
            ),
        ] {
            assert_eq!(java_text(text).as_deref(), Some(expected), "{text}");
        }
        assert_eq!(java_text("1e99999999999"), None);
    }
}
