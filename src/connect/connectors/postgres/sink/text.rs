//! [`Encoder`]: a value as the text that PostgreSQL reads for its column.

use jiff::tz::TimeZone;
use klamm_connect::{Data, Decimal, Error, Losses, Result, Schema, Text, Type, Value, java};

use super::spelling::Locale;
use super::time;
use super::types::{Meaning, Target, TargetKind, bit_count};

/// A schema can claim a length of millions of bits for a value without any bytes.
const PADDING_MAX: usize = 65_536;
/// A row's text can be many times as large as its record.
const ROW_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Adds the text's length to a running total, and fails if that exceeds the limit of a row.
pub fn count_bytes(total: &mut usize, text: Option<&str>) -> Result<()> {
    *total += text.map_or(0, str::len);
    match *total <= ROW_BYTES_MAX {
        true => Ok(()),
        false => Err(Error::data(format!(
            "the row has more than {} MiB as text",
            ROW_BYTES_MAX >> 20
        ))),
    }
}

/// Encodes the values of one field.
pub struct Encoder<'a> {
    pub schema: &'a Schema,
    pub meaning: Meaning,
    pub target: Target,
    pub locale: &'a Locale,
    pub losses: Losses<'a>,
}

impl Encoder<'_> {
    /// `None` is NULL.
    pub fn text(&self, value: &Value) -> Result<Option<Text>> {
        let text = match (value, self.meaning, self.target.kind) {
            (Value::Null, ..) => return Ok(None),
            (Value::String(text), Meaning::Text("json"), TargetKind::Hstore) => {
                hstore(&klamm_converters::read_json(text.as_bytes().clone())?)?.into()
            }
            (Value::String(text), _, TargetKind::Bytes) if !self.target.is_array => {
                bytea(text.as_bytes()).into()
            }
            // Debezium ends them with Z, although they have no zone.
            (Value::String(text), Meaning::Iso("timestamp" | "date"), _) => with_era(text.clone()),
            (Value::String(text), _, kind @ (TargetKind::Timestamp | TargetKind::Zoneless)) => {
                let text = self.locale.local(self.locale.normalize(text, self.losses));
                if kind == TargetKind::Zoneless && self.locale.has_other_zone(&text, self.losses) {
                    return Err(Error::data(
                        "the column would ignore the value's time zone: give it a type with a time zone",
                    ));
                }
                with_era(text)
            }
            (Value::String(text), _, TargetKind::Dated) => {
                with_era(self.locale.normalize(text, self.losses))
            }
            (Value::String(text), Meaning::Iso(_) | Meaning::TimestampText, _) => {
                with_era(text.clone())
            }
            (Value::String(text), _, TargetKind::Money) => self.locale.amount(text, self.losses),
            // Debezium's decimals as strings
            (Value::String(text), _, TargetKind::Number) => match &**text {
                "POSITIVE_INFINITY" => "Infinity".into(),
                "NEGATIVE_INFINITY" => "-Infinity".into(),
                _ => text.clone(),
            },
            (Value::String(text), ..) => text.clone(),
            _ => self.converted(value)?.into(),
        };
        match text.contains('\0') {
            true => Err(Error::data(
                "PostgreSQL can't store a NUL character in text",
            )),
            false => Ok(Some(text)),
        }
    }

    fn converted(&self, value: &Value) -> Result<String> {
        let kind = self.target.kind;
        if let Some(number) = integer(value) {
            return Ok(self.integer(number));
        }
        Ok(match (value, self.meaning) {
            (Value::Boolean(flag), _) if kind == TargetKind::Other => flag.to_string(),
            (Value::Boolean(flag), _) => u8::from(*flag).to_string(),
            (Value::Float32(number), _) if number.is_finite() => number.to_string(),
            (Value::Float64(number), _) if number.is_finite() => number.to_string(),
            (Value::Decimal(number), _) => number.to_string(),
            (Value::Bytes(bytes), _) if kind == TargetKind::Bytes => bytea(bytes),
            (Value::Bytes(bytes), Meaning::Bits) => self.bits(bytes)?,
            // Debezium has the text of types that it doesn't know as bytes.
            (Value::Bytes(bytes), _) => String::from_utf8(bytes.to_vec())
                .map_err(|_| Error::data("the bytes aren't UTF-8, and the column isn't bytea"))?,
            (Value::Struct(_), Meaning::Decimal) => decimal(value).ok_or_else(malformed)??,
            (Value::Struct(_), Meaning::Point) => point(value).ok_or_else(malformed)?,
            (Value::Struct(_), Meaning::Shape(_)) => shape(value).ok_or_else(malformed)?,
            (Value::Array(items), _) if self.target.is_array => self.array(items)?,
            (Value::Map(_), _) if kind == TargetKind::Hstore => hstore(value)?,
            (Value::Array(_) | Value::Map(_) | Value::Struct(_), _) => self.json(value)?,
            // NaN and the infinities
            _ => java::to_text(value),
        })
    }

    /// A column of numbers gets the number, whatever it means. So does one of text for Avro's times, as in release 0.3.0.
    fn integer(&self, number: i64) -> String {
        let is_avros =
            || self.schema.name().is_none() && self.schema.parameter("logicalType").is_some();
        match self.meaning {
            _ if self.target.kind == TargetKind::Other && is_avros() => number.to_string(),
            _ if self.target.kind == TargetKind::Number => number.to_string(),
            Meaning::Date => time::day(number),
            Meaning::Time(unit) | Meaning::Duration(unit) => time::clock(number, unit),
            Meaning::Instant(unit) => time::timestamp(number, unit, &self.locale.zone),
            Meaning::LocalTimestamp(unit) => time::timestamp(number, unit, &TimeZone::UTC),
            _ => number.to_string(),
        }
    }

    /// The bytes don't say how many zeros lead, so they fill the length of a column of bits, or else that of the schema.
    fn bits(&self, bytes: &[u8]) -> Result<String> {
        let digits: String = bytes.iter().rev().map(|it| format!("{it:08b}")).collect();
        let digits = digits.trim_start_matches('0');
        let length = match self.target.kind {
            TargetKind::Bits(length) => length,
            _ => bit_count(self.schema),
        };
        let length = length.unwrap_or(usize::from(!bytes.is_empty()));
        match length.saturating_sub(digits.len()) {
            zeros @ ..=PADDING_MAX => Ok("0".repeat(zeros) + digits),
            _ => Err(Error::data(format!(
                "the bits would need more than {PADDING_MAX} leading zeros"
            ))),
        }
    }

    fn array(&self, items: &[Value]) -> Result<String> {
        let Type::Array(schema) = self.schema.kind() else {
            return Err(malformed());
        };
        let is_nested = matches!(schema.kind(), Type::Array(_));
        let encoder = Encoder {
            schema,
            meaning: Meaning::of(schema),
            target: Target {
                is_array: is_nested,
                ..self.target
            },
            ..*self
        };
        let (mut elements, mut bytes) = (Vec::<String>::new(), 0);
        for item in items {
            let text = encoder.text(item)?;
            count_bytes(&mut bytes, text.as_deref())?;
            elements.push(match text {
                Some(inner) if is_nested => inner.into(),
                text => quoted(text.as_deref()),
            });
        }
        Ok(format!("{{{}}}", elements.join(",")))
    }

    fn json(&self, value: &Value) -> Result<String> {
        let mut json = Vec::new();
        klamm_converters::write_json(&Data::new(self.schema, value.clone()), &mut json)?;
        String::from_utf8(json).map_err(Error::data)
    }
}

fn with_era(text: Text) -> Text {
    time::from_iso(&text).map_or(text, Text::from)
}

fn malformed() -> Error {
    Error::data("the value doesn't match its schema")
}

fn integer(value: &Value) -> Option<i64> {
    match *value {
        Value::Date(number) | Value::Time(number) => Some(number.into()),
        Value::Timestamp(number) => Some(number),
        _ => value.as_i64(),
    }
}

fn bytea(bytes: &[u8]) -> String {
    format!("\\x{}", hex::encode(bytes))
}

/// An element of an array or an hstore.
fn quoted(text: Option<&str>) -> String {
    match text {
        Some(text) => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
        None => "NULL".into(),
    }
}

fn hstore(map: &Value) -> Result<String> {
    let Value::Map(entries) = map else {
        return Err(Error::data("an hstore needs an object"));
    };
    let element = |value: &Value| match value {
        Value::Null => quoted(None),
        Value::String(text) => quoted(Some(text)),
        other => quoted(Some(&java::to_text(other))),
    };
    let pairs = entries
        .iter()
        .map(|(key, value)| format!("{}=>{}", element(key), element(value)));
    Ok(pairs.collect::<Vec<_>>().join(","))
}

fn decimal(value: &Value) -> Option<Result<String>> {
    let (Value::Bytes(unscaled), Value::Int32(scale)) = (value.get("value")?, value.get("scale")?)
    else {
        return None;
    };
    Some(Decimal::from_bytes(unscaled, *scale).map(|number| number.to_string()))
}

fn point(value: &Value) -> Option<String> {
    let (x, y) = (value.get("x")?, value.get("y")?);
    Some(format!("({},{})", java::to_text(x), java::to_text(y)))
}

fn shape(value: &Value) -> Option<String> {
    let Value::Bytes(wkb) = value.get("wkb")? else {
        return None;
    };
    let srid = value.get("srid").and_then(Value::as_i64);
    let prefix = srid.map(|srid| format!("SRID={srid};"));
    Some(prefix.unwrap_or_default() + &hex::encode(wkb))
}
