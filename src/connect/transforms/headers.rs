//! The transforms that change only headers.

use klamm_connect::{ConfigError, Header, Key, Record, Result, Settings, Text, java};

use crate::fields::names;
use crate::transform::{Transform, Verdict};

pub struct DropHeaders(Vec<Text>);

impl DropHeaders {
    pub const KEYS: &[Key] =
        &[Key::list("headers", "The names of the headers to remove.").required()];

    pub fn create(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        Ok(Box::new(DropHeaders(names(settings, "headers"))))
    }
}

impl Transform for DropHeaders {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        record
            .headers
            .retain(|header| !self.0.contains(&header.name));
        Ok(Verdict::Keep)
    }
}

pub struct InsertHeader(Header);

impl InsertHeader {
    pub const KEYS: &[Key] = &[
        Key::string("header", "The header's name.").required(),
        Key::string(
            "value.literal",
            "Its value. A number, a boolean, a date, a list or a map gets that type.",
        ),
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        // Unlike other required keys, it may be empty.
        if !settings.contains("value.literal") {
            return Err(ConfigError::new("value.literal", "this key is required"));
        }
        let data = java::parse_text(settings.text("value.literal"));
        Ok(Box::new(InsertHeader(Header {
            name: settings.text("header").into(),
            data,
        })))
    }
}

impl Transform for InsertHeader {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        record.headers.push(self.0.clone());
        Ok(Verdict::Keep)
    }
}
