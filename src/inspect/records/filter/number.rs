//! Compares numbers by their digits, since ids and amounts may have more of them than a float.

use std::cmp::Ordering;

/// The value is `0.digits` times ten to the exponent.
#[derive(Clone, Debug)]
pub struct Number {
    sign: i8,
    exponent: i64,
    /// Without zeros at either end.
    digits: String,
}

impl Number {
    pub fn parse(text: &str) -> Option<Number> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        if matches!(mantissa, "" | ".")
            || !whole
                .bytes()
                .chain(fraction.bytes())
                .all(|it| it.is_ascii_digit())
        {
            return None;
        }
        let all = [whole, fraction].concat();
        let digits = all.trim_start_matches('0');
        Some(Number {
            sign: i8::from(!digits.is_empty()) * if text.starts_with('-') { -1 } else { 1 },
            exponent: i64::from(exponent.parse::<i32>().ok()?) + digits.len() as i64
                - fraction.len() as i64,
            digits: digits.trim_end_matches('0').to_owned(),
        })
    }

    pub fn compare(&self, other: &Number) -> Ordering {
        let by_size = (self.exponent, &self.digits).cmp(&(other.exponent, &other.digits));
        match (self.sign, other.sign) {
            (1, 1) => by_size,
            (-1, -1) => by_size.reverse(),
            (own, other) => own.cmp(&other),
        }
    }

    /// Every spelling of the number contains one of them, wherever it has its point.
    pub fn halves(&self) -> [&str; 2] {
        self.digits.split_at(self.digits.len() / 2).into()
    }
}
