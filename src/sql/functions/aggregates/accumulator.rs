//! [`Accumulator`]: the state of one aggregate function for one group. Values can be taken out again.
//!
//! DataFusion's accumulators can take out only their oldest values, and their state may change with its version.

use std::cmp::{max_by, min_by};
use std::mem::take;

use datafusion::arrow::datatypes::i256;
use klamm_sql_data::{ColumnReader, DECIMAL_DIGITS_MAX, Float, Value};
use serde::{Deserialize, Serialize};

use super::float_sum::FloatSum;
use super::order::Order;

/// An aggregate function.
#[derive(Clone, Debug, PartialEq)]
pub enum Function {
    /// The number of values that aren't null.
    Count,
    /// The exact sum.
    Sum,
    /// An average of decimals has this many more digits after the point than its inputs.
    Average(u32),
    /// The least value.
    Min,
    /// The greatest value.
    Max,
    /// With `is_root` it is the standard deviation.
    Variance {
        /// Whether the divisor is one less than the number of values.
        is_sample: bool,
        /// Whether the result is the variance's square root.
        is_root: bool,
    },
    /// The interpolated value at this fraction of the sorted values.
    Percentile(f64),
    /// All values: as a list, or as text with a separator.
    Collect {
        /// Whether equal values appear once.
        is_distinct: bool,
        /// `None` for a list.
        separator: Option<String>,
    },
}

impl Function {
    /// By DataFusion's name, if it adds up its values.
    pub fn of_floats(name: &str) -> Option<Function> {
        match name {
            "sum" => Some(Function::Sum),
            "avg" => Some(Function::Average(0)),
            "var" | "var_pop" | "stddev" | "stddev_pop" => Some(Function::Variance {
                is_sample: !name.ends_with("_pop"),
                is_root: name.starts_with("stddev"),
            }),
            _ => None,
        }
    }

    /// Whether the function is a minimum or a maximum.
    pub fn is_extreme(&self) -> bool {
        matches!(self, Function::Min | Function::Max)
    }
}

/// A call of an aggregate function.
#[derive(Clone, Debug)]
pub struct Call {
    /// The function that is called.
    pub function: Function,
    /// Whether the group counts each of its values: for `DISTINCT`, to replace a minimum that is removed, or for the result itself.
    pub keeps_values: bool,
    /// If set, the function gets pairs of a sort key and a value. So `first_value` is a minimum.
    pub order: Option<Order>,
}

impl Call {
    /// Takes its columns: the value, and with an order also whether the row counts, and what it is sorted by. Null doesn't count.
    #[inline(always)]
    pub fn argument(&self, columns: &mut impl Iterator<Item = Value<'static>>) -> Value<'static> {
        let value = columns.next().unwrap_or_default();
        let Some(order) = &self.order else {
            return value;
        };
        match &Vec::from_iter(columns.take(1 + order.0.len()))[..] {
            [Value::Boolean(true), sorted_by @ ..] => {
                Value::List(vec![Value::bytes(&order.key(sorted_by)), value])
            }
            _ => Value::Null,
        }
    }

    /// Whether [`Accumulator::add_column`] serves it.
    pub fn takes_columns(&self) -> bool {
        !self.keeps_values && self.order.is_none()
    }

    /// The value in an [argument](Self::argument).
    pub fn without_sort_key(&self, argument: &Value<'static>) -> Value<'static> {
        self.order
            .as_ref()
            .map_or(argument, |_| &argument.items()[1])
            .clone()
    }
}

/// The number of its values, and their total.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Accumulator(pub i64, pub Total);

/// What an [`Accumulator`] keeps besides its count. The order of the variants is stored.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Total {
    /// Before the first value, and for a count.
    #[default]
    None,
    /// The low and the high half.
    Exact(u128, i128),
    /// The exact sum of floats.
    Float(FloatSum),
    /// The minimum or the maximum.
    Extreme(Value<'static>),
    /// The sums of the values and of their squares.
    Moments(Box<[FloatSum; 2]>),
    /// Where a percentile was last found, and how many values are smaller.
    Rank(Value<'static>, i64),
}

impl Accumulator {
    /// A sign of -1 takes the value out. The caller then replaces a minimum or maximum.
    #[inline]
    pub fn add(&mut self, function: &Function, value: Value<'static>, sign: i64) {
        self.0 += sign;
        match (function, &mut self.1, value) {
            (Function::Count, ..) => {}
            (Function::Min, Total::Extreme(least), value) if value.compare(least).is_ge() => {}
            (Function::Max, Total::Extreme(most), value) if value.compare(most).is_lt() => {}
            (Function::Min | Function::Max, total, value) => *total = Total::Extreme(value),
            (Function::Variance { .. }, total, Value::Float(Float(number))) => {
                let [sum, squares] = take(total).into_moments();
                *total = Total::Moments(
                    [
                        sum.plus(number, sign),
                        squares.plus_product(number, number, sign),
                    ]
                    .into(),
                );
            }
            (_, total, Value::Float(Float(number))) => {
                *total = Total::Float(take(total).into_float().plus(number, sign))
            }
            (_, total, Value::Decimal(number)) => {
                let number = i256::from_i128(number * i128::from(sign));
                *total = match total {
                    Total::None | Total::Exact(..) => Total::of(total.exact().wrapping_add(number)),
                    _ => take(total).merge(function, Total::of(number)),
                };
            }
            _ => unreachable!("the plan has cast it to a decimal or a double"),
        }
    }

    /// Adds the values in these rows.
    pub fn add_column(&mut self, function: &Function, column: &ColumnReader, rows: &[usize]) {
        let count = column.count(rows);
        let extreme =
            |it: Option<i64>| it.map_or(Total::None, |it| Total::Extreme(Value::Integer(it)));
        let total = match (function, column, count == rows.len()) {
            (Function::Count, ..) => Total::None,
            (Function::Min, ColumnReader::Integers(all), true) => {
                extreme(rows.iter().map(|it| all.value(*it)).min())
            }
            (Function::Max, ColumnReader::Integers(all), true) => {
                extreme(rows.iter().map(|it| all.value(*it)).max())
            }
            (Function::Sum | Function::Average(_), ColumnReader::Decimals(all), true) => {
                let numbers = rows.iter().map(|it| i256::from_i128(all.value(*it)));
                Total::of(numbers.fold(i256::ZERO, i256::wrapping_add))
            }
            _ => {
                let values = rows
                    .iter()
                    .map(|it| column.borrowed(*it))
                    .filter(|it| !it.is_null());
                return values.for_each(|it| self.add(function, it.into_owned(), 1));
            }
        };
        self.merge(function, Accumulator(count as i64, total));
    }

    /// Adds the values of another accumulator.
    #[inline]
    pub fn merge(&mut self, function: &Function, Accumulator(count, total): Accumulator) {
        self.0 += count;
        self.1 = take(&mut self.1).merge(function, total);
    }

    /// An estimate of the accumulator's memory.
    #[inline]
    pub fn size(&self) -> usize {
        size_of::<Self>()
            + if let Total::Extreme(value) = &self.1 {
                value.size()
            } else {
                0
            }
    }

    /// `None` after an overflow.
    pub fn result(&self, call: &Call) -> Option<Value<'static>> {
        let Accumulator(count, total) = self;
        let fits = |number: &i128| number.unsigned_abs() < 10_u128.pow(DECIMAL_DIGITS_MAX.into());
        let decimal = |number: i256| number.to_i128().filter(fits).map(Value::Decimal);
        Some(match (&call.function, total) {
            (Function::Count, _) => Value::Integer(*count),
            _ if *count == 0 => Value::Null,
            (_, Total::Extreme(value)) => call.without_sort_key(value),
            (
                Function::Variance {
                    is_sample: true, ..
                },
                _,
            ) if *count == 1 => Value::Null,
            (&Function::Variance { is_sample, is_root }, Total::Moments(sums)) => {
                let variance = sums[0].squared_deviations(&sums[1], *count as f64)
                    / (count - i64::from(is_sample)) as f64;
                Value::float(if is_root { variance.sqrt() } else { variance })
            }
            (Function::Average(_), Total::Float(sum)) => Value::float(sum.value() / *count as f64),
            (_, Total::Float(sum)) => Value::float(sum.value()),
            (Function::Average(digits), _) => {
                decimal(total.exact() * i256::from(10_i64.pow(*digits)) / i256::from(*count))?
            }
            _ => decimal(total.exact())?,
        })
    }
}

impl Total {
    fn of(sum: i256) -> Total {
        let (low, high) = sum.to_parts();
        Total::Exact(low, high)
    }

    fn merge(self, function: &Function, other: Total) -> Total {
        match (self, other) {
            (Total::None, total) | (total, Total::None) => total,
            (Total::Extreme(one), Total::Extreme(other)) => Total::Extreme(match function {
                Function::Min => min_by(one, other, Value::compare),
                _ => max_by(one, other, Value::compare),
            }),
            (one @ Total::Exact(..), other @ Total::Exact(..)) => {
                Total::of(one.exact().wrapping_add(other.exact()))
            }
            (Total::Moments(one), Total::Moments(other)) => {
                let ([sum, squares], [more, more_squares]) = (*one, *other);
                Total::Moments([sum.merge(more), squares.merge(more_squares)].into())
            }
            (one, other) => Total::Float(one.into_float().merge(other.into_float())),
        }
    }

    fn exact(&self) -> i256 {
        match *self {
            Total::Exact(low, high) => i256::from_parts(low, high),
            _ => i256::ZERO,
        }
    }

    /// A sum of integers continues as one of floats when its column is widened.
    fn into_float(self) -> FloatSum {
        match self {
            Total::Float(sum) => sum,
            other => FloatSum::of_integer(other.exact().as_i128()),
        }
    }

    fn into_moments(self) -> [FloatSum; 2] {
        match self {
            Total::Moments(sums) => *sums,
            _ => Default::default(),
        }
    }
}
