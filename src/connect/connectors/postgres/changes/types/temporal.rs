//! Dates, times and intervals. PostgreSQL's years reach far beyond those of calendar libraries.

use klamm_connect::{Schema, Type, Value};

use super::{Codec, semantic};
use crate::postgres::markers::{INFINITE_DAYS, INFINITE_MILLIS};

const MICROS_PER_SECOND: i64 = 1_000_000;
const MICROS_PER_MINUTE: i64 = 60 * MICROS_PER_SECOND;
const MICROS_PER_DAY: i64 = 86_400 * MICROS_PER_SECOND;
const DIGITS_MAX: usize = 6;
/// The Gregorian calendar repeats after 400 years. Its cycles begin on 1 March of year 0, this many days before 1970.
const DAYS_PER_CYCLE: i64 = 146_097;
const DAYS_BEFORE_1970: i64 = 719_468;
const DAYS_PER_MONTH: f64 = 365.25 / 12.0;

#[derive(Clone, Copy)]
pub enum TimeMode {
    Adaptive,
    AdaptiveTimeMicroseconds,
    Connect,
    IsoString,
    Microseconds,
    Nanoseconds,
}

impl TimeMode {
    pub fn named(name: &str) -> TimeMode {
        match name {
            "adaptive_time_microseconds" => TimeMode::AdaptiveTimeMicroseconds,
            "connect" => TimeMode::Connect,
            "isostring" => TimeMode::IsoString,
            "microseconds" => TimeMode::Microseconds,
            "nanoseconds" => TimeMode::Nanoseconds,
            _ => TimeMode::Adaptive,
        }
    }
}

pub fn date(mode: TimeMode) -> Codec {
    let (schema, convert): (_, fn(i32) -> Value) = match mode {
        TimeMode::Connect => (Schema::date(), Value::Date),
        TimeMode::IsoString => (semantic(Type::String, "time.IsoDate"), |days| {
            in_utc(|text| write_date(text, days.into()))
        }),
        _ => (semantic(Type::Int32, "time.Date"), Value::Int32),
    };
    Codec::new(schema, "1970-01-01", move |text| {
        let days = infinite(text, INFINITE_DAYS).or_else(|| Some(parse_timestamp(text)?.0))?;
        Some(convert(days.try_into().ok()?))
    })
}

pub fn time(precision: i32, mode: TimeMode) -> Codec {
    let (schema, convert): (_, fn(i64) -> Value) = match (mode, precision) {
        (TimeMode::Connect, _) => (Schema::time(), |micros| Value::Time((micros / 1000) as i32)),
        (TimeMode::IsoString, _) => (semantic(Type::String, "time.IsoTime"), |micros| {
            in_utc(|text| write_time(text, micros % MICROS_PER_DAY, 0))
        }),
        (TimeMode::Nanoseconds, _) => (semantic(Type::Int64, "time.NanoTime"), |micros| {
            (micros * 1000).into()
        }),
        (TimeMode::Adaptive, 0..=3) => (semantic(Type::Int32, "time.Time"), |micros| {
            ((micros / 1000) as i32).into()
        }),
        _ => (semantic(Type::Int64, "time.MicroTime"), Value::Int64),
    };
    Codec::new(schema, "00:00:00", move |text| {
        parse_time(text)
            .filter(|it| *it <= MICROS_PER_DAY)
            .map(convert)
    })
}

/// In UTC.
pub fn zoned_time() -> Codec {
    let schema = semantic(Type::String, "time.ZonedTime");
    Codec::new(schema, "00:00:00+00", |text| {
        let (time, zone) = str::split_at(text, text.find(['+', '-'])?);
        let utc = match (parse_time(time)?, parse_signed_time(zone)?) {
            (time, 0) => time,
            (time, ahead) => (time - ahead).rem_euclid(MICROS_PER_DAY),
        };
        Some(in_utc(|text| write_time(text, utc, 0)))
    })
}

/// Such as `12:00:00+02:00`. PostgreSQL takes the same moment in another zone for another value.
pub fn time_in_own_zone() -> Codec {
    Codec::new(zoned_time().schema, "00:00:00+00", |text| {
        let (time, zone) = str::split_at(text, text.find(['+', '-'])?);
        Some(match zone {
            "+00" => format!("{time}Z").into(),
            _ if zone.contains(':') => text.clone().into(),
            _ => format!("{text}:00").into(),
        })
    })
}

pub fn timestamp(precision: i32, mode: TimeMode) -> Codec {
    let is_adaptive = matches!(
        mode,
        TimeMode::Adaptive | TimeMode::AdaptiveTimeMicroseconds
    );
    let (schema, nanos_per_unit, wrap): (_, i128, fn(i64) -> Value) = match mode {
        TimeMode::IsoString => return iso_timestamp(),
        TimeMode::Connect => (Schema::timestamp(), 1_000_000, Value::Timestamp),
        TimeMode::Nanoseconds => (semantic(Type::Int64, "time.NanoTimestamp"), 1, Value::Int64),
        _ if is_adaptive && (0..=3).contains(&precision) => (
            semantic(Type::Int64, "time.Timestamp"),
            1_000_000,
            Value::Int64,
        ),
        _ => (
            semantic(Type::Int64, "time.MicroTimestamp"),
            1000,
            Value::Int64,
        ),
    };
    Codec::new(schema, "1970-01-01", move |text| {
        let finite = || {
            let (days, micros) = parse_timestamp(text)?;
            let nanos = (i128::from(days) * i128::from(MICROS_PER_DAY) + i128::from(micros)) * 1000;
            nanos.div_euclid(nanos_per_unit).try_into().ok()
        };
        let infinite = infinite(text, INFINITE_MILLIS)
            .map(|millis| millis.saturating_mul(1_000_000 / nanos_per_unit as i64));
        infinite.or_else(finite).map(wrap)
    })
}

fn iso_timestamp() -> Codec {
    const MILLIS_PER_DAY: i64 = MICROS_PER_DAY / 1000;
    let split = |ms: i64| {
        (
            ms.div_euclid(MILLIS_PER_DAY),
            ms.rem_euclid(MILLIS_PER_DAY) * 1000,
        )
    };
    let schema = semantic(Type::String, "time.IsoTimestamp");
    Codec::new(schema, "1970-01-01", move |text| {
        let infinite = infinite(text, INFINITE_MILLIS).map(split);
        let timestamp = infinite.or_else(|| parse_timestamp(text))?;
        Some(timestamp_text(timestamp, 0))
    })
}

/// In UTC, with as many digits after the point as the column has.
pub fn zoned_timestamp(precision: i32) -> Codec {
    let digits = usize::try_from(precision).map_or(DIGITS_MAX, |it| it.min(DIGITS_MAX));
    let schema = semantic(Type::String, "time.ZonedTimestamp");
    let codec = Codec::new(schema, "", move |text| match text.ends_with("infinity") {
        true => Some(text.clone().into()),
        false => Some(timestamp_text(parse_timestamp(text)?, digits)),
    });
    let zero = timestamp_text((0, 0), 0);
    Codec { zero, ..codec }
}

/// A month counts as a twelfth of 365¼ days. The arithmetic is Debezium's, so that it rounds alike.
pub fn interval_micros() -> Codec {
    let schema = semantic(Type::Int64, "time.MicroDuration");
    Codec::new(schema, "00:00:00", |text| {
        let [years, months, days, hours, minutes, micros] = parse_interval(text)?;
        let days = (years * 12 + months) as f64 * DAYS_PER_MONTH + days as f64;
        let seconds =
            (micros / MICROS_PER_SECOND) as f64 + (micros % MICROS_PER_SECOND) as f64 / 1e6;
        let total = (((days * 24.0 + hours as f64) * 60.0 + minutes as f64) * 60.0 + seconds) * 1e6;
        (total.abs() < i64::MAX as f64).then(|| (total as i64).into())
    })
}

pub fn interval_string() -> Codec {
    let schema = semantic(Type::String, "time.Interval");
    Codec::new(schema, "00:00:00", |text| {
        let [years, months, days, hours, minutes, micros] = parse_interval(text)?;
        let sign = if micros < 0 { "-" } else { "" };
        let seconds = micros.abs() / MICROS_PER_SECOND;
        let mut text = format!("P{years}Y{months}M{days}DT{hours}H{minutes}M{sign}{seconds}");
        write_fraction(&mut text, micros.abs(), 0);
        Some((text + "S").into())
    })
}

fn infinite(text: &str, [positive, negative]: [i64; 2]) -> Option<i64> {
    match text {
        "infinity" => Some(positive),
        "-infinity" => Some(negative),
        _ => None,
    }
}

/// Days since 1970 and microseconds since midnight, from `2024-02-29`, optionally followed by a time, `+00` and `BC`.
fn parse_timestamp(text: &str) -> Option<(i64, i64)> {
    let before_christ = text.strip_suffix(" BC");
    let text = before_christ.unwrap_or(text);
    let (date, time) = text.split_once(' ').unwrap_or((text, "0"));
    let mut parts = date
        .splitn(3, '-')
        .map(|part| part.parse::<i32>().ok().map(i64::from));
    let (year, month, day) = (parts.next()??, parts.next()??, parts.next()??);
    let year = if before_christ.is_some() {
        1 - year
    } else {
        year
    };
    // In a year that begins with March, the leap day is the last.
    let (year, month) = if month > 2 {
        (year, month - 3)
    } else {
        (year - 1, month + 9)
    };
    let days = days_before(year) + (153 * month + 2) / 5 + day - 1 - DAYS_BEFORE_1970;
    Some((days, parse_time(time.strip_suffix("+00").unwrap_or(time))?))
}

/// From 1 March of year 0 to 1 March of this year.
fn days_before(year: i64) -> i64 {
    year * 365 + year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400)
}

/// Microseconds from hours, optionally followed by minutes, seconds and a fraction.
fn parse_time(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let mut micros = i64::from(fraction.parse::<u32>().ok()?)
        * 10i64.pow(DIGITS_MAX.checked_sub(fraction.len())? as u32);
    for (part, seconds) in whole.split(':').zip([3600, 60, 1]) {
        micros = micros.checked_add(
            i64::from(part.parse::<u32>().ok()?).checked_mul(seconds * MICROS_PER_SECOND)?,
        )?;
    }
    Some(micros)
}

fn parse_signed_time(text: &str) -> Option<i64> {
    let micros = parse_time(text.trim_start_matches(['+', '-']))?;
    Some(micros * if text.starts_with('-') { -1 } else { 1 })
}

/// Years, months, days, hours, minutes and microseconds, from `1 year -2 mons +3 days -04:05:06.7`.
fn parse_interval(text: &str) -> Option<[i64; 6]> {
    let (mut parts, mut words) = ([0; 6], text.split(' '));
    while let Some(number) = words.next() {
        let index = match words.next().map(|unit| unit.trim_end_matches('s')) {
            Some(unit) => ["year", "mon", "day"].iter().position(|it| *it == unit)?,
            None => {
                let micros = parse_signed_time(number)?;
                let (minutes, micros) = (micros / MICROS_PER_MINUTE, micros % MICROS_PER_MINUTE);
                parts[3..].copy_from_slice(&[minutes / 60, minutes % 60, micros]);
                break;
            }
        };
        parts[index] = number.parse::<i32>().ok()?.into();
    }
    Some(parts)
}

fn timestamp_text((days, micros): (i64, i64), digits_min: usize) -> Value {
    in_utc(|text| {
        write_date(text, days);
        text.push('T');
        write_time(text, micros, digits_min);
    })
}

/// What `write` writes, followed by the letter for UTC.
fn in_utc(write: impl FnOnce(&mut String)) -> Value {
    let mut text = String::with_capacity("2024-02-29T12:00:00.000000Z".len());
    write(&mut text);
    (text + "Z").into()
}

/// As ISO 8601 has it: 1 BC is year 0, and a year of more than four digits has a sign.
fn write_date(text: &mut String, days: i64) {
    let days = days + DAYS_BEFORE_1970;
    let estimate = (days * 400).div_euclid(DAYS_PER_CYCLE) + 1;
    let year = (estimate - 2..=estimate)
        .rfind(|&year| days_before(year) <= days)
        .expect("the estimate is off by at most 2");
    let day_of_year = days - days_before(year);
    let month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month + 2) / 5 + 1;
    let (year, month) = if month < 10 {
        (year, month + 3)
    } else {
        (year + 1, month - 9)
    };
    let sign = match year {
        ..0 => "-",
        0..10_000 => "",
        _ => "+",
    };
    write_padded(text, sign, year.abs(), 4);
    write_padded(text, "-", month, 2);
    write_padded(text, "-", day, 2);
}

fn write_time(text: &mut String, micros: i64, digits_min: usize) {
    let seconds = micros / MICROS_PER_SECOND;
    write_padded(text, "", seconds / 3600, 2);
    write_padded(text, ":", seconds / 60 % 60, 2);
    write_padded(text, ":", seconds % 60, 2);
    write_fraction(text, micros, digits_min);
}

/// The point and the digits after it, if there are any.
fn write_fraction(text: &mut String, micros: i64, digits_min: usize) {
    let (mut fraction, mut digits) = (micros % MICROS_PER_SECOND, DIGITS_MAX);
    while digits > digits_min && fraction % 10 == 0 {
        (fraction, digits) = (fraction / 10, digits - 1);
    }
    if digits > 0 {
        write_padded(text, ".", fraction, digits);
    }
}

/// Like `{prefix}{number:0width$}`, which takes several times as long.
fn write_padded(text: &mut String, prefix: &str, number: i64, width: usize) {
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(number);
    text.push_str(prefix);
    for _ in digits.len()..width {
        text.push('0');
    }
    text.push_str(digits);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_agree_with_a_calendar_for_two_cycles() {
        let first = jiff::civil::date(1600, 1, 1);
        for (date, days) in first
            .series(jiff::Span::new().days(1))
            .zip(-135_140..157_100)
        {
            assert_eq!(parse_timestamp(&date.to_string()), Some((days, 0)));
            let mut text = String::new();
            write_date(&mut text, days);
            assert_eq!(text, date.to_string());
        }
    }
}
