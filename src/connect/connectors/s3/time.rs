//! A record's time, the directories by time, and the schedule of rotations.

use std::fmt::Write;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};
use klamm_connect::{ConfigError, Error, Record, Result, Schema, Settings, Value};
use klamm_value::{Logical, Scalar, Unit};

use super::layout;

const DAY_MS: i64 = 86_400_000;

/// Both clocks, read at the same moment.
#[derive(Clone, Copy)]
pub struct Now {
    pub instant: Instant,
    pub wall: Timestamp,
}

impl Now {
    pub fn read() -> Now {
        Now {
            instant: Instant::now(),
            wall: Timestamp::now(),
        }
    }

    /// The next multiple of the interval after midnight. An interval of up to a day also ends at midnight.
    pub fn next_multiple(self, interval_ms: i64, zone: &TimeZone) -> Instant {
        let elapsed_ms = local_ms(self.wall, zone).rem_euclid(DAY_MS);
        let next_ms = (elapsed_ms / interval_ms + 1) * interval_ms;
        let wait_ms = next_ms.min(DAY_MS.max(interval_ms)) - elapsed_ms;
        self.instant + Duration::from_millis(wait_ms as u64)
    }
}

/// Milliseconds since the zone's clocks showed the start of 1970.
fn local_ms(time: Timestamp, zone: &TimeZone) -> i64 {
    time.as_millisecond() + i64::from(zone.to_offset(time).seconds()) * 1000
}

/// Where a record's time comes from.
pub enum Extractor {
    WallClock,
    Record,
    Field(String),
}

impl Extractor {
    pub fn new(settings: &Settings) -> Extractor {
        match settings.text("timestamp.extractor") {
            name if name.contains("Wallclock") => Extractor::WallClock,
            name if name.contains("Field") => {
                Extractor::Field(settings.text("timestamp.field").to_owned())
            }
            _ => Extractor::Record,
        }
    }

    /// Milliseconds since 1970.
    pub fn time_of(&self, record: &Record, now: Now) -> Result<i64> {
        match self {
            Extractor::WallClock => Ok(now.wall.as_millisecond()),
            Extractor::Record => {
                (record.timestamp).ok_or_else(|| Error::data("the record has no timestamp"))
            }
            Extractor::Field(name) => {
                let value = layout::field(&record.value.value, name)?;
                let time = match (logical_type(record, name), value.as_i64(), value.as_str()) {
                    (Some(logical), Some(number), _) => millis(logical, Scalar::Integer(number)),
                    (Some(logical), _, Some(text)) => millis(logical, Scalar::String(text)),
                    _ => time_in(value)
                        .map(|ms| plausible(name, value, ms))
                        .transpose()?,
                };
                time.ok_or_else(|| {
                    Error::data(format!(
                        "the field {name:?} is {}, and neither milliseconds nor a time in ISO 8601",
                        value.description()
                    ))
                })
            }
        }
    }
}

/// A plain number has no unit. As milliseconds, today's seconds would be in January 1970, and its microseconds after the year 50,000.
fn plausible(field: &str, value: &Value, ms: i64) -> Result<i64> {
    let is_plain = match value {
        Value::String(text) => text.parse::<i64>().is_ok(),
        value => !matches!(value, Value::Timestamp(_) | Value::Date(_)),
    };
    let unit = match ms {
        100_000_000..10_000_000_000 if is_plain => "seconds",
        100_000_000_000_000..100_000_000_000_000_000 if is_plain => "microseconds",
        100_000_000_000_000_000.. if is_plain => "nanoseconds",
        _ => return Ok(ms),
    };
    Err(Error::data(format!(
        "the field {field:?} is {ms}, which looks like {unit} instead of milliseconds; make it a time with the transform \
         TimestampConverter, with target.type=Timestamp and unix.precision={unit}"
    )))
}

fn logical_type(record: &Record, name: &str) -> Option<Logical> {
    fn step<'a>(outer: &'a Schema, name: &str) -> Option<&'a Schema> {
        Some(&outer.fields()[outer.field_index(name)?].schema)
    }
    let schema = record.value.schema.as_ref()?;
    step(schema, name)
        .or_else(|| name.split('.').try_fold(schema, step))?
        .meaning()
}

fn millis(logical: Logical, stored: Scalar<'_>) -> Option<i64> {
    logical.read(stored)?.since_epoch(Unit::Millis)
}

/// A time without an offset is in UTC.
fn time_in(value: &Value) -> Option<i64> {
    match &*value.rounded() {
        Value::Timestamp(ms) => Some(*ms),
        Value::Date(days) => Some(i64::from(*days) * DAY_MS),
        Value::Float64(ms) => ms.is_finite().then_some(*ms as i64),
        Value::String(text) => text.parse().ok().or_else(|| {
            let in_utc = || Offset::UTC.to_timestamp(text.parse::<DateTime>()?);
            let time = text.parse::<Timestamp>().or_else(|_| in_utc());
            time.ok().map(Timestamp::as_millisecond)
        }),
        other => other.as_i64(),
    }
}

/// Divides time into periods, and names each after its start.
pub struct Periods {
    duration_ms: i64,
    zone: TimeZone,
    /// For `strftime`.
    format: String,
}

impl Periods {
    /// The pattern has the letters of Joda-Time.
    pub fn new(settings: &Settings, pattern: &str, duration_ms: i64) -> Result<Self, ConfigError> {
        let wrong = |message| ConfigError::new("path.format", message);
        if duration_ms <= 0 {
            let message = "TimeBasedPartitioner requires a positive number";
            return Err(ConfigError::new("partition.duration.ms", message));
        }
        if pattern.is_empty() {
            return Err(wrong("TimeBasedPartitioner requires this key".to_owned()));
        }
        let language = settings.text("locale").split(['-', '_']).next();
        let is_english = matches!(language, Some("" | "en" | "US"));
        let periods = Periods {
            duration_ms,
            zone: crate::zone::configured(settings, "timezone")?,
            format: translate(pattern, is_english).map_err(wrong)?,
        };
        let mut example = String::new();
        (periods.write(0, &mut example))
            .and_then(|()| layout::path(&format!("topic/{example}/file")))
            .map_err(|error| wrong(error.to_string()))?;
        Ok(periods)
    }

    /// Appends the name of the period that contains this time.
    pub fn write(&self, time_ms: i64, out: &mut String) -> Result<()> {
        let timestamp = |ms| {
            Timestamp::from_millisecond(ms).map_err(|_| {
                Error::data(format!(
                    "the time {time_ms} is beyond the year 9999; it has to be in milliseconds"
                ))
            })
        };
        let local_ms = local_ms(timestamp(time_ms)?, &self.zone);
        let start = timestamp(local_ms - local_ms.rem_euclid(self.duration_ms))?;
        write!(out, "{}", start.strftime(&self.format)).map_err(Error::data)
    }
}

/// From Joda-Time's pattern to that of `strftime`.
fn translate(pattern: &str, is_english: bool) -> Result<String, String> {
    let (mut format, mut is_quoted) = (String::new(), false);
    let mut chars = pattern.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\'' if chars.next_if_eq(&'\'').is_some() => format.push('\''),
            '\'' => is_quoted = !is_quoted,
            '%' => format.push_str("%%"),
            _ if is_quoted || !c.is_ascii_alphabetic() => format.push(c),
            _ => {
                let count = 1 + std::iter::from_fn(|| chars.next_if_eq(&c)).count();
                format += &directive(c, count, is_english)?;
            }
        }
    }
    Ok(format)
}

fn directive(letter: char, count: usize, is_english: bool) -> Result<String, String> {
    let name = |directive: &str| match is_english {
        true => Ok(directive.to_owned()),
        false => Err("names of months and days need an English locale".to_owned()),
    };
    let number = match (letter, count) {
        ('M', 3) => return name("%b"),
        ('M', 4..) => return name("%B"),
        ('E', ..=3) => return name("%a"),
        ('E', _) => return name("%A"),
        ('a', _) => return name("%p"),
        ('y' | 'Y', 2) => 'y',
        ('y' | 'Y', _) => 'Y',
        ('x', 2) => 'g',
        ('x', _) => 'G',
        ('M', _) => 'm',
        ('w', _) => 'V',
        ('D', _) => 'j',
        ('d', _) => 'd',
        ('e', _) => 'u',
        ('H', _) => 'H',
        ('h', _) => 'I',
        ('m', _) => 'M',
        ('s', _) => 'S',
        _ => {
            return Err(format!(
                "the letter {letter} isn't one of Y y x M w D d e E a H h m s; put text in single quotes"
            ));
        }
    };
    match count {
        1 => Ok(format!("%-{number}")),
        2..=9 => Ok(format!("%0{count}{number}")),
        _ => Err(format!("the letter {letter} is repeated too often")),
    }
}
