//! [`TimezoneConverter`]: writes an event's zoned times with another offset, and reads its other timestamps as local times there.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use klamm_connect::{ConfigError, Error, Key, Record, Result, Settings, Value};

use super::{ROWS, is_envelope};
use crate::transform::{Transform, Verdict};

const ZONE: &str = "converted.timezone";

pub struct TimezoneConverter(TimeZone);

impl TimezoneConverter {
    pub const KEYS: &[Key] = &[
        Key::string(
            ZONE,
            "A zone such as Europe/Vienna, or an offset such as +02:00.",
        )
        .required(),
        Key::list(
            "include.list",
            "Not supported; a predicate can choose topics.",
        )
        .only_default(),
        Key::list(
            "exclude.list",
            "Not supported; a predicate can choose topics.",
        )
        .only_default(),
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        let zone = DateTimeParser::new().parse_time_zone(settings.text(ZONE));
        let message = "must be an offset such as +02:00, or a zone in this machine's database";
        Ok(Box::new(TimezoneConverter(
            zone.map_err(|_| ConfigError::new(ZONE, message))?,
        )))
    }

    /// `None` if the value isn't a time that can be converted.
    fn convert(&self, logical_type: &str, value: &mut Value) -> Option<()> {
        match (logical_type.strip_prefix("io.debezium.time."), value) {
            (Some("ZonedTimestamp"), Value::String(text)) => {
                // Infinity, and times from the last day of 9999 on, mean the same with their own offset.
                if let Ok(instant) = text.parse() {
                    // Debezium chooses the offset by the time as it is written.
                    let offset = self.offset_at(text.trim_end_matches('Z').parse().ok()?);
                    *text = write(instant, offset, "%Y-%m-%dT%T%.f%:z").into();
                }
            }
            (Some("ZonedTime"), Value::String(text)) => {
                let instant = format!("1970-01-01T{text}").parse().ok()?;
                *text = write(instant, self.0.to_offset(Timestamp::now()), "%T%.f%:z").into();
            }
            (_, Value::Timestamp(count)) | (Some("Timestamp"), Value::Int64(count)) => {
                self.shift(count, 1_000)?
            }
            (Some("MicroTimestamp"), Value::Int64(count)) => self.shift(count, 1_000_000)?,
            (Some("NanoTimestamp"), Value::Int64(count)) => self.shift(count, 1_000_000_000)?,
            _ => {}
        }
        Some(())
    }

    /// Turns a local time into UTC.
    fn shift(&self, count: &mut i64, per_second: i64) -> Option<()> {
        // Debezium's numbers for the infinities are beyond this.
        const FINITE_MAX: u64 = 9_223_372_036_000_000_000;
        if count.unsigned_abs() <= FINITE_MAX {
            let seconds = count
                .div_euclid(per_second)
                .clamp(Timestamp::MIN.as_second(), Timestamp::MAX.as_second());
            let offset =
                self.offset_at(Offset::UTC.to_datetime(Timestamp::from_second(seconds).ok()?));
            *count = count.checked_sub(i64::from(offset.seconds()) * per_second)?;
        }
        Some(())
    }

    fn offset_at(&self, local: DateTime) -> Offset {
        match self.0.to_ambiguous_timestamp(local).offset() {
            AmbiguousOffset::Unambiguous { offset } => offset,
            AmbiguousOffset::Gap { before, .. } | AmbiguousOffset::Fold { before, .. } => before,
        }
    }
}

fn write(instant: Timestamp, offset: Offset, format: &str) -> String {
    let text = instant
        .to_zoned_datetime(offset.to_time_zone())
        .strftime(format)
        .to_string();
    text.strip_suffix("+00:00")
        .map_or_else(|| text.clone(), |local| format!("{local}Z"))
}

impl Transform for TimezoneConverter {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        let (true, Value::Struct(envelope)) = (is_envelope(&record.value), &mut record.value.value)
        else {
            return Ok(Verdict::Keep);
        };
        for index in ROWS
            .map(|name| envelope.schema().field_index(name))
            .into_iter()
            .flatten()
        {
            let Value::Struct(row) = &mut envelope.values_mut()[index] else {
                continue;
            };
            for (field, value) in row.schema().clone().fields().iter().zip(row.values_mut()) {
                self.convert(field.schema.name().unwrap_or_default(), value)
                    .ok_or_else(|| {
                        Error::data(format!(
                            "field {}: the time is invalid or out of range",
                            field.name
                        ))
                    })?;
            }
        }
        Ok(Verdict::Keep)
    }
}
