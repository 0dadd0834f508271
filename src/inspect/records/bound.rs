//! [`Bound`]: the `<`, `<=`, `>` and `>=` of filters.

use std::cmp::Ordering;

/// A number is compared with numbers, and any other text with texts, byte by byte. That suits ISO dates.
#[derive(Clone, Debug)]
pub struct Bound {
    text: String,
    number: Option<Number>,
    /// Whether a value passes, given its order relative to the bound.
    accepts: fn(Ordering) -> bool,
}

#[derive(Clone, Copy, Debug)]
struct Number {
    approximate: f64,
    /// A float would round large ids.
    integer: Option<i128>,
}

impl Bound {
    pub fn new(text: &str, accepts: fn(Ordering) -> bool) -> Result<Bound, String> {
        if text.contains(',') && Number::parse(text.replace(',', "").as_bytes()).is_some() {
            return Err(format!("write {text} without commas, as in 1234.5"));
        }
        Ok(Bound {
            text: text.to_owned(),
            number: Number::parse(text.as_bytes()),
            accepts,
        })
    }

    pub fn is_number(&self) -> bool {
        self.number.is_some()
    }

    pub fn admits(&self, value: &[u8]) -> bool {
        let order = match self.number {
            Some(bound) => Number::parse(value).and_then(|it| it.compare(bound)),
            None => Some(value.cmp(self.text.as_bytes())),
        };
        order.is_some_and(self.accepts)
    }
}

impl Number {
    fn parse(bytes: &[u8]) -> Option<Number> {
        let text = str::from_utf8(bytes).ok()?.trim_ascii();
        Some(Number {
            approximate: text.parse().ok().filter(|it: &f64| it.is_finite())?,
            integer: text.parse().ok(),
        })
    }

    fn compare(self, other: Number) -> Option<Ordering> {
        match self.integer.zip(other.integer) {
            Some((own, other)) => Some(own.cmp(&other)),
            None => self.approximate.partial_cmp(&other.approximate),
        }
    }
}
