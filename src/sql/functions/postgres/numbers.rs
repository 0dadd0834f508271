//! Arithmetic on doubles, which stand for two of PostgreSQL's types.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Float64Array};
use datafusion::arrow::compute::try_binary;
use datafusion::arrow::datatypes::{DataType::Float64, Float64Type};
use datafusion::arrow::error::ArrowError::{self, ComputeError, DivideByZero};
use datafusion::logical_expr::{Operator, ScalarUDF};

use super::kernel::by_column;

/// The powers of ten that a double holds exactly.
const POWERS: [f64; 23] = [
    1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16,
    1e17, 1e18, 1e19, 1e20, 1e21, 1e22,
];
/// The first number with more digits than every double keeps.
const LONG: f64 = POWERS[f64::DIGITS as usize];

type Computed = Result<f64, ArrowError>;

/// Which of PostgreSQL's types a double stands for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Precision {
    /// `double precision`, in which 0.1 + 0.2 is 0.30000000000000004.
    Float,
    /// `numeric`, in which that sum is 0.3. Any result of up to 15 digits is exact.
    Numeric,
}

impl Precision {
    fn name(self, function: &str) -> String {
        format!("{self:?}_{function}").to_lowercase()
    }

    /// `magnitude` is the largest number whose rounding error is in the result.
    fn finish(self, result: f64, magnitude: f64) -> f64 {
        match self {
            // The processor's NaN has a sign, and would sort first.
            _ if result.is_nan() => f64::NAN,
            Precision::Float => result,
            Precision::Numeric => shorten(result, magnitude) + 0.0,
        }
    }
}

/// `+`, `-`, `*`, `/` or `%`. It fails on an overflow and on a division by zero. `None` for other operators.
pub fn arithmetic(operator: Operator, precision: Precision) -> Option<ScalarUDF> {
    let sum = move |left: f64, right: f64| {
        precision.finish(
            left + right,
            left.abs().max(right.abs()).max((left + right).abs()),
        )
    };
    let rounded = move |result: f64, left: f64, right: f64| match is_whole(left) && is_whole(right)
    {
        // It is the nearest double already.
        true => precision.finish(result, LONG),
        false => precision.finish(result, result.abs()),
    };
    Some(match operator {
        Operator::Plus => binary(precision.name("add"), move |left, right| {
            finite(sum(left, right), [left, right])
        }),
        Operator::Minus => binary(precision.name("subtract"), move |left, right| {
            finite(sum(left, -right), [left, right])
        }),
        Operator::Multiply => binary(precision.name("multiply"), move |left, right| {
            finite(rounded(left * right, left, right), [left, right])
        }),
        Operator::Divide => binary(precision.name("divide"), move |left, right| {
            finite(
                rounded(left / divisor(left, right)?, left, right),
                [left, right],
            )
        }),
        Operator::Modulo => binary(precision.name("remainder"), move |left, right| {
            Ok(precision.finish(remainder(left, divisor(left, right)?, precision), LONG))
        }),
        _ => return None,
    })
}

/// A mathematical function that fails outside its domain, where DataFusion's gives NaN or an infinity.
pub fn math(name: &str, count: usize, precision: Precision) -> Option<ScalarUDF> {
    let (written, has_poles) = (name.to_owned(), ["atanh", "cot"].contains(&name));
    let checked = move |result: f64, arguments: [f64; 2]| {
        if result.is_nan() && !arguments.into_iter().any(f64::is_nan) {
            return Err(ComputeError(format!(
                "{written} isn't defined for {}",
                Vec::from_iter(arguments[..count].iter().map(f64::to_string)).join(" and ")
            )));
        }
        let result = precision.finish(result, result.abs());
        if has_poles {
            Ok(result)
        } else {
            finite(result, arguments)
        }
    };
    let function: fn(f64) -> f64 = match (name, count) {
        ("power", 2) => {
            return Some(binary(precision.name(name), move |base, exponent| {
                let power = match precision {
                    _ if base == 0.0 && exponent < 0.0 => return Err(DivideByZero),
                    _ if base == f64::NEG_INFINITY && exponent.fract().abs() > 0.0 => f64::NAN,
                    Precision::Numeric => numeric_power(base, exponent),
                    Precision::Float => base.powf(exponent),
                };
                checked(power, [base, exponent])
            }));
        }
        ("log", 2) => {
            return Some(binary(precision.name("log_base"), move |base, number| {
                checked(
                    finite(base.ln(), [base; 2]).map(|log| number.ln() / log)?,
                    [base, number],
                )
            }));
        }
        ("acos", 1) => f64::acos,
        ("acosh", 1) => f64::acosh,
        ("asin", 1) => f64::asin,
        ("atanh", 1) => f64::atanh,
        ("cos", 1) => f64::cos,
        ("cot", 1) => |angle| 1.0 / angle.tan(),
        ("degrees", 1) => f64::to_degrees,
        ("exp", 1) => f64::exp,
        ("ln", 1) => f64::ln,
        ("log" | "log10", 1) => f64::log10,
        ("sin", 1) => f64::sin,
        ("sqrt", 1) => f64::sqrt,
        ("tan", 1) => f64::tan,
        _ => return None,
    };
    Some(unary(precision.name(name), move |number| {
        checked(function(number), [number; 2])
    }))
}

/// `round` or `trunc`, with the number of places as its second argument. A tie of `double precision` goes to the even digit.
pub fn rounding(name: &str, precision: Precision) -> ScalarUDF {
    let to_whole = match (name, precision) {
        ("trunc", _) => f64::trunc,
        (_, Precision::Float) => f64::round_ties_even,
        (_, Precision::Numeric) => f64::round,
    };
    binary(precision.name(name), move |number, places| {
        let unit = 10_f64.powf(places.abs());
        let scaled = if places < 0.0 {
            number / unit
        } else {
            number * unit
        };
        let whole = to_whole(if places == 0.0 {
            number
        } else {
            shorten(scaled, scaled.abs())
        });
        Ok(precision.finish(
            match places {
                _ if whole == 0.0 => whole,
                _ if !scaled.is_finite() || scaled.abs() >= 10.0 * LONG => number,
                ..0.0 => whole * unit,
                _ => whole / unit,
            },
            LONG,
        ))
    })
}

/// Removes the rounding error from a `numeric`.
pub fn shortened() -> ScalarUDF {
    unary("shortened", |number| {
        Ok(Precision::Numeric.finish(number, number.abs()))
    })
}

/// Converts an integer or a decimal to the double for that `numeric`.
pub fn as_numeric() -> ScalarUDF {
    by_column("as_numeric", &[Float64], Float64, |arguments| {
        Ok(arguments[0].clone())
    })
}

/// For a cast to `REAL`, which would turn a large double into an infinity.
pub fn within_real() -> ScalarUDF {
    unary("within_real", |number| {
        finite((number as f32).into(), [number; 2])
    })
}

/// For sorting, where -0 equals 0, and NaN is the largest number.
pub fn comparable() -> ScalarUDF {
    unary("comparable", |number| {
        Ok(Precision::Float.finish(number + 0.0, LONG))
    })
}

fn unary(
    name: impl Into<String>,
    compute: impl Fn(f64) -> Computed + Send + Sync + 'static,
) -> ScalarUDF {
    by_column(name, &[Float64], Float64, move |arguments| {
        Ok(Arc::new(
            floats(&arguments[0]).try_unary::<_, Float64Type, _>(&compute)?,
        ))
    })
}

/// With more than two arguments, it works from left to right.
fn binary(
    name: String,
    compute: impl Fn(f64, f64) -> Computed + Send + Sync + 'static,
) -> ScalarUDF {
    by_column(name, &[Float64, Float64], Float64, move |arguments| {
        let mut results = floats(&arguments[0]).clone();
        for next in &arguments[1..] {
            results = try_binary(&results, floats(next), &compute)?;
        }
        Ok(Arc::new(results))
    })
}

fn floats(array: &ArrayRef) -> &Float64Array {
    array.as_primitive()
}

fn is_whole(number: f64) -> bool {
    number as i64 as f64 == number
}

fn finite(result: f64, arguments: [f64; 2]) -> Computed {
    match result.is_infinite() && arguments.into_iter().all(f64::is_finite) {
        true => Err(ComputeError("the result is out of range".into())),
        false => Ok(result),
    }
}

fn divisor(dividend: f64, divisor: f64) -> Computed {
    match divisor == 0.0 && !dividend.is_nan() {
        true => Err(DivideByZero),
        false => Ok(divisor),
    }
}

/// A number of at most 15 digits as these digits and the places after its point.
fn as_decimal(number: f64) -> Option<(f64, usize)> {
    let mut candidates = POWERS.iter().map(|unit| (number * unit).round()).zip(0..);
    candidates.find(|(digits, places)| digits.abs() < LONG && digits / POWERS[*places] == number)
}

/// The digits are exact, whereas each factor would add the rounding error of the base.
fn numeric_power(base: f64, exponent: f64) -> f64 {
    let exactly = || {
        let (digits, places) = as_decimal(base)?;
        Some(digits.powf(exponent) / POWERS[places].powf(exponent))
    };
    let is_repeated_product = is_whole(exponent) && exponent.abs() < 20.0;
    let exact = is_repeated_product.then(exactly).flatten();
    (exact.filter(|power| power.is_normal())).unwrap_or_else(|| base.powf(exponent))
}

/// With doubles, 1 % 0.1 would be almost 0.1.
fn remainder(dividend: f64, divisor: f64, precision: Precision) -> f64 {
    let exactly = || {
        let decimals = [as_decimal(dividend)?, as_decimal(divisor)?];
        let places = decimals[0].1.max(decimals[1].1);
        let [left, right] =
            decimals.map(|(digits, own)| digits as i128 * POWERS[places - own] as i128);
        Some((left % right) as f64 / POWERS[places])
    };
    let exact = (precision == Precision::Numeric).then(exactly).flatten();
    exact.unwrap_or(dividend % divisor)
}

/// The factor that moves a number's 15th digit before its point.
#[inline]
fn last_digit(magnitude: f64) -> Option<f64> {
    let places = POWERS.partition_point(|power| magnitude * power < LONG);
    Some(POWERS[places.checked_sub(1)?])
}

/// The number of at most 15 digits that differs only by the error of one operation, if there is one.
#[inline]
fn shorten(number: f64, magnitude: f64) -> f64 {
    let short = match last_digit(magnitude) {
        Some(unit) if magnitude * unit >= LONG / 10.0 || magnitude == 0.0 => {
            (number * unit).round() / unit
        }
        Some(_) => {
            let places = (f64::DIGITS as f64 - 1.0 - magnitude.log10().floor()) as usize;
            format!("{number:.places$}").parse().unwrap_or(number)
        }
        None => return number,
    };
    if (short - number).abs() <= 2.0 * f64::EPSILON * magnitude {
        short
    } else {
        number
    }
}
