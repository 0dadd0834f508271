//! Formats without a schema: those of Kafka's standard serdes, MessagePack and hex.
//!
//! The bytes don't say which of them they are in, so the reader has to name it.

mod message_pack;

use std::error::Error;
use std::fmt;
use std::str::FromStr;

use serde::Serialize;
use serde_json::json;
use uuid::Uuid;

/// The format of a key or value that has no schema. Numbers are big-endian.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PlainFormat {
    /// UTF-8 text.
    String,
    /// A signed integer of 2 bytes.
    Short,
    /// A signed integer of 4 bytes.
    Integer,
    /// A signed integer of 8 bytes.
    Long,
    /// A floating-point number of 4 bytes.
    Float,
    /// A floating-point number of 8 bytes.
    Double,
    /// The byte 0 or 1.
    Boolean,
    /// A UUID as text, which is how Kafka's serializer writes it.
    Uuid,
    /// One MessagePack value.
    MessagePack,
    /// Any bytes, shown as lowercase hexadecimal digits.
    Hex,
}

/// Why some bytes aren't in a [`PlainFormat`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid {format}: {reason}")]
pub struct PlainError {
    format: PlainFormat,
    reason: String,
}

impl PlainFormat {
    /// Every format.
    pub const ALL: [PlainFormat; 10] = [
        PlainFormat::String,
        PlainFormat::Short,
        PlainFormat::Integer,
        PlainFormat::Long,
        PlainFormat::Float,
        PlainFormat::Double,
        PlainFormat::Boolean,
        PlainFormat::Uuid,
        PlainFormat::MessagePack,
        PlainFormat::Hex,
    ];

    /// The lowercase name by which users select it.
    pub fn name(self) -> &'static str {
        match self {
            PlainFormat::String => "string",
            PlainFormat::Short => "short",
            PlainFormat::Integer => "integer",
            PlainFormat::Long => "long",
            PlainFormat::Float => "float",
            PlainFormat::Double => "double",
            PlainFormat::Boolean => "boolean",
            PlainFormat::Uuid => "uuid",
            PlainFormat::MessagePack => "messagepack",
            PlainFormat::Hex => "hex",
        }
    }

    /// Returns JSON text. Numbers that JSON lacks become the strings `NaN`, `Infinity` and `-Infinity`.
    pub fn decode(self, bytes: &[u8]) -> Result<String, PlainError> {
        self.json(bytes).map_err(|reason| PlainError {
            format: self,
            reason,
        })
    }

    /// The bytes of a value as people write it: a number, or a text without quotes. It fails for MessagePack.
    pub fn encode(self, text: &str) -> Result<Vec<u8>, PlainError> {
        self.bytes(text).map_err(|error| PlainError {
            format: self,
            reason: error.to_string(),
        })
    }

    fn bytes(self, text: &str) -> Result<Vec<u8>, Box<dyn Error>> {
        let word = text.trim_ascii();
        Ok(match self {
            PlainFormat::String => text.into(),
            PlainFormat::Short => word.parse::<i16>()?.to_be_bytes().into(),
            PlainFormat::Integer => word.parse::<i32>()?.to_be_bytes().into(),
            PlainFormat::Long => word.parse::<i64>()?.to_be_bytes().into(),
            PlainFormat::Float => word.parse::<f32>()?.to_be_bytes().into(),
            PlainFormat::Double => word.parse::<f64>()?.to_be_bytes().into(),
            PlainFormat::Boolean => vec![word.to_ascii_lowercase().parse::<bool>()?.into()],
            PlainFormat::Uuid => Uuid::try_parse(word)
                .map_err(|it| it.to_string())?
                .to_string()
                .into(),
            PlainFormat::Hex => {
                hex::decode(word.trim_start_matches("0x")).map_err(|it| it.to_string())?
            }
            PlainFormat::MessagePack => {
                return Err("a value has several encodings, so give its bytes in hex".into());
            }
        })
    }

    fn json(self, bytes: &[u8]) -> Result<String, String> {
        Ok(match self {
            PlainFormat::String => string(bytes)?,
            PlainFormat::Short => i16::from_be_bytes(exactly(bytes)?).to_string(),
            PlainFormat::Integer => i32::from_be_bytes(exactly(bytes)?).to_string(),
            PlainFormat::Long => i64::from_be_bytes(exactly(bytes)?).to_string(),
            PlainFormat::Float => float(f32::from_be_bytes(exactly(bytes)?)),
            PlainFormat::Double => float(f64::from_be_bytes(exactly(bytes)?)),
            PlainFormat::Boolean => match exactly(bytes)? {
                [byte @ (0 | 1)] => (byte == 1).to_string(),
                [byte] => return Err(format!("the byte is {byte}, not 0 or 1")),
            },
            PlainFormat::Uuid => match Uuid::try_parse_ascii(bytes) {
                Ok(uuid) => format!("\"{uuid}\""),
                Err(_) => return Err("it isn't the text of a UUID".into()),
            },
            PlainFormat::MessagePack => message_pack::to_json(bytes)?,
            PlainFormat::Hex => format!("\"{}\"", hex::encode(bytes)),
        })
    }
}

impl fmt::Display for PlainFormat {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

/// Ignores case, and also accepts `int`, `bool` and `msgpack`.
impl FromStr for PlainFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<PlainFormat, String> {
        let found = match &*text.to_ascii_lowercase() {
            "int" => Some(PlainFormat::Integer),
            "bool" => Some(PlainFormat::Boolean),
            "msgpack" => Some(PlainFormat::MessagePack),
            name => PlainFormat::ALL.into_iter().find(|it| it.name() == name),
        };
        found.ok_or_else(|| {
            let names = PlainFormat::ALL.map(PlainFormat::name).join(", ");
            format!("unknown format {text:?}. The formats are {names}")
        })
    }
}

fn exactly<const N: usize>(bytes: &[u8]) -> Result<[u8; N], String> {
    (bytes.try_into()).map_err(|_| format!("its length is {}, not {N}", bytes.len()))
}

fn string(bytes: &[u8]) -> Result<String, String> {
    let text = str::from_utf8(bytes).map_err(|_| "the text isn't UTF-8")?;
    Ok(json!(text).to_string())
}

/// With the fewest digits that identify the number in its own type.
fn float(number: impl Into<f64> + Serialize + Copy) -> String {
    match number.into() {
        f64::INFINITY => "\"Infinity\"".into(),
        f64::NEG_INFINITY => "\"-Infinity\"".into(),
        wide if wide.is_nan() => "\"NaN\"".into(),
        _ => serde_json::to_string(&number).expect("a finite number is JSON"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(name: &str, digits: &str) -> Result<String, PlainError> {
        let format: PlainFormat = name.parse().unwrap();
        format.decode(&hex::decode(digits).unwrap())
    }

    #[test]
    fn each_format_gives_json() {
        let uuid = "123e4567-e89b-12d3-a456-426614174000";
        for (name, digits, json) in [
            ("string", "22c3b6", r#""\"ö""#),
            ("short", "fffe", "-2"),
            ("INT", "00000100", "256"),
            ("long", "7fffffffffffffff", "9223372036854775807"),
            ("float", "3dcccccd", "0.1"),
            ("float", "7fc00000", r#""NaN""#),
            ("double", "4029000000000000", "12.5"),
            ("double", "fff0000000000000", r#""-Infinity""#),
            ("boolean", "01", "true"),
            ("uuid", &hex::encode(uuid), &format!("\"{uuid}\"")),
            ("hex", "00ff", r#""00ff""#),
            ("msgpack", "82a16292c0c307ff", r#"{"b":[null,true],"7":-1}"#),
            ("msgpack", "cfffffffffffffffff", "18446744073709551615"),
            ("msgpack", "dc0002d1ff00c402ff00", r#"[-256,"/wA="]"#),
            ("msgpack", "d6ff0000003c", r#""1970-01-01T00:01:00Z""#),
            (
                "msgpack",
                "d7ff7735940000000001",
                r#""1970-01-01T00:00:01.5Z""#,
            ),
            (
                "msgpack",
                "c70cff1dcd6500ffffffffffffffff",
                r#""1969-12-31T23:59:59.5Z""#,
            ),
            ("msgpack", "d405ff", r#"{"type":5,"data":"/w=="}"#),
        ] {
            assert_eq!(decode(name, digits).as_deref(), Ok(json));
            if !["string", "msgpack"].contains(&name) {
                let bytes = name
                    .parse::<PlainFormat>()
                    .unwrap()
                    .encode(json.trim_matches('"'));
                assert_eq!(hex::encode(bytes.unwrap()), digits);
            }
        }
    }

    #[test]
    fn bytes_in_another_format_are_refused() {
        for (name, digits, reason) in [
            ("long", "00000001", "invalid long: its length is 4, not 8"),
            ("string", "ff", "UTF-8"),
            ("boolean", "02", "not 0 or 1"),
            ("uuid", "00", "UUID"),
            ("msgpack", "7b7d", "after the value"),
            ("msgpack", "ddffffffff01", "ends"),
            ("msgpack", "81900101", "key"),
            ("msgpack", &"91".repeat(100_000), "nested"),
        ] {
            let error = decode(name, digits).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
