//! The encodings in which JSON text may come.

use bytes::Bytes;
use encoding_rs::{UTF_16BE, UTF_16LE};

use crate::string::Charset;
use klamm_connect::{Error, Result, Text};

/// Recognises the encoding by the first bytes, and drops a byte order mark.
pub fn text_of(bytes: Bytes) -> Result<Text> {
    match bytes[..] {
        [0, 0, _, _, _, ..] => Err(Error::data(
            "the record isn't JSON, but seems to begin with a schema's id; \
             it needs AvroConverter, JsonSchemaConverter or ProtobufConverter",
        )),
        [0xef, 0xbb, 0xbf, ..] => Charset::Utf8.decode(bytes.slice(3..)),
        [0xfe, 0xff, ..] | [0xff, 0xfe, ..] => Charset::Utf16.decode(bytes),
        [0, _, ..] => Charset::Other(UTF_16BE).decode(bytes),
        [_, 0, ..] => Charset::Other(UTF_16LE).decode(bytes),
        _ => Charset::Utf8.decode(bytes),
    }
}
