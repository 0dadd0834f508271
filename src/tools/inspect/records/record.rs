//! [`Record`]: a record with what its schemas or formats make of it.

use serde_json::value::RawValue;

use klamm_record::RecordView;
use klamm_serdes::{PlainFormat, RecordPart};

/// The formats that the user has named. They take the place of schemas.
#[derive(Clone, Copy, Debug, Default)]
pub struct Formats {
    pub key: Option<PlainFormat>,
    pub value: Option<PlainFormat>,
}

impl Formats {
    pub fn of(self, part: RecordPart) -> Option<PlainFormat> {
        match part {
            RecordPart::Key => self.key,
            RecordPart::Value => self.value,
        }
    }
}

/// What the bytes are that people see of a key or a value.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Shown {
    Stored,
    BySchema,
    /// The JSON that a format has made.
    Json,
    /// Hexadecimal digits without quotes.
    Digits,
}

/// A record with its place, and with what its schemas make of it.
pub struct Record<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub view: RecordView<'a>,
    /// `None` if the key has neither a schema nor a format, or doesn't match it.
    pub decoded_key: Option<Box<RawValue>>,
    pub decoded_value: Option<Box<RawValue>>,
    /// What the key means. `None` if there is nothing to interpret.
    pub interpreted_key: Option<Box<RawValue>>,
    pub interpreted_value: Option<Box<RawValue>>,
    pub(super) formats: Formats,
}

impl<'a> Record<'a> {
    /// A record that isn't decoded.
    pub fn raw(topic: &'a str, partition: i32, view: RecordView<'a>) -> Record<'a> {
        Record {
            topic,
            partition,
            view,
            decoded_key: None,
            decoded_value: None,
            interpreted_key: None,
            interpreted_value: None,
            formats: Formats::default(),
        }
    }

    /// The record with what its key and value mean in place of how they were written.
    pub fn interpreted(&self) -> Record<'a> {
        Record {
            decoded_key: self
                .interpreted_key
                .as_ref()
                .or(self.decoded_key.as_ref())
                .cloned(),
            decoded_value: self
                .interpreted_value
                .as_ref()
                .or(self.decoded_value.as_ref())
                .cloned(),
            formats: self.formats,
            ..Record::raw(self.topic, self.partition, self.view)
        }
    }

    pub(super) fn meaning(&self, part: RecordPart) -> Option<&[u8]> {
        let json = match part {
            RecordPart::Key => &self.interpreted_key,
            RecordPart::Value => &self.interpreted_value,
        };
        Some(json.as_ref()?.get().as_bytes())
    }

    /// The key as people see it: decoded if possible, and otherwise its bytes.
    pub fn key(&self) -> Option<&[u8]> {
        Some(self.shown(RecordPart::Key)?.0)
    }

    /// Like [`Record::key`].
    pub fn value(&self) -> Option<&[u8]> {
        Some(self.shown(RecordPart::Value)?.0)
    }

    pub(super) fn shown(&self, part: RecordPart) -> Option<(&[u8], Shown)> {
        let decoded = match part {
            RecordPart::Key => &self.decoded_key,
            RecordPart::Value => &self.decoded_value,
        };
        let Some(json) = decoded.as_deref().map(RawValue::get) else {
            return Some((stored(&self.view, part)?, Shown::Stored));
        };
        Some(match self.formats.of(part) {
            Some(PlainFormat::Hex | PlainFormat::Uuid) => {
                (json.trim_matches('"').as_bytes(), Shown::Digits)
            }
            Some(_) => (json.as_bytes(), Shown::Json),
            None => (json.as_bytes(), Shown::BySchema),
        })
    }
}

pub(super) fn stored<'a>(view: &RecordView<'a>, part: RecordPart) -> Option<&'a [u8]> {
    match part {
        RecordPart::Key => view.key,
        RecordPart::Value => view.value,
    }
}
