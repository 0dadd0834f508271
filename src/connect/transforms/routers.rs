//! The transforms that change only the topic.

use klamm_connect::{ConfigError, Error, Key, Record, Result, Settings, Text};

use crate::cache::Cache;
use crate::date_format::DateFormat;
use crate::pattern::Substitution;
use crate::transform::{Transform, Verdict};

pub struct RegexRouter {
    substitution: Substitution,
    topics: Cache<Text, Option<Text>>,
}

impl RegexRouter {
    pub const KEYS: &[Key] = &[
        Key::string(
            "regex",
            "A regular expression. Topics that it doesn't match as a whole stay as they are.",
        )
        .required(),
        Key::string(
            "replacement",
            "The new topic, with $1 or ${name} for a group.",
        )
        .required(),
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        let substitution = Substitution::from_keys(settings, "regex", "replacement")?;
        Ok(Box::new(RegexRouter {
            substitution,
            topics: Cache::default(),
        }))
    }
}

impl Transform for RegexRouter {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        if let Some(topic) = self
            .topics
            .get(&record.topic, || self.substitution.apply(&record.topic))?
        {
            record.topic = topic.clone();
        }
        Ok(Verdict::Keep)
    }
}

pub struct TimestampRouter {
    template: String,
    format: DateFormat,
}

impl TimestampRouter {
    pub const KEYS: &[Key] = &[
        Key::string(
            "topic.format",
            "The new topic, with ${topic} and ${timestamp}.",
        )
        .default("${topic}-${timestamp}"),
        Key::string(
            "timestamp.format",
            "A SimpleDateFormat pattern for the record's timestamp, in UTC.",
        )
        .default("yyyyMMdd"),
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        Ok(Box::new(TimestampRouter::new(
            settings,
            "timestamp.format",
        )?))
    }

    pub fn new(settings: &Settings, format_key: &str) -> Result<TimestampRouter, ConfigError> {
        let format = DateFormat::new(settings.text(format_key));
        Ok(TimestampRouter {
            template: settings.text("topic.format").into(),
            format: format.map_err(|cause| ConfigError::new(format_key, cause))?,
        })
    }

    pub fn route(&self, record: &mut Record, timestamp: i64) {
        let topic = self.template.replace("${topic}", &record.topic);
        record.topic = topic
            .replace("${timestamp}", &self.format.write(timestamp))
            .into();
    }
}

impl Transform for TimestampRouter {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        let timestamp = record
            .timestamp
            .ok_or_else(|| Error::data("the record has no timestamp"))?;
        self.route(record, timestamp);
        Ok(Verdict::Keep)
    }
}
