//! Arithmetic on intervals and timestamps.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::AsArray;
use datafusion::arrow::datatypes::DataType::{self, Duration, Float64, Int64, Utf8};
use datafusion::arrow::datatypes::{
    DurationMicrosecondType, Float64Type, Int64Type, IntervalMonthDayNano,
    IntervalMonthDayNanoType, IntervalUnit, TimeUnit, TimestampMicrosecondType,
};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{Result, ScalarValue, exec_datafusion_err};
use datafusion::logical_expr::{Operator, ScalarUDF};
use jiff::civil::{DateTime, date};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Span, Timestamp};
use klamm_sql_data::{MICROS_PER_DAY, Type};
use regex::{Captures, Regex};

use super::kernel::{by_column, by_row};
use crate::zone_named;

/// The type of `INTERVAL`. A difference of timestamps has another type, a duration.
pub const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);
const SECONDS_PER_DAY: f64 = 86_400.0;
/// PostgreSQL counts from 2000, and rounds away from then.
const EPOCH_MICROS: i64 = 10_957 * MICROS_PER_DAY;

/// A duration as whole days and a remainder.
pub fn as_interval() -> ScalarUDF {
    by_row(
        "as_interval",
        &[Duration(TimeUnit::Microsecond)],
        INTERVAL,
        |row| {
            let micros = row.get::<DurationMicrosecondType>(0);
            interval(0, micros / MICROS_PER_DAY, micros % MICROS_PER_DAY)
        },
    )
}

/// Prepares the text of an interval for Arrow, which reads only numbers with units.
pub fn interval_in_units() -> ScalarUDF {
    by_row("interval_in_units", &[Utf8], Utf8, |row| {
        Ok(spell_out_clock(row.text(0)).into_owned())
    })
}

/// Turns `1 day 2:30:00` into `1 day 2 hours 30 minutes 00 seconds`. With a fraction, two parts are minutes and seconds.
pub fn spell_out_clock(interval: &str) -> Cow<'_, str> {
    static CLOCK: LazyLock<Regex> = LazyLock::new(|| {
        let parts = r"\d+(:[0-5]?\d){1,2}|(\d+:)?[0-5]?\d:[0-5]?\d\.\d+";
        let clock = format!(r"(?<before>^\s*|[a-zA-Z]\s+)(\+|(?<sign>-))?(?<parts>{parts})\s*$");
        Regex::new(&clock).expect("the pattern is valid")
    });
    CLOCK.replace(interval, |clock: &Captures<'_>| {
        let sign = clock.name("sign").map_or("", |sign| sign.as_str());
        let (first, rest) = clock["parts"].split_once(':').unwrap_or_default();
        let (hours, minutes, seconds) = match rest.split_once(':') {
            Some((minutes, seconds)) => (first, minutes, seconds),
            None if rest.contains('.') => ("0", first, rest),
            None => (first, rest, "0"),
        };
        let before = &clock["before"];
        format!("{before}{sign}{hours} hours {sign}{minutes} minutes {sign}{seconds} seconds")
    })
}

/// Multiplies or divides an interval by a number. A fraction of a month becomes days, and a fraction of a day a time.
pub fn scale_interval(operator: Operator) -> ScalarUDF {
    let is_division = operator == Operator::Divide;
    let name = if is_division {
        "divide_interval"
    } else {
        "multiply_interval"
    };
    by_row(name, &[INTERVAL, Float64], INTERVAL, move |row| {
        let (span, factor) = (
            row.get::<IntervalMonthDayNanoType>(0),
            row.get::<Float64Type>(1),
        );
        if is_division && factor == 0.0 {
            return Err(ArrowError::DivideByZero.into());
        }
        let scale = |count: f64| {
            if is_division {
                count / factor
            } else {
                count * factor
            }
        };
        let to_millionths = |number: f64| (number * 1e6).round_ties_even() / 1e6;
        let (months, days) = (scale(span.months.into()), scale(span.days.into()));
        let more_days = to_millionths(months.fract() * 30.0);
        let seconds = to_millionths((days.fract() + more_days.fract()) * SECONDS_PER_DAY);
        let micros = scale((span.nanoseconds / 1000) as f64) + seconds % SECONDS_PER_DAY * 1e6;
        let days = days.trunc() + more_days.trunc() + (seconds / SECONDS_PER_DAY).trunc();
        // NaN would become 0.
        let whole = |number: f64| {
            if number.is_nan() {
                i64::MAX
            } else {
                number as i64
            }
        };
        interval(whole(months), whole(days), whole(micros.round_ties_even()))
    })
}

/// The years, months, days and time from the second timestamp to the first.
pub fn age() -> ScalarUDF {
    let time = Type::Timestamp.to_arrow();
    by_row("age", &[time.clone(), time], INTERVAL, |row| {
        let [end, start] = [0, 1].map(|argument| row.get::<TimestampMicrosecondType>(argument));
        let (later, earlier) = (end.max(start), end.min(start));
        let micros = later.rem_euclid(MICROS_PER_DAY) - earlier.rem_euclid(MICROS_PER_DAY);
        let (later, earlier) = (civil(later)?, civil(earlier)?);
        let days = i64::from(later.day() - earlier.day()) - i64::from(micros < 0);
        let months = 12 * i64::from(later.year() - earlier.year())
            + i64::from(later.month() - earlier.month())
            - i64::from(days < 0);
        let days = days + i64::from(days < 0) * i64::from(earlier.days_in_month());
        let sign = if end < start { -1 } else { 1 };
        interval(
            sign * months,
            sign * days,
            sign * micros.rem_euclid(MICROS_PER_DAY),
        )
    })
}

/// For `make_date`, in which -1 is the year before 1.
pub fn astronomical_year() -> ScalarUDF {
    by_row(
        "astronomical_year",
        &[Int64],
        Int64,
        |row| match row.get::<Int64Type>(0) {
            0 => Err(exec_datafusion_err!("there is no year 0")),
            year => Ok(year + i64::from(year < 0)),
        },
    )
}

/// For a cast to `TIME`. DataFusion's has nanoseconds, and can't be compared with a topic's microseconds.
pub fn as_time() -> ScalarUDF {
    by_column(
        "as_time",
        &[Type::Time.to_arrow()],
        Type::Time.to_arrow(),
        |arguments| Ok(arguments[0].clone()),
    )
}

/// For a cast to a timestamp with this many digits after the point.
pub fn round_time() -> ScalarUDF {
    let time = Type::Timestamp.to_arrow();
    by_row("as_rounded_time", &[time.clone(), Int64], time, |row| {
        let unit = 10_i64.pow(6 - row.get::<Int64Type>(1).clamp(0, 6) as u32);
        let micros = row
            .get::<TimestampMicrosecondType>(0)
            .saturating_sub(EPOCH_MICROS);
        let rounded = micros.saturating_add(micros.signum() * (unit / 2)) / unit * unit;
        Ok(ScalarValue::TimestampMicrosecond(
            Some(rounded.saturating_add(EPOCH_MICROS)),
            None,
        ))
    })
}

/// Gives instants a zone in their type, which changes how they are printed.
pub fn with_zone(zone: &str) -> ScalarUDF {
    let labelled = DataType::Timestamp(TimeUnit::Microsecond, Some(zone.into()));
    by_column(
        "with_zone",
        &[Type::Timestamp.to_arrow()],
        labelled.clone(),
        move |arguments| {
            Ok(Arc::new(
                arguments[0]
                    .as_primitive::<TimestampMicrosecondType>()
                    .clone()
                    .with_data_type(labelled.clone()),
            ))
        },
    )
}

/// Adds an interval to an instant, or subtracts it. Months and days keep the zone's time of day.
pub fn add_in_zone(operator: Operator, zone: &str) -> ScalarUDF {
    let (name, sign) = if operator == Operator::Minus {
        ("subtract_in_zone", -1)
    } else {
        ("add_in_zone", 1)
    };
    let (time, zone) = (
        Type::Timestamp.to_arrow(),
        zone_named(zone).unwrap_or(TimeZone::UTC),
    );
    by_row(name, &[time.clone(), INTERVAL], time, move |row| {
        let (mut micros, span) = (
            row.get::<TimestampMicrosecondType>(0),
            row.get::<IntervalMonthDayNanoType>(1),
        );
        let steps = [
            Span::new().try_months(sign * i64::from(span.months)),
            Span::new().try_days(sign * i64::from(span.days)),
        ];
        for step in steps
            .into_iter()
            .filter(|step| !step.as_ref().is_ok_and(|step| step.is_zero()))
        {
            let moved = || {
                let local = zone
                    .to_datetime(Timestamp::from_microsecond(micros)?)
                    .checked_add(step?)?;
                zone.to_ambiguous_timestamp(local).later()
            };
            micros = moved()
                .map_err(|_| exec_datafusion_err!("a timestamp is out of range"))?
                .as_microsecond();
        }
        Ok(ScalarValue::TimestampMicrosecond(
            Some(micros.saturating_add(sign * (span.nanoseconds / 1000))),
            None,
        ))
    })
}

fn civil(micros: i64) -> Result<DateTime> {
    let time = date(1970, 1, 1)
        .at(0, 0, 0, 0)
        .checked_add(SignedDuration::from_micros(micros));
    time.map_err(|_| exec_datafusion_err!("age takes the years up to 9999"))
}

fn interval(months: i64, days: i64, micros: i64) -> Result<ScalarValue> {
    let fitted = || {
        Some(IntervalMonthDayNano::new(
            months.try_into().ok()?,
            days.try_into().ok()?,
            micros.checked_mul(1000)?,
        ))
    };
    let fitted = fitted().ok_or_else(|| exec_datafusion_err!("an interval is out of range"))?;
    Ok(ScalarValue::IntervalMonthDayNano(Some(fitted)))
}
