//! The functions `tumble` and `hop`.

use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::{ArrayRef, AsArray, ListArray, TimestampMicrosecondArray};
use datafusion::arrow::datatypes::{
    DataType, IntervalMonthDayNano, IntervalUnit, TimeUnit, TimestampMicrosecondType,
};
use datafusion::common::{DFSchema, Result, ScalarValue, plan_datafusion_err, plan_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility, cast,
};
use klamm_sql_data::{MICROS_PER_DAY, Type};

/// The type that an integer is cast to where it stands for a time.
pub const MILLISECONDS: DataType = DataType::Timestamp(TimeUnit::Millisecond, None);
/// The start of the year 10000.
const MICROS_MAX: i64 = 253_402_300_800_000_000;
/// How many windows of `hop` may have the same time.
const OVERLAP_MAX: i64 = 10_000;

#[derive(Debug, PartialEq, Eq, Hash)]
struct Windows {
    hops: bool,
    signature: Signature,
}

/// `tumble` and `hop`.
pub fn window_functions() -> [ScalarUDF; 2] {
    [false, true].map(|hops| {
        Windows {
            hops,
            signature: Signature::user_defined(Volatility::Immutable),
        }
        .into()
    })
}

/// If it is a call of one of them, its time and the window's size in microseconds.
pub fn window_of(expr: &Expr) -> Result<Option<(&Expr, i64)>> {
    match expr {
        Expr::ScalarFunction(call) if ["tumble", "hop"].contains(&call.name()) => {
            let (size, _) = size_and_step(call.args[1..].iter().map(Expr::as_literal))?;
            Ok(Some((&call.args[0], size)))
        }
        _ => Ok(None),
    }
}

/// For a call of `hop` whose size is a whole number of steps, `tumble` with its step.
pub fn pane_of(expr: &Expr) -> Option<Expr> {
    let (Expr::ScalarFunction(call), [tumble, hop]) = (expr, window_functions()) else {
        return None;
    };
    let intervals = call.args.get(1..).filter(|_| *call.func == hop)?;
    let (size, step) = size_and_step(intervals.iter().map(Expr::as_literal)).ok()?;
    (size % step == 0).then(|| tumble.call(vec![call.args[0].clone(), call.args[2].clone()]))
}

/// The value as a timestamp in microseconds. An integer counts milliseconds.
pub fn time_of(expr: &Expr, input: &DFSchema) -> Result<Expr> {
    let time = match expr.get_type(input)?.is_integer() {
        true => cast(expr.clone(), MILLISECONDS),
        false => expr.clone(),
    };
    Ok(cast(time, Type::Timestamp.to_arrow()))
}

/// `None` if it has months, whose length varies.
pub fn interval_micros(interval: IntervalMonthDayNano) -> Option<i64> {
    let days = i64::from(interval.days).checked_mul(MICROS_PER_DAY)?;
    days.checked_add(interval.nanoseconds / 1000)
        .filter(|_| interval.months == 0)
}

fn size_and_step<'a>(
    intervals: impl Iterator<Item = Option<&'a ScalarValue>>,
) -> Result<(i64, i64)> {
    let micros = |value| match value {
        Some(&ScalarValue::IntervalMonthDayNano(Some(it))) => {
            interval_micros(it).filter(|it| *it > 0)
        }
        _ => None,
    };
    match intervals.map(micros).collect::<Option<Vec<_>>>().as_deref() {
        Some(&[size]) => Ok((size, size)),
        Some(&[size, step]) if (1..=OVERLAP_MAX).contains(&(size / step)) => Ok((size, step)),
        Some(_) => plan_err!(
            "hop takes the window's size and then its step, and the size must be 1 to \
             {OVERLAP_MAX} steps"
        ),
        None => plan_err!(
            "a window needs a constant, positive interval without months; for those, use \
             date_trunc"
        ),
    }
}

impl ScalarUDFImpl for Windows {
    fn name(&self) -> &str {
        if self.hops { "hop" } else { "tumble" }
    }

    /// A column's heading, with readable intervals.
    fn schema_name(&self, arguments: &[Expr]) -> Result<String> {
        let names = arguments
            .iter()
            .map(|it| match size_and_step([it.as_literal()].into_iter()) {
                Ok((micros, _)) => format!("{:?}", Duration::from_micros(micros as u64)),
                Err(_) => it.schema_name().to_string(),
            });
        Ok(format!(
            "{}({})",
            self.name(),
            Vec::from_iter(names).join(",")
        ))
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, kinds: &[DataType]) -> Result<Vec<DataType>> {
        let interval = DataType::Interval(IntervalUnit::MonthDayNano);
        let time = |kind: &DataType| match kind {
            _ if kind.is_integer() => Ok(MILLISECONDS),
            _ if kind.is_numeric() => plan_err!(
                "a time in milliseconds must be an integer; for seconds, use to_timestamp"
            ),
            _ => Ok(Type::Timestamp.to_arrow()),
        };
        match (self.hops, kinds) {
            (false, [kind, _]) => Ok(vec![time(kind)?, interval]),
            (true, [kind, _, _]) => Ok(vec![time(kind)?, interval.clone(), interval]),
            _ => plan_err!("write tumble(time, size) or hop(time, size, step)"),
        }
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        let start = Type::Timestamp;
        Ok(if self.hops {
            Type::List(start.into())
        } else {
            start
        }
        .to_arrow())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (size, step) = size_and_step(call.args[1..].iter().map(|it| match it {
            ColumnarValue::Scalar(value) => Some(value),
            ColumnarValue::Array(_) => None,
        }))?;
        let times = call.args[0]
            .cast_to(&Type::Timestamp.to_arrow(), None)?
            .into_array(call.number_rows)?;
        let times = times.as_primitive::<TimestampMicrosecondType>();
        let is_number = call.args[0].data_type() == MILLISECONDS;
        let last_starts: TimestampMicrosecondArray =
            times.try_unary(|time| match time.checked_sub(size) {
                _ if is_number && time >= MICROS_MAX => plan_err!(
                    "as milliseconds, a window's time is after the year 9999; for microseconds, \
                     use to_timestamp_micros"
                ),
                Some(_) => Ok(time - time.rem_euclid(step)),
                None => Err(plan_datafusion_err!("a window's time is out of range")),
            })?;
        let starts: ArrayRef = match self.hops {
            false => Arc::new(last_starts),
            true => {
                let of_row = |(time, last): (Option<i64>, Option<i64>)| match time.zip(last) {
                    Some((time, last)) => Some(
                        (time - size + 1..=last)
                            .rev()
                            .step_by(step as usize)
                            .map(Some)
                            .collect(),
                    ),
                    None => Some(vec![None]),
                };
                Arc::new(ListArray::from_iter_primitive::<
                    TimestampMicrosecondType,
                    Vec<_>,
                    _,
                >(times.iter().zip(&last_starts).map(of_row)))
            }
        };
        Ok(starts.into())
    }
}
