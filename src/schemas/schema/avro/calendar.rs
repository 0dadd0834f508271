//! Dates, times and durations between ISO 8601 and the numbers that Avro stores.
//!
//! Instants are computed as dates and times in UTC, because jiff's `Timestamp` ends before 9999-12-31, which many
//! databases use for "never".

use jiff::civil::{DateTime, date};
use jiff::fmt::temporal::Pieces;
use jiff::{SignedDuration, Span};
use klamm_value::Unit;

use super::readable::Misfit;

const EPOCH: DateTime = date(1970, 1, 1).at(0, 0, 0, 0);
const SECONDS_PER_DAY: i64 = 24 * 60 * 60;

/// Fails instead of rounding.
fn count(unit: Unit, duration: SignedDuration) -> Result<i64, Misfit> {
    match unit.count(duration) {
        Some(count) if unit.duration(count) == duration => Ok(count),
        Some(_) => Err(Misfit::value(format!(
            "the seconds can have at most {} digits after the point",
            unit as u32
        ))),
        None => Err(Misfit::value(
            "a timestamp in nanoseconds must be between the years 1677 and 2262",
        )),
    }
}

/// The bytes are months, days and milliseconds, each in four bytes, little-endian.
pub fn print_duration(bytes: &[u8]) -> Option<String> {
    let (&[months, days, millis], []) = bytes.as_chunks() else {
        return None;
    };
    let [months, days, millis] = [months, days, millis].map(u32::from_le_bytes);
    Some(format!(
        "P{months}M{days}DT{}.{:03}S",
        millis / 1000,
        millis % 1000
    ))
}

pub fn parse_date(text: &str) -> Result<i64, Misfit> {
    let pieces = without_offset(text)?;
    if pieces.time().is_some() {
        return Err(Misfit::Form);
    }
    Ok(since_epoch(&pieces).as_secs() / SECONDS_PER_DAY)
}

pub fn parse_time(text: &str, unit: Unit) -> Result<i64, Misfit> {
    // ISO 8601 also has "1430", but such digits are more likely the stored number.
    if !text.contains(':') {
        return Err(Misfit::Form);
    }
    parse_local(&format!("{}T{text}", EPOCH.date()), unit)
}

pub fn parse_local(text: &str, unit: Unit) -> Result<i64, Misfit> {
    count(unit, since_epoch(&without_offset(text)?))
}

pub fn parse_timestamp(text: &str, unit: Unit) -> Result<i64, Misfit> {
    let pieces = pieces(text)?;
    let offset = pieces.to_numeric_offset().ok_or(Misfit::Form)?;
    count(
        unit,
        since_epoch(&pieces) - SignedDuration::from_secs(offset.seconds().into()),
    )
}

pub fn parse_duration(text: &str) -> Result<Vec<u8>, Misfit> {
    let span: Span = text.parse().map_err(|_| Misfit::Form)?;
    let months = 12 * i64::from(span.get_years()) + i64::from(span.get_months());
    let days = 7 * i64::from(span.get_weeks()) + i64::from(span.get_days());
    let time = SignedDuration::try_from(span.years(0).months(0).weeks(0).days(0));
    let millis = count(Unit::Millis, time.map_err(|_| Misfit::Form)?)?;
    let beyond = |_| {
        Misfit::value(
            "a duration can't be negative, and its hours, minutes and seconds must add up to less than 2^32 ms",
        )
    };
    let mut bytes = Vec::new();
    for part in [months, days, millis] {
        bytes.extend(u32::try_from(part).map_err(beyond)?.to_le_bytes());
    }
    Ok(bytes)
}

fn pieces(text: &str) -> Result<Pieces<'_>, Misfit> {
    Pieces::parse(text).map_err(|_| Misfit::Form)
}

/// An offset or a time zone would be lost.
fn without_offset(text: &str) -> Result<Pieces<'_>, Misfit> {
    let pieces = pieces(text)?;
    let is_local = pieces.offset().is_none() && pieces.time_zone_annotation().is_none();
    is_local.then_some(pieces).ok_or(Misfit::Form)
}

/// As if the date and the time were in UTC.
fn since_epoch(pieces: &Pieces<'_>) -> SignedDuration {
    let time = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    time.duration_since(EPOCH)
}
