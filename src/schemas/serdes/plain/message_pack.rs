//! Converts MessagePack to JSON, keeping the order of maps.
//!
//! What JSON lacks becomes a string: binary data in base64, timestamps in RFC 3339, and keys of other types.

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::Timestamp;
use rmp::Marker;

use super::{exactly, float, string};

/// Below the limit of `serde_json`, so that it can read the result.
const DEPTH_MAX: usize = 100;
const TIMESTAMP_EXTENSION: i8 = -1;

pub fn to_json(bytes: &[u8]) -> Result<String, String> {
    let (mut input, mut json) = (Input(bytes), String::new());
    input.convert(&mut json, 0)?;
    match input.0 {
        [] => Ok(json),
        _ => Err("there are bytes after the value".into()),
    }
}

enum Token {
    Json(String),
    Array(usize),
    Map(usize),
}

struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn convert(&mut self, json: &mut String, depth: usize) -> Result<(), String> {
        let (open, length, close) = match self.token()? {
            Token::Json(text) => {
                json.push_str(&text);
                return Ok(());
            }
            _ if depth == DEPTH_MAX => {
                return Err(format!("it is nested more than {DEPTH_MAX} levels deep"));
            }
            Token::Array(length) => ('[', length, ']'),
            Token::Map(length) => ('{', length, '}'),
        };
        json.push(open);
        for index in 0..length {
            json.extend((index > 0).then_some(','));
            if open == '{' {
                json.extend([&self.key()?, ":"]);
            }
            self.convert(json, depth + 1)?;
        }
        json.push(close);
        Ok(())
    }

    fn key(&mut self) -> Result<String, String> {
        match self.token()? {
            Token::Json(text) if text.starts_with('"') => Ok(text),
            Token::Json(text) => string(text.as_bytes()),
            _ => Err("JSON can't have an array or a map as a key".into()),
        }
    }

    fn token(&mut self) -> Result<Token, String> {
        use Marker::*;
        let marker = Marker::from_u8(self.take(1)?[0]);
        let length = match marker {
            FixStr(length) | FixArray(length) | FixMap(length) => length.into(),
            Str8 | Bin8 | Ext8 => unsigned(self.take(1)?) as usize,
            Str16 | Bin16 | Ext16 | Array16 | Map16 => unsigned(self.take(2)?) as usize,
            Str32 | Bin32 | Ext32 | Array32 | Map32 => unsigned(self.take(4)?) as usize,
            U8 | I8 | FixExt1 => 1,
            U16 | I16 | FixExt2 => 2,
            U32 | I32 | F32 | FixExt4 => 4,
            U64 | I64 | F64 | FixExt8 => 8,
            FixExt16 => 16,
            FixPos(_) | FixNeg(_) | Null | True | False | Reserved => 0,
        };
        Ok(Token::Json(match marker {
            FixArray(_) | Array16 | Array32 => return Ok(Token::Array(length)),
            FixMap(_) | Map16 | Map32 => return Ok(Token::Map(length)),
            Reserved => return Err("it has the reserved byte 0xc1".into()),
            Null => "null".into(),
            True | False => (marker == True).to_string(),
            FixPos(number) => number.to_string(),
            FixNeg(number) => number.to_string(),
            U8 | U16 | U32 | U64 => unsigned(self.take(length)?).to_string(),
            I8 | I16 | I32 | I64 => signed(self.take(length)?).to_string(),
            F32 => float(f32::from_be_bytes(exactly(self.take(length)?)?)),
            F64 => float(f64::from_be_bytes(exactly(self.take(length)?)?)),
            FixStr(_) | Str8 | Str16 | Str32 => string(self.take(length)?)?,
            Bin8 | Bin16 | Bin32 => binary(self.take(length)?),
            FixExt1 | FixExt2 | FixExt4 | FixExt8 | FixExt16 | Ext8 | Ext16 | Ext32 => {
                let (kind, data) = (self.take(1)?[0] as i8, self.take(length)?);
                match timestamp(data).filter(|_| kind == TIMESTAMP_EXTENSION) {
                    Some(time) => format!("\"{time}\""),
                    None => format!(r#"{{"type":{kind},"data":{}}}"#, binary(data)),
                }
            }
        }))
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], &'static str> {
        self.0.split_off(..length).ok_or("it ends within a value")
    }
}

fn unsigned(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |sum, it| sum << 8 | u64::from(*it))
}

/// Of 1 to 8 bytes.
fn signed(bytes: &[u8]) -> i64 {
    let unused_bits = 64 - 8 * bytes.len();
    (unsigned(bytes) << unused_bits) as i64 >> unused_bits
}

fn binary(bytes: &[u8]) -> String {
    format!("\"{}\"", BASE64_STANDARD.encode(bytes))
}

fn timestamp(data: &[u8]) -> Option<Timestamp> {
    let (nanoseconds, seconds) = match data.len() {
        4 | 8 => (unsigned(data) >> 34, (unsigned(data) % (1 << 34)) as i64),
        12 => (unsigned(&data[..4]), signed(&data[4..])),
        _ => return None,
    };
    Timestamp::new(seconds, nanoseconds.try_into().ok()?).ok()
}
