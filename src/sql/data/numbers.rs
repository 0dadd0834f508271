//! Treats integers and floats alike. The state of a continuous query has both in a column that was widened.

use std::cmp::Ordering;

use super::{Float, Value};

impl Value<'_> {
    /// The nearest float, if the value is a number. A decimal is taken without its point.
    #[inline]
    pub fn as_float(&self) -> Option<f64> {
        match self {
            Value::Float(Float(number)) => Some(*number),
            other => other.as_exact().map(|it| it as f64),
        }
    }

    #[inline]
    fn as_exact(&self) -> Option<i128> {
        match *self {
            Value::Integer(number) => Some(number.into()),
            Value::Decimal(number) => Some(number),
            _ => None,
        }
    }

    /// The nearest float, and what that lacks.
    fn as_number(&self) -> Option<(Float, i128)> {
        let nearest = self.as_float()?;
        Some((
            Float(nearest),
            self.as_exact().map_or(0, |it| it - nearest as i128),
        ))
    }

    /// Whether the value is a number other than NaN and the infinities.
    pub fn is_finite(&self) -> bool {
        self.as_float().is_some_and(f64::is_finite)
    }

    /// Null unless both are numbers.
    pub fn plus(&self, other: &Value<'_>) -> Value<'static> {
        match (
            self.as_exact().zip(other.as_exact()),
            self.as_float().zip(other.as_float()),
        ) {
            (Some((one, other)), _) => Value::Decimal(one.saturating_add(other)),
            (_, floats) => {
                floats.map_or(Value::Null, |(one, other)| Value::float(one + other + 0.0))
            }
        }
    }

    /// Null unless it is a number.
    pub fn negated(&self) -> Value<'static> {
        match self {
            Value::Float(Float(number)) => Value::float(0.0 - number),
            other => other
                .as_exact()
                .map_or(Value::Null, |it| Value::Decimal(-it)),
        }
    }

    /// Like `cmp`, but numbers of all kinds are compared by their values.
    pub fn compare(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Value::Integer(one), Value::Integer(other)) => one.cmp(other),
            (Value::List(one), Value::List(other)) => {
                let mut items = one.iter().zip(other).map(|(one, other)| one.compare(other));
                items
                    .find(|it| it.is_ne())
                    .unwrap_or(one.len().cmp(&other.len()))
            }
            _ => self
                .as_number()
                .zip(other.as_number())
                .map_or_else(|| self.cmp(other), |(one, other)| one.cmp(&other)),
        }
    }

    /// Like [`Self::write_sortable`], in the order of [`Self::compare`].
    pub fn write_comparable(&self, out: &mut Vec<u8>) {
        match (self, self.as_number()) {
            (_, Some((nearest, rest))) => {
                Value::Float(nearest).write_sortable(out);
                out.push((rest.signum() + 1) as u8);
                if rest != 0 {
                    Value::Decimal(rest).write_sortable(out);
                }
            }
            (Value::List(items), _) => {
                out.push(2);
                items.iter().for_each(|it| it.write_comparable(out));
                out.push(0);
            }
            _ => self.write_sortable(out),
        }
    }
}
