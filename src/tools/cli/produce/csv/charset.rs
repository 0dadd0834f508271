//! The character encoding of a table. Unless the user names it, the first line that isn't ASCII decides.

use std::borrow::Cow;

use encoding_rs::{Encoding, WINDOWS_1252};

use super::Notes;

/// Western languages hardly have this many accented letters in a row, but words in other scripts consist of such bytes.
const FOREIGN_RUN_BYTES: usize = 4;

#[derive(Clone, Copy)]
pub enum Charset {
    Named(&'static Encoding),
    Unknown,
    Utf8,
    Windows1252,
}

pub fn named(label: &str) -> Result<&'static Encoding, String> {
    let spellings = [label.to_owned(), label.replace('-', "")];
    match spellings
        .iter()
        .find_map(|it| Encoding::for_label(it.as_bytes()))
    {
        Some(encoding) if encoding.is_ascii_compatible() => Ok(encoding),
        _ => Err(
            "expected a name such as windows-1252, iso-8859-2, gbk or shift_jis; \
             convert others with iconv"
                .into(),
        ),
    }
}

impl Charset {
    pub fn decode<'a>(
        &mut self,
        number: u64,
        line: &'a [u8],
        notes: &Notes,
    ) -> Result<Cow<'a, str>, String> {
        match (*self, str::from_utf8(line)) {
            (_, Ok(text)) if text.is_ascii() => Ok(text.into()),
            (Charset::Named(encoding), _) => {
                let text = encoding.decode_without_bom_handling_and_without_replacement(line);
                text.ok_or_else(|| format!("line {number} isn't {}", encoding.name()))
            }
            (Charset::Unknown | Charset::Utf8, Ok(text)) => {
                *self = Charset::Utf8;
                Ok(text.into())
            }
            (Charset::Utf8, Err(_)) | (Charset::Windows1252, Ok(_)) => Err(format!(
                "line {number} seems to have another encoding than the lines above it; name the right one with --encoding"
            )),
            (before, Err(_)) => {
                let (text, _) = WINDOWS_1252.decode_without_bom_handling(line);
                let has_undefined = text.contains(|it: char| it.is_control() && !it.is_ascii());
                if has_undefined
                    || line
                        .split(u8::is_ascii)
                        .any(|it| it.len() >= FOREIGN_RUN_BYTES)
                {
                    return Err(format!(
                        "line {number} isn't UTF-8, and doesn't look like Windows-1252; add --encoding NAME"
                    ));
                }
                if let Charset::Unknown = before {
                    let mut words = text.split(|it: char| it.is_ascii() && !it.is_alphabetic());
                    let word = words.find(|it| !it.is_ascii()).unwrap_or_default();
                    notes.say(format!(
                        "line {number} isn't UTF-8, so the table is read as Windows-1252; if \
                         \"{word:.40}\" is wrong, add --encoding NAME"
                    ));
                }
                *self = Charset::Windows1252;
                Ok(text)
            }
        }
    }
}
