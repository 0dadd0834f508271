//! Logical types: decimals and times that are stored as numbers, bytes or text.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time, date};
use jiff::fmt::temporal::Pieces;
use klamm_wire::varint;

use crate::Decimal;

const EPOCH: DateTime = date(1970, 1, 1).at(0, 0, 0, 0);
/// Printing a decimal takes quadratic time.
const PRINTED_DIGITS_MAX: i32 = 10_000;

/// A value as a format stores it.
#[derive(Clone, Copy, Debug, PartialEq)]
#[expect(missing_docs, reason = "the names of the primitive types say it all")]
pub enum Scalar<'a> {
    Null,
    Boolean(bool),
    Integer(i64),
    Float(f32),
    Double(f64),
    Bytes(&'a [u8]),
    String(&'a str),
}

/// The logical types of Avro, Protobuf, Kafka Connect and Debezium.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Logical {
    /// An integer in two's complement, big-endian.
    Decimal {
        /// The most digits. `i32::MAX` if the schema doesn't say.
        precision: i32,
        /// How many of them follow the point.
        scale: i32,
    },
    /// Each value has its own scale.
    BigDecimal,
    /// As text, or in 16 bytes.
    Uuid,
    /// Avro's months, days and milliseconds.
    Duration,
    /// Days since 1970. Like the times below, it may also be text in ISO 8601.
    Date,
    /// The time since midnight.
    Time(Unit),
    /// An instant: the time since 1970 in UTC.
    Timestamp(Unit),
    /// A date and a time without a zone, counted as if they were in UTC.
    LocalTimestamp(Unit),
}

/// What a time counts. Its number is that of its digits after the seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of Avro's specification")]
pub enum Unit {
    Millis = 3,
    Micros = 6,
    Nanos = 9,
}

/// The value of a logical type, independent of how it was stored.
#[derive(Clone, Debug, PartialEq)]
pub enum Typed {
    /// An exact number.
    Decimal(Decimal),
    /// Days since 1970.
    Date(i32),
    /// Since midnight.
    Time(SignedDuration),
    /// Since 1970.
    Timestamp(SignedDuration),
}

impl Logical {
    /// The type that one of Kafka Connect's schemas stands for, by its name and its numeric parameters.
    pub fn of_connect(name: &str, parameter: impl Fn(&str) -> Option<i32>) -> Option<Logical> {
        use Unit::{Micros, Millis, Nanos};
        Some(match name {
            "org.apache.kafka.connect.data.Decimal" => Logical::Decimal {
                precision: parameter("connect.decimal.precision").unwrap_or(i32::MAX),
                scale: parameter("scale")?,
            },
            "org.apache.kafka.connect.data.Date" => Logical::Date,
            "org.apache.kafka.connect.data.Time" => Logical::Time(Millis),
            "org.apache.kafka.connect.data.Timestamp" => Logical::Timestamp(Millis),
            "io.debezium.data.VariableScaleDecimal" => Logical::BigDecimal,
            _ => match name.strip_prefix("io.debezium.time.")? {
                "Date" | "IsoDate" => Logical::Date,
                "Time" => Logical::Time(Millis),
                "MicroTime" => Logical::Time(Micros),
                "NanoTime" | "IsoTime" => Logical::Time(Nanos),
                "Timestamp" => Logical::LocalTimestamp(Millis),
                "MicroTimestamp" => Logical::LocalTimestamp(Micros),
                "NanoTimestamp" | "IsoTimestamp" => Logical::LocalTimestamp(Nanos),
                "ZonedTimestamp" => Logical::Timestamp(Nanos),
                _ => return None,
            },
        })
    }

    /// Avro's logical types of a `long`.
    pub fn of_avro_long(name: &str) -> Option<Logical> {
        Some(match name {
            "time-micros" => Logical::Time(Unit::Micros),
            "timestamp-millis" => Logical::Timestamp(Unit::Millis),
            "timestamp-micros" => Logical::Timestamp(Unit::Micros),
            "timestamp-nanos" => Logical::Timestamp(Unit::Nanos),
            "local-timestamp-millis" => Logical::LocalTimestamp(Unit::Millis),
            "local-timestamp-micros" => Logical::LocalTimestamp(Unit::Micros),
            "local-timestamp-nanos" => Logical::LocalTimestamp(Unit::Nanos),
            _ => return None,
        })
    }

    /// `None` unless it is a valid decimal or a finite time.
    #[inline]
    pub fn read(self, stored: Scalar<'_>) -> Option<Typed> {
        use Logical::{LocalTimestamp, Timestamp};
        Some(match (self, stored) {
            (Logical::Decimal { scale, .. }, Scalar::Bytes(bytes @ [_, ..])) => {
                Typed::Decimal(Decimal::from_bytes(bytes, scale).ok()?)
            }
            (Logical::BigDecimal, Scalar::Bytes(bytes)) => read_with_scale(bytes)?,
            // Debezium's infinities. Those of dates have overflowed, so they don't even sort correctly.
            (Logical::Date, Scalar::Integer(..-2_147_000_000))
            | (_, Scalar::Integer(i64::MIN | i64::MAX)) => return None,
            (Logical::Date, Scalar::Integer(days)) => Typed::Date(days.try_into().ok()?),
            (Logical::Time(unit), Scalar::Integer(count)) => Typed::Time(unit.duration(count)),
            (Timestamp(unit) | LocalTimestamp(unit), Scalar::Integer(count)) => {
                Typed::Timestamp(unit.duration(count))
            }
            (_, Scalar::String(text)) => self.parse(text)?,
            _ => return None,
        })
    }

    /// A value of this type as people write it: a decimal with all its places, or a time in ISO 8601. `None` beyond the year
    /// 9999, and for a decimal that is too long.
    pub fn print(self, value: &Typed) -> Option<String> {
        let at = |since_epoch: SignedDuration| EPOCH.checked_add(since_epoch).ok();
        Some(match (value, self) {
            (Typed::Decimal(decimal), _) => match decimal.scale() {
                scale
                    if scale > PRINTED_DIGITS_MAX
                        || decimal.unscaled().bits() > 4 * PRINTED_DIGITS_MAX as u64 =>
                {
                    return None;
                }
                scale @ ..0 => format!("{}E+{}", decimal.unscaled(), -scale),
                _ => decimal.to_string(),
            },
            (Typed::Date(days), _) => at(SignedDuration::from_hours(24 * i64::from(*days)))?
                .date()
                .to_string(),
            (Typed::Time(time), Logical::Time(unit)) => format!(
                "{:.*}",
                unit as usize,
                EPOCH.time().checked_add(*time).ok()?
            ),
            (Typed::Timestamp(time), Logical::Timestamp(unit)) => {
                format!("{:.*}Z", unit as usize, at(*time)?)
            }
            (Typed::Timestamp(time), Logical::LocalTimestamp(unit)) => {
                format!("{:.*}", unit as usize, at(*time)?)
            }
            _ => return None,
        })
    }

    fn parse(self, text: &str) -> Option<Typed> {
        // Debezium appends it even to dates.
        let local = text.trim_end_matches('Z');
        Some(match self {
            Logical::Date => local.parse::<Date>().ok()?.into(),
            Logical::Time(_) => local.parse::<Time>().ok()?.into(),
            Logical::Timestamp(_) | Logical::LocalTimestamp(_) => {
                let pieces = Pieces::parse(text).ok()?;
                let ahead = pieces.to_numeric_offset().map_or(0, |it| it.seconds());
                let time = pieces.date().to_datetime(pieces.time()?);
                Typed::Timestamp(
                    time.duration_since(EPOCH) - SignedDuration::from_secs(ahead.into()),
                )
            }
            _ => return None,
        })
    }
}

/// Avro's `big-decimal` holds its integer as `bytes`, and then its scale as an `int`.
fn read_with_scale(mut bytes: &[u8]) -> Option<Typed> {
    let size = usize::try_from(varint::read_wrapping(&mut bytes)?).ok()?;
    let unscaled = bytes.split_off(..size)?;
    let scale = i32::try_from(varint::read_wrapping(&mut bytes)?).ok()?;
    let decimal = Decimal::from_bytes(unscaled, scale).ok()?;
    (size > 0 && bytes.is_empty()).then_some(Typed::Decimal(decimal))
}

impl Unit {
    /// How many a day has.
    pub fn per_day(self) -> i64 {
        24 * 60 * 60 * 10_i64.pow(self as u32)
    }

    /// The length of so many.
    #[inline]
    pub fn duration(self, count: i64) -> SignedDuration {
        match self {
            Unit::Millis => SignedDuration::from_millis(count),
            Unit::Micros => SignedDuration::from_micros(count),
            Unit::Nanos => SignedDuration::from_nanos(count),
        }
    }

    /// How many the duration has, rounded down. `None` if that overflows.
    #[inline]
    pub fn count(self, duration: SignedDuration) -> Option<i64> {
        let fraction = duration
            .subsec_nanos()
            .div_euclid(10_i32.pow(9 - self as u32));
        let whole = duration.as_secs().checked_mul(10_i64.pow(self as u32))?;
        whole.checked_add(fraction.into())
    }
}

impl Typed {
    /// The time since 1970 of a timestamp, or of the start of a date.
    #[inline]
    pub fn since_epoch(&self, unit: Unit) -> Option<i64> {
        match *self {
            Typed::Date(days) => unit.per_day().checked_mul(days.into()),
            Typed::Timestamp(time) => unit.count(time),
            Typed::Decimal(_) | Typed::Time(_) => None,
        }
    }
}

impl From<Date> for Typed {
    fn from(date: Date) -> Typed {
        Typed::Date((date.duration_since(EPOCH.date()).as_hours() / 24) as i32)
    }
}

impl From<Time> for Typed {
    fn from(time: Time) -> Typed {
        Typed::Time(time.duration_since(Time::midnight()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_infinite_date_is_not_one_in_the_past() {
        assert_eq!(Logical::Date.read(Scalar::Integer(-2_147_472_692)), None);
    }

    #[test]
    fn each_of_debeziums_types_gives_the_same_time() {
        for (name, stored) in [
            ("Date", Scalar::Integer(-1)),
            ("IsoDate", Scalar::String("1969-12-31Z")),
            ("Timestamp", Scalar::Integer(-86_400_000)),
            ("MicroTimestamp", Scalar::Integer(-86_399_999_999)),
            ("NanoTimestamp", Scalar::Integer(-86_400_000_000_000)),
            ("IsoTimestamp", Scalar::String("1969-12-31T00:00:00Z")),
            (
                "ZonedTimestamp",
                Scalar::String("1969-12-31T02:00:00+02:00"),
            ),
        ] {
            let logical = Logical::of_connect(&format!("io.debezium.time.{name}"), |_| None);
            let time = logical.unwrap().read(stored).unwrap();
            assert_eq!(time.since_epoch(Unit::Millis), Some(-86_400_000), "{name}");
        }
    }
}
