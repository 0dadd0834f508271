//! [`Charset`]: finding line breaks in encoded text, and decoding the lines between them.

use bytes::Bytes;
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use klamm_connect::Text;

pub const LF: u16 = b'\n' as u16;
pub const CR: u16 = b'\r' as u16;

/// An encoding in which line breaks can be found without decoding: UTF-16, or one that extends ASCII.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Charset(&'static Encoding);

impl Charset {
    /// Takes the labels of the WHATWG's Encoding Standard, and common variants of them.
    pub fn named(label: &str) -> Option<Charset> {
        let spellings = [
            label.into(),
            label.replace('_', "-"),
            label.replace('-', ""),
        ];
        let encoding =
            (spellings.iter()).find_map(|it: &String| Encoding::for_label(it.as_bytes()))?;
        let charset = Charset(encoding);
        (encoding.is_ascii_compatible() || charset.width() == 2).then_some(charset)
    }

    /// The charset of a file that begins with `head`. A byte order mark overrides this one.
    pub fn of_file(self, head: &[u8]) -> Charset {
        Encoding::for_bom(head).map_or(self, |(encoding, _)| Charset(encoding))
    }

    pub fn name(self) -> &'static str {
        self.0.name()
    }

    /// The bytes in a code unit.
    pub fn width(self) -> usize {
        1 + usize::from(self.0 == UTF_16LE || self.0 == UTF_16BE)
    }

    /// The code unit at this index.
    pub fn unit(self, bytes: &[u8], index: usize) -> Option<u16> {
        match *bytes.get(index..index + self.width())? {
            [low, high] if self.0 == UTF_16LE => Some(u16::from_le_bytes([low, high])),
            [high, low] => Some(u16::from_be_bytes([high, low])),
            _ => Some(bytes[index].into()),
        }
    }

    /// The index of the first CR or LF.
    pub fn find_break(self, bytes: &[u8]) -> Option<usize> {
        let mut found = memchr::memchr2_iter(b'\n', b'\r', bytes);
        match self.width() {
            1 => found.next(),
            _ => (found.map(|index| index & !1))
                .find(|&index| matches!(self.unit(bytes, index), Some(LF | CR))),
        }
    }

    /// The index after the last CR or LF.
    pub fn last_line_start(self, bytes: &[u8]) -> Option<usize> {
        let mut indexes = (0..bytes.len()).step_by(self.width()).rev();
        let found = indexes.find(|&index| matches!(self.unit(bytes, index), Some(LF | CR)));
        found.map(|index| index + self.width())
    }

    /// The index after the break at this one, which may be CR LF.
    pub fn after_break(self, bytes: &[u8], index: usize) -> usize {
        let next = index + self.width();
        match self.unit(bytes, index) == Some(CR) && self.unit(bytes, next) == Some(LF) {
            true => next + self.width(),
            false => next,
        }
    }

    /// The length without the NUL characters at the end.
    pub fn unpadded_len(self, bytes: &[u8]) -> usize {
        let len = bytes
            .iter()
            .rposition(|byte| *byte != 0)
            .map_or(0, |last| last + 1);
        len.next_multiple_of(self.width()).min(bytes.len())
    }

    /// `None` if the bytes are invalid. UTF-8 isn't copied.
    pub fn decode(self, bytes: Bytes) -> Option<Text> {
        if self.0 == UTF_8 {
            return Text::from_utf8(bytes).ok();
        }
        let text = (self.0).decode_without_bom_handling_and_without_replacement(&bytes)?;
        Some(text.into_owned().into())
    }

    /// Puts U+FFFD in the place of invalid bytes.
    pub fn decode_lossy(self, bytes: &[u8]) -> Text {
        self.0
            .decode_without_bom_handling(bytes)
            .0
            .into_owned()
            .into()
    }
}
