//! The two texts of a value: Java's `toString`, and the one that Kafka Connect writes into headers.

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::SignedDuration;
use jiff::civil::{DateTime, date};

use super::{decimal_text, write_f32, write_f64};
use crate::{Error, Result, Value};

pub(super) const DAY_MS: i64 = 86_400_000;
/// After 400 years the calendar repeats, with its weekdays.
const CYCLE_MS: i64 = 146_097 * DAY_MS;

/// What Java's `toString` returns in the time zone UTC: `Struct{id=1,tags=[a, b]}`, `{k=v}`.
///
/// Fails for bytes, of which Java writes only the address.
pub fn to_string(value: &Value) -> Result<String> {
    let list = |open, parts: Result<Vec<String>>, separator, close| {
        Ok(format!("{open}{}{close}", parts?.join(separator)))
    };
    let entry = |key: &str, value| Ok(format!("{key}={}", to_string(value)?));
    match value {
        Value::Bytes(_) => Err(Error::data("bytes can't be written as text")),
        Value::Array(items) => list("[", items.iter().map(to_string).collect(), ", ", "]"),
        Value::Map(entries) => {
            let entries = (entries.iter()).map(|(key, value)| entry(&to_string(key)?, value));
            list("{", entries.collect(), ", ", "}")
        }
        Value::Struct(fields) => {
            let fields = fields.fields().filter(|(_, value)| !value.is_null());
            let fields = fields.map(|(field, value)| entry(&field.name, value));
            list("Struct{", fields.collect(), ",", "}")
        }
        other => Ok(match instant(other).map(calendar) {
            Some((year, time)) => format!("{} UTC {year}", time.strftime("%a %b %d %T")),
            None => to_text(other),
        }),
    }
}

/// What Kafka Connect's `Values.convertToString` returns: like JSON, with bytes in base64 and times as in ISO 8601.
pub fn to_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.to_string(),
        Value::Bytes(bytes) => BASE64_STANDARD.encode(bytes),
        other => embedded(other),
    }
}

fn embedded(value: &Value) -> String {
    let entry = |key: String, value| format!("{key}:{}", embedded(value));
    let object = |entries: Vec<String>| format!("{{{}}}", entries.join(","));
    match value {
        Value::Null => "null".into(),
        Value::Boolean(value) => value.to_string(),
        Value::Int8(number) => number.to_string(),
        Value::Int16(number) => number.to_string(),
        Value::Int32(number) => number.to_string(),
        Value::Int64(number) => number.to_string(),
        Value::Float32(number) => written(|out| write_f32(*number, out)),
        Value::Float64(number) => written(|out| write_f64(*number, out)),
        Value::Decimal(decimal) => decimal_text(decimal),
        Value::String(text) => quoted(text),
        Value::Bytes(bytes) => quoted(&BASE64_STANDARD.encode(bytes)),
        Value::Array(items) => {
            format!("[{}]", Vec::from_iter(items.iter().map(embedded)).join(","))
        }
        Value::Map(entries) => {
            let entries = (entries.iter()).map(|(key, value)| entry(embedded(key), value));
            object(entries.collect())
        }
        Value::Struct(fields) => {
            let fields = fields.fields().map(|(field, value)| {
                let default = field.schema.default().filter(|_| value.is_null());
                entry(quoted(&field.name), default.unwrap_or(value))
            });
            object(fields.collect())
        }
        Value::Date(_) | Value::Time(_) | Value::Timestamp(_) => {
            instant(value).map(iso_8601).unwrap_or_default()
        }
    }
}

fn written(write: impl FnOnce(&mut Vec<u8>)) -> String {
    let mut ascii = Vec::new();
    write(&mut ascii);
    ascii.into_iter().map(char::from).collect()
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Java has one class for the three types, so the value decides the form. Unlike there, days before 1970 keep their date.
fn iso_8601(millis: i64) -> String {
    let (year, time) = calendar(millis);
    let day = format!("{year:04}{}", time.strftime("-%m-%d"));
    let time = time.strftime("%T%.3fZ");
    match millis {
        0..DAY_MS => time.to_string(),
        _ if millis % DAY_MS == 0 => day,
        _ => format!("{day}T{time}"),
    }
}

/// Milliseconds since 1970.
fn instant(value: &Value) -> Option<i64> {
    match *value {
        Value::Date(days) => Some(i64::from(days) * DAY_MS),
        Value::Time(millis) => Some(millis.into()),
        Value::Timestamp(millis) => Some(millis),
        _ => None,
    }
}

/// The year, which may be beyond the library's range, and the same time in a year with the same calendar.
fn calendar(millis: i64) -> (i64, DateTime) {
    let in_cycle = SignedDuration::from_millis(millis.rem_euclid(CYCLE_MS));
    let time = date(1970, 1, 1).at(0, 0, 0, 0) + in_cycle;
    let year = i64::from(time.year()) + 400 * millis.div_euclid(CYCLE_MS);
    (year, time)
}
