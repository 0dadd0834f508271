//! Brings intervals into a form in which Arrow compares them by their length.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::AsArray;
use datafusion::arrow::datatypes::{
    DataType, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit,
};
use datafusion::common::{Result, exec_datafusion_err};
use datafusion::logical_expr::{ColumnarValue, Expr, ScalarUDF, Volatility, cast, create_udf};

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);
const NANOS_PER_DAY: i128 = 86_400_000_000_000;

/// The same length as whole days and a remainder. A month has 30 days.
pub fn in_days(interval: Expr) -> Expr {
    static IN_DAYS: LazyLock<ScalarUDF> = LazyLock::new(|| {
        create_udf(
            "in_days",
            vec![INTERVAL],
            INTERVAL,
            Volatility::Immutable,
            Arc::new(normalize),
        )
    });
    IN_DAYS.call(vec![cast(interval, INTERVAL)])
}

fn normalize(arguments: &[ColumnarValue]) -> Result<ColumnarValue> {
    let intervals = arguments[0].to_array(1)?;
    let normalized = intervals
        .as_primitive::<IntervalMonthDayNanoType>()
        .try_unary::<_, IntervalMonthDayNanoType, _>(|it| {
        let days = 30 * i128::from(it.months) + i128::from(it.days);
        let nanos = days * NANOS_PER_DAY + i128::from(it.nanoseconds);
        let days = i32::try_from(nanos / NANOS_PER_DAY)
            .map_err(|_| exec_datafusion_err!("an interval is out of range"));
        days.map(|days| IntervalMonthDayNano::new(0, days, (nanos % NANOS_PER_DAY) as i64))
    })?;
    Ok(ColumnarValue::Array(Arc::new(normalized)))
}
