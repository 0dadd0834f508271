//! [`Accumulator`]: the state of one aggregate function for one group. Values can be taken out again.

use datafusion::arrow::datatypes::i256;
use serde::{Deserialize, Serialize};

use crate::data::{Float, Value, DECIMAL_DIGITS_MAX};

/// Floats from here on are added apart from the others, and divided by it, so that no partial sum overflows.
const LARGE: f64 = f64::from_bits((1023 + 512) << 52);

#[derive(Clone, Copy, PartialEq)]
pub enum Function {
    Count,
    Sum,
    /// An average of decimals has this many more digits after the point than its inputs.
    Average(u32),
    Min,
    Max,
}

#[derive(Clone)]
pub struct Call {
    pub function: Function,
    /// Whether the group counts each of its values: for `DISTINCT`, or to replace a minimum that is removed.
    pub keeps_values: bool,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Accumulator(i64, Total);

#[derive(Clone, Default, Serialize, Deserialize)]
enum Total {
    #[default]
    None,
    /// The low and the high half.
    Exact(u128, i128),
    Float(FloatSum),
    Extreme(Value<'static>),
}

impl Accumulator {
    /// A sign of -1 takes the value out. The caller then [replaces](Accumulator::set_extreme) a minimum or maximum.
    pub fn add(&mut self, function: Function, value: &Value<'static>, sign: i64) {
        let Accumulator(count, total) = self;
        *count += sign;
        let plus = |sum: i256, number| {
            sum.wrapping_add(i256::from_i128(number) * i256::from(sign))
                .to_parts()
        };
        *total = match (function, std::mem::take(total), value) {
            (Function::Count, ..) => Total::None,
            (Function::Min, Total::Extreme(known), _) => Total::Extreme(known.min(value.clone())),
            (Function::Max, Total::Extreme(known), _) => Total::Extreme(known.max(value.clone())),
            (Function::Min | Function::Max, ..) => Total::Extreme(value.clone()),
            (_, Total::Float(sum), Value::Float(Float(number))) => {
                Total::Float(sum.plus(*number, sign))
            }
            (_, _, Value::Float(Float(number))) => {
                Total::Float(FloatSum::default().plus(*number, sign))
            }
            (_, total, Value::Decimal(number)) => {
                let (low, high) = plus(total.exact(), *number);
                Total::Exact(low, high)
            }
            _ => unreachable!("the plan has cast it to a decimal or a double"),
        };
    }

    pub fn has_extreme(&self, value: &Value<'static>) -> bool {
        matches!(&self.1, Total::Extreme(it) if it == value)
    }

    pub fn set_extreme(&mut self, value: Option<Value<'static>>) {
        self.1 = value.map_or(Total::None, Total::Extreme);
    }

    /// `None` after an overflow.
    pub fn result(&self, call: &Call) -> Option<Value<'static>> {
        let Accumulator(count, total) = self;
        let fits = |number: &i128| number.unsigned_abs() < 10_u128.pow(DECIMAL_DIGITS_MAX.into());
        let decimal = |number: i256| number.to_i128().filter(fits).map(Value::Decimal);
        Some(match (call.function, total) {
            (Function::Count, _) => Value::Integer(*count),
            _ if *count == 0 => Value::Null,
            (_, Total::Extreme(value)) => value.clone(),
            (Function::Average(_), Total::Float(sum)) => Value::float(sum.value() / *count as f64),
            (_, Total::Float(sum)) => Value::float(sum.value()),
            (Function::Average(digits), _) => {
                decimal(total.exact() * i256::from(10_i64.pow(digits)) / i256::from(*count))?
            }
            _ => decimal(total.exact())?,
        })
    }
}

impl Total {
    fn exact(&self) -> i256 {
        match *self {
            Total::Exact(low, high) => i256::from_parts(low, high),
            _ => i256::ZERO,
        }
    }
}

/// An exact sum, so that a large value leaves no trace when it is taken out. It has the partial sums of the small and of the large
/// values, and how often each of [`FloatSum::SPECIAL`] was added.
#[derive(Clone, Default, Serialize, Deserialize)]
struct FloatSum(Vec<f64>, Vec<f64>, [i64; 3]);

impl FloatSum {
    const SPECIAL: [f64; 3] = [f64::INFINITY, f64::NEG_INFINITY, f64::NAN];

    fn plus(mut self, number: f64, sign: i64) -> FloatSum {
        let FloatSum(small, large, special) = &mut self;
        match FloatSum::SPECIAL
            .iter()
            .position(|it| *it == number || (it.is_nan() && number.is_nan()))
        {
            Some(index) => special[index] += sign,
            None if number.abs() < LARGE => add_exactly(small, number * sign as f64),
            None => add_exactly(large, number / LARGE * sign as f64),
        }
        self
    }

    fn value(&self) -> f64 {
        let FloatSum(small, large, special) = self;
        let special = FloatSum::SPECIAL
            .iter()
            .zip(special)
            .filter(|(_, count)| **count > 0);
        let finite = small.iter().sum::<f64>() + large.iter().sum::<f64>() * LARGE + 0.0;
        special.fold(finite, |sum, (number, _)| sum + number)
    }
}

/// Shewchuk's algorithm: each addition's rounding error is kept as a partial sum.
fn add_exactly(partials: &mut Vec<f64>, mut sum: f64) {
    partials.retain_mut(|partial| {
        let (larger, smaller) = if sum.abs() < partial.abs() {
            (*partial, sum)
        } else {
            (sum, *partial)
        };
        sum = larger + smaller;
        *partial = smaller - (sum - larger);
        *partial != 0.0
    });
    partials.push(sum);
}
