//! Dates and times as PostgreSQL reads them, over its whole range: from 4713 BC to beyond the year 9999, and infinity.

use jiff::civil::date;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};

use super::types::Unit;
use crate::postgres::markers::{INFINITE_DAYS, INFINITE_MILLIS};

const SECOND_NS: i128 = 1_000_000_000;
const DAY_NS: i128 = 86_400 * SECOND_NS;
/// The calendar repeats after 400 years, which have this many days.
const CYCLE_DAYS: i64 = 146_097;

/// PostgreSQL's last year. Debezium has infinity as a date far beyond it.
const YEAR_MAX: i64 = 5_874_897;
/// Debezium sometimes has this for the date `infinity`, after an overflow.
const OVERFLOWED_INFINITE_DAYS: i64 = -2_147_472_692;

fn nanoseconds(number: i64, unit: Unit) -> i128 {
    unit.duration(number).as_nanos()
}

pub fn day(days: i64) -> String {
    match days {
        _ if days == INFINITE_DAYS[0] || days == OVERFLOWED_INFINITE_DAYS => "infinity".into(),
        _ if days == INFINITE_DAYS[1] => "-infinity".into(),
        _ => dated(days, ""),
    }
}

/// A time of day or a duration. The hours may exceed 24.
pub fn clock(number: i64, unit: Unit) -> String {
    clock_of(nanoseconds(number, unit))
}

/// The local time in a zone, with its offset. A column without a time zone ignores the offset.
pub fn timestamp(number: i64, unit: Unit, zone: &TimeZone) -> String {
    let ns = nanoseconds(number, unit);
    // Debezium has these numbers in any unit, or converts them as if they were microseconds.
    let [latest, earliest] = INFINITE_MILLIS;
    if number >= latest || ns >= nanoseconds(latest, Unit::Micros) {
        return "infinity".into();
    }
    if number <= earliest || ns <= nanoseconds(earliest, Unit::Micros) {
        return "-infinity".into();
    }
    let offset = Timestamp::from_nanosecond(ns).map_or(0, |it| zone.to_offset(it).seconds());
    let offset_ns = i128::from(offset) * SECOND_NS;
    let local_ns = ns + offset_ns;
    let plus = if offset < 0 { "" } else { "+" };
    let time = clock_of(local_ns.rem_euclid(DAY_NS));
    let rest = format!(" {time}{plus}{}", clock_of(offset_ns));
    dated(local_ns.div_euclid(DAY_NS) as i64, &rest)
}

/// ISO 8601 has a year 0 and signed years, where PostgreSQL has BC.
pub fn from_iso(text: &str) -> Option<String> {
    if !text.starts_with(['+', '-']) && !text.starts_with("0000-") {
        return None;
    }
    let (year, rest) = text.split_at(1 + text[1..].find('-')?);
    Some(match i64::from(year.parse::<i32>().ok()?) {
        year if year > YEAR_MAX => "infinity".into(),
        year if year < -YEAR_MAX => "-infinity".into(),
        year => with_era(year, rest),
    })
}

fn clock_of(ns: i128) -> String {
    let sign = if ns < 0 { "-" } else { "" };
    let (seconds, fraction) = (ns.abs() / SECOND_NS, ns.abs() % SECOND_NS);
    let (hours, minutes, seconds) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    let whole = format!("{sign}{hours:02}:{minutes:02}:{seconds:02}");
    match fraction {
        0 => whole,
        _ => (format!("{whole}.{fraction:09}").trim_end_matches('0')).to_owned(),
    }
}

fn dated(days: i64, time: &str) -> String {
    let day = date(1970, 1, 1) + Span::new().days(days.rem_euclid(CYCLE_DAYS));
    let year = i64::from(day.year()) + days.div_euclid(CYCLE_DAYS) * 400;
    with_era(year, &format!("-{:02}-{:02}{time}", day.month(), day.day()))
}

fn with_era(year: i64, rest: &str) -> String {
    match year {
        1.. => format!("{year:04}{rest}"),
        _ => format!("{:04}{rest} BC", 1 - year),
    }
}
