//! [`Cursor`]: how far a file has been read, as it is stored in a connector's offsets.

use klamm_connect::{Error, Properties, Result};
use serde::{Deserialize, Serialize};

use super::content::Mark;

/// Follows its content from one name and one file to the next. Fields that are added later need a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// The path under which the lines were written. It stays when the file is rotated.
    pub origin: String,
    /// Where the file was seen last.
    pub path: String,
    /// The next byte to read, counted after decompression.
    pub position: u64,
    /// The checksums of the [`Mark`] at the position.
    pub checksums: [u32; 2],
    #[serde(with = "as_text")]
    pub inode: u64,
    /// The file's time of creation in nanoseconds, or 0 if it is unknown.
    #[serde(with = "as_text")]
    pub created: i64,
    /// The file's time of modification when it was first read.
    #[serde(with = "as_text")]
    pub first_modified: i64,
    /// The file's time of modification when it was read last.
    #[serde(with = "as_text")]
    pub modified: i64,
    /// The file's size when it was read last.
    pub size: u64,
    /// How many of those bytes were NULs at its end.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub padding: u64,
    /// Nothing is left to read while the file stays unmodified: it is compressed, skipped, or continued by a newer version.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub finished: bool,
    /// The position is within a line that exceeds the limit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_long_line: bool,
}

impl Cursor {
    pub fn parse(offset: &Properties) -> Result<Cursor> {
        Cursor::deserialize(serde_json::Value::from_iter(offset.clone()))
            .map_err(|error| Error::data(format!("this isn't the offset of a file: {error}")))
    }

    pub fn to_offset(&self) -> Properties {
        let json = serde_json::to_value(self).and_then(serde_json::from_value);
        json.expect("a cursor is an object with plain fields")
    }

    pub fn mark(&self) -> Mark {
        let [head, tail] = self.checksums;
        Mark {
            position: self.position,
            head,
            tail,
        }
    }

    pub fn move_to(&mut self, mark: Mark) {
        (self.position, self.checksums) = (mark.position, [mark.head, mark.tail]);
    }

    /// Whether the file has been renamed away from its origin.
    pub fn is_rotated(&self) -> bool {
        self.path != self.origin
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Stores large numbers as text, since tools that edit offsets as JSON would round them.
mod as_text {
    use std::fmt::Display;
    use std::str::FromStr;

    use serde::{Deserialize, Deserializer, Serializer, de};

    pub fn serialize<S: Serializer>(number: &impl Display, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(number)
    }

    pub fn deserialize<'de, T: FromStr<Err: Display>, D: Deserializer<'de>>(
        input: D,
    ) -> Result<T, D::Error> {
        String::deserialize(input)?
            .parse()
            .map_err(de::Error::custom)
    }
}
