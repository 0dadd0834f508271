//! Reads a request's JSON as Jackson does: in UTF-8, UTF-16 or UTF-32, and with the last of two equal keys.

use std::borrow::Cow;

use serde::de::DeserializeOwned;

use crate::ApiError;
use crate::lenient::{self, unreadable};

pub(super) fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    let text = text(body).ok_or_else(|| unreadable("it is not valid UTF-8, UTF-16 or UTF-32"))?;
    let json = text.strip_prefix('\u{feff}').unwrap_or(&text);
    lenient::from_value(serde_json::from_str(json).map_err(unreadable)?)
}

/// JSON begins with ASCII, so its first bytes tell the encoding also without a byte order mark (RFC 4627).
fn text(body: &[u8]) -> Option<Cow<'_, str>> {
    let decoded = match body {
        [0, 0, ..] => utf_32(body, u32::from_be_bytes),
        [_, _, 0, 0, ..] => utf_32(body, u32::from_le_bytes),
        [0, ..] | [0xfe, 0xff, ..] => utf_16(body, u16::from_be_bytes),
        [_, 0, ..] | [0xff, 0xfe, ..] => utf_16(body, u16::from_le_bytes),
        _ => return std::str::from_utf8(body).ok().map(Cow::from),
    };
    decoded.map(Cow::from)
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (units, []) = bytes.as_chunks() else {
        return None;
    };
    char::decode_utf16(units.iter().copied().map(unit))
        .map(Result::ok)
        .collect()
}

fn utf_32(bytes: &[u8], unit: fn([u8; 4]) -> u32) -> Option<String> {
    let (units, []) = bytes.as_chunks() else {
        return None;
    };
    units.iter().map(|it| char::from_u32(unit(*it))).collect()
}
