//! The converters of text: StringConverter, and SimpleHeaderConverter.

use bytes::Bytes;
use encoding_rs::{Encoding, UTF_16BE, UTF_16LE, mem};

use klamm_connect::{
    ConfigError, Data, Error, Key, Result, Schema, Settings, Text, Type, Value, java,
};

const ENCODING: &str = "converter.encoding";

pub const KEYS: &[Key] = crate::converter::keys![
    Key::string(
        ENCODING,
        "The character set, such as UTF-8, ISO-8859-1, windows-1252 or UTF-16."
    )
    .default("UTF-8")
];

pub struct StringConverter {
    charset: Charset,
    schema: Schema,
}

impl StringConverter {
    pub fn new(settings: &Settings) -> Result<StringConverter, ConfigError> {
        let allowed = "must be a character set such as UTF-8, ISO-8859-1, windows-1252 or UTF-16";
        let charset = Charset::named(settings.text(ENCODING));
        Ok(StringConverter {
            charset: charset.ok_or_else(|| ConfigError::new(ENCODING, allowed))?,
            schema: Schema::of(Type::String).optional(),
        })
    }

    pub fn encode(&self, value: &Value, out: &mut Vec<u8>) -> Result<bool> {
        match value {
            Value::Null => return Ok(false),
            Value::String(text) => self.charset.encode(text, out)?,
            other => self.charset.encode(&java::to_string(other)?, out)?,
        }
        Ok(true)
    }

    pub fn decode(&self, bytes: Option<Bytes>) -> Result<Data> {
        let text = bytes.map(|bytes| self.charset.decode(bytes)).transpose()?;
        Ok(Data::new(&self.schema, text))
    }
}

pub fn encode_header(value: &Value, out: &mut Vec<u8>) -> bool {
    match value {
        Value::Null => return false,
        Value::String(text) => out.extend_from_slice(text.as_bytes()),
        other => out.extend_from_slice(java::to_text(other).as_bytes()),
    }
    true
}

/// Never fails: what isn't text stays bytes.
pub fn decode_header(bytes: Option<Bytes>) -> Data {
    bytes.map_or_else(Data::default, |bytes| match std::str::from_utf8(&bytes) {
        Ok(text) => java::parse_text(text),
        Err(_) => Data::new(&Schema::of(Type::Bytes), bytes),
    })
}

/// Unlike in Java, text that doesn't fit is an error, and isn't replaced by question marks.
#[derive(Clone, Copy, PartialEq)]
pub enum Charset {
    Utf8,
    Ascii,
    Latin1,
    /// Big-endian, unless a byte order mark says otherwise.
    Utf16,
    Other(&'static Encoding),
}

impl Charset {
    fn named(name: &str) -> Option<Charset> {
        // The library follows the web, which gives these names other meanings.
        let short = name.to_lowercase().replace(['-', '_'], "");
        Some(match short.as_str() {
            "utf8" => Charset::Utf8,
            "ascii" | "usascii" => Charset::Ascii,
            "iso88591" | "latin1" | "l1" => Charset::Latin1,
            "utf16" => Charset::Utf16,
            _ => Charset::Other(Encoding::for_label_no_replacement(name.as_bytes())?),
        })
    }

    fn name(self) -> &'static str {
        match self {
            Charset::Utf8 => "UTF-8",
            Charset::Ascii => "US-ASCII",
            Charset::Latin1 => "ISO-8859-1",
            Charset::Utf16 => "UTF-16",
            Charset::Other(encoding) => encoding.name(),
        }
    }

    fn encode(self, text: &str, out: &mut Vec<u8>) -> Result<()> {
        let lacking = || {
            Error::data(format!(
                "the text has a character that {} lacks",
                self.name()
            ))
        };
        let units = text.encode_utf16();
        match self {
            Charset::Ascii if !text.is_ascii() => return Err(lacking()),
            Charset::Latin1 if !mem::is_str_latin1(text) => return Err(lacking()),
            Charset::Utf8 | Charset::Ascii => out.extend_from_slice(text.as_bytes()),
            Charset::Latin1 => out.extend_from_slice(&mem::encode_latin1_lossy(text)),
            Charset::Utf16 if text.is_empty() => {}
            Charset::Utf16 => {
                out.extend([0xfeff].into_iter().chain(units).flat_map(u16::to_be_bytes))
            }
            Charset::Other(it) if it == UTF_16BE => out.extend(units.flat_map(u16::to_be_bytes)),
            Charset::Other(it) if it == UTF_16LE => out.extend(units.flat_map(u16::to_le_bytes)),
            Charset::Other(encoding) => match encoding.encode(text) {
                (bytes, _, false) => out.extend_from_slice(&bytes),
                _ => return Err(lacking()),
            },
        }
        Ok(())
    }

    pub fn decode(self, bytes: Bytes) -> Result<Text> {
        let strictly = |encoding: &'static Encoding, bytes| {
            let text = encoding.decode_without_bom_handling_and_without_replacement(bytes);
            text.map(|text| text.into_owned().into())
        };
        let text = match (self, &bytes[..]) {
            (Charset::Ascii, all) if !all.is_ascii() => None,
            (Charset::Utf8 | Charset::Ascii, _) => Text::try_from(bytes).ok(),
            (Charset::Latin1, all) => Some(mem::decode_latin1(all).into_owned().into()),
            (Charset::Utf16, [0xff, 0xfe, rest @ ..]) => strictly(UTF_16LE, rest),
            (Charset::Utf16, [0xfe, 0xff, rest @ ..] | rest) => strictly(UTF_16BE, rest),
            (Charset::Other(encoding), all) => strictly(encoding, all),
        };
        text.ok_or_else(|| Error::data(format!("the bytes aren't text in {}", self.name())))
    }
}
