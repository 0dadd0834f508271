//! The functions into which casts and `AT TIME ZONE` are rewritten.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, TimestampMicrosecondArray};
use datafusion::arrow::datatypes::{DataType, TimestampMicrosecondType};
use datafusion::common::{Result, exec_datafusion_err, exec_err};
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
    create_udf,
};
use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use klamm_sql_data::Type;

const MICROS_PER_SECOND: i64 = 1_000_000;

/// The functions that convert between instants and local times, and the checks of each [`Target`].
pub fn time_functions() -> Vec<ScalarUDF> {
    let checks = [
        Target::Instant,
        Target::Local,
        Target::Time,
        Target::Interval,
    ];
    let checks = checks.map(|it| Check(it, Signature::any(1, Volatility::Immutable)).into());
    [utc_to_local(), local_to_utc()]
        .into_iter()
        .chain(checks)
        .collect()
}

/// Takes an instant and a zone's name.
pub fn utc_to_local() -> ScalarUDF {
    shift("utc_to_local", TimeZone::to_offset)
}

/// Takes a local time and a zone's name.
pub fn local_to_utc() -> ScalarUDF {
    shift("local_to_utc", |zone, time| -offset_of_local(zone, time))
}

fn shift(name: &str, by: fn(&TimeZone, Timestamp) -> Offset) -> ScalarUDF {
    let time = Type::Timestamp.to_arrow();
    let function = Arc::new(move |arguments: &[ColumnarValue]| shifted(arguments, by));
    create_udf(
        name,
        vec![time.clone(), DataType::Utf8],
        time,
        Volatility::Immutable,
        function,
    )
}

fn shifted(
    arguments: &[ColumnarValue],
    by: fn(&TimeZone, Timestamp) -> Offset,
) -> Result<ColumnarValue> {
    let arguments = ColumnarValue::values_to_arrays(arguments)?;
    let (times, names) = (
        arguments[0].as_primitive::<TimestampMicrosecondType>(),
        arguments[1].as_string::<i32>(),
    );
    let mut zone = ("UTC", TimeZone::UTC);
    let mut shift = |(micros, name): (i64, _)| {
        if zone.0 != name {
            zone = (name, zone_named(name)?);
        }
        // The library's range ends a day before 9999-12-31, which databases use for "never".
        let seconds = micros.div_euclid(MICROS_PER_SECOND);
        let time = Timestamp::from_second(seconds).unwrap_or(if seconds < 0 {
            Timestamp::MIN
        } else {
            Timestamp::MAX
        });
        Ok(micros.saturating_add(i64::from(by(&zone.1, time).seconds()) * MICROS_PER_SECOND))
    };
    let rows = times
        .iter()
        .zip(names)
        .map(|(time, name)| time.zip(name).map(&mut shift).transpose());
    Ok(ColumnarValue::Array(Arc::new(
        rows.collect::<Result<TimestampMicrosecondArray>>()?,
    )))
}

/// A time that the clocks skip or repeat is the later of its two instants.
fn offset_of_local(zone: &TimeZone, local: Timestamp) -> Offset {
    match zone
        .to_ambiguous_timestamp(Offset::UTC.to_datetime(local))
        .offset()
    {
        AmbiguousOffset::Unambiguous { offset }
        | AmbiguousOffset::Gap { before: offset, .. }
        | AmbiguousOffset::Fold { after: offset, .. } => offset,
    }
}

/// If it converts an instant to the local time of a constant zone, those two.
pub fn instant_and_zone(expr: &Expr) -> Option<(&Expr, TimeZone)> {
    match expr {
        Expr::ScalarFunction(call) if call.name() == "utc_to_local" => Some((
            &call.args[0],
            zone_named(call.args[1].as_literal()?.try_as_str()??).ok()?,
        )),
        Expr::Cast(cast) if *cast.field.data_type() == Type::Timestamp.to_arrow() => {
            instant_and_zone(&cast.expr)
        }
        _ => None,
    }
}

/// The last instant at which a zone's clocks show this time. Both are in microseconds.
pub fn last_instant_of(local: i64, zone: &TimeZone) -> i64 {
    let offset =
        Timestamp::from_microsecond(local).map_or(0, |it| offset_of_local(zone, it).seconds());
    local - i64::from(offset) * MICROS_PER_SECOND
}

/// Whether a zone's name or offset means UTC.
pub fn is_utc(zone: &str) -> bool {
    [
        "UTC", "GMT", "Z", "Etc/UTC", "+00", "+0000", "+00:00", "-00:00",
    ]
    .iter()
    .any(|it| it.eq_ignore_ascii_case(zone))
}

/// Refuses offsets and abbreviations. In PostgreSQL `+02:00` is west of Greenwich, and `CET` has no summer time. Elsewhere it is the opposite.
pub fn zone_named(name: &str) -> Result<TimeZone> {
    match name {
        _ if is_utc(name) => Ok(TimeZone::UTC),
        _ if name.contains('/') => TimeZone::get(name).map_err(|it| exec_datafusion_err!("{it}")),
        _ => exec_err!(
            "offsets and abbreviations such as '{name}' are ambiguous: name the zone, as in 'Europe/Berlin'"
        ),
    }
}

/// What a text is cast to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Target {
    /// `TIMESTAMPTZ`.
    Instant,
    /// A timestamp without a zone, or a date.
    Local,
    /// A time of day.
    Time,
    /// `INTERVAL`.
    Interval,
}

impl Target {
    /// The name of the function that checks a text for this cast.
    pub fn function(self) -> &'static str {
        match self {
            Target::Instant => "check_timestamptz",
            Target::Local => "check_timestamp",
            Target::Time => "check_time",
            Target::Interval => "check_interval",
        }
    }

    fn check(self, text: &str) -> Result<()> {
        let is_clock = |it: char| it.is_ascii_digit() || [':', '.', ' '].contains(&it);
        let zone = text
            .get("2026-01-31T".len()..)
            .unwrap_or_default()
            .trim_start_matches(is_clock);
        let is_number = text.parse::<f64>().is_ok();
        match self {
            Target::Time if is_number => exec_err!("a time needs a colon, as in '14:30'"),
            Target::Interval if is_number => {
                exec_err!("an interval needs a unit, as in '5 seconds'")
            }
            _ if zone.is_empty() || is_utc(zone) => Ok(()),
            Target::Local => {
                exec_err!("'{text}' has a zone, which this type lacks: cast it to TIMESTAMPTZ")
            }
            Target::Instant if !zone.starts_with(['+', '-']) => zone_named(zone).map(drop),
            _ => Ok(()),
        }
    }
}

/// Returns its argument, but refuses text that Arrow would read differently than PostgreSQL.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Check(Target, Signature);

impl ScalarUDFImpl for Check {
    fn name(&self) -> &str {
        self.0.function()
    }

    fn schema_name(&self, arguments: &[Expr]) -> Result<String> {
        Ok(arguments
            .iter()
            .map(|it| it.schema_name().to_string())
            .collect())
    }

    fn signature(&self) -> &Signature {
        &self.1
    }

    fn return_type(&self, kinds: &[DataType]) -> Result<DataType> {
        Ok(kinds[0].clone())
    }

    /// Without the call, a condition on `_timestamp` can still limit what is read.
    fn simplify(
        &self,
        mut arguments: Vec<Expr>,
        context: &SimplifyContext,
    ) -> Result<ExprSimplifyResult> {
        Ok(match context.get_data_type(&arguments[0])?.is_string() {
            true => ExprSimplifyResult::Original(arguments),
            false => ExprSimplifyResult::Simplified(arguments.remove(0)),
        })
    }

    fn invoke_with_args(&self, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let argument = call.args.remove(0);
        if argument.data_type().is_string() {
            let texts = argument.cast_to(&DataType::Utf8, None)?.into_array(1)?;
            texts
                .as_string::<i32>()
                .iter()
                .flatten()
                .try_for_each(|it| self.0.check(it.trim()))?;
        }
        Ok(argument)
    }
}
