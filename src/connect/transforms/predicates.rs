//! The predicates, and `Filter`, which drops the records that one of them chooses.

use klamm_connect::{ConfigError, Key, Record, Result, Settings, Text};

use crate::cache::Cache;
use crate::pattern::Pattern;
use crate::transform::{Predicate, Transform, Verdict};

pub struct Filter;

impl Filter {
    pub const KEYS: &[Key] = &[];

    pub fn create(_: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        Ok(Box::new(Filter))
    }
}

impl Transform for Filter {
    fn apply(&mut self, _: &mut Record) -> Result<Verdict> {
        Ok(Verdict::Drop)
    }
}

pub struct RecordIsTombstone;

impl RecordIsTombstone {
    pub const KEYS: &[Key] = &[];

    pub fn create(_: &Settings) -> Result<Box<dyn Predicate>, ConfigError> {
        Ok(Box::new(RecordIsTombstone))
    }
}

impl Predicate for RecordIsTombstone {
    fn test(&mut self, record: &Record) -> Result<bool> {
        Ok(record.value.value.is_null())
    }
}

pub struct HasHeaderKey(String);

impl HasHeaderKey {
    pub const KEYS: &[Key] = &[Key::string("name", "The header's name.").required()];

    pub fn create(settings: &Settings) -> Result<Box<dyn Predicate>, ConfigError> {
        Ok(Box::new(HasHeaderKey(settings.text("name").into())))
    }
}

impl Predicate for HasHeaderKey {
    fn test(&mut self, record: &Record) -> Result<bool> {
        Ok(record.headers.iter().any(|header| header.name == self.0))
    }
}

pub struct TopicNameMatches {
    pattern: Pattern,
    topics: Cache<Text, bool>,
}

impl TopicNameMatches {
    pub const KEYS: &[Key] =
        &[Key::string("pattern", "A regular expression for the whole name.").required()];

    pub fn create(settings: &Settings) -> Result<Box<dyn Predicate>, ConfigError> {
        let pattern = Pattern::new(settings.text("pattern"))
            .map_err(|cause| ConfigError::new("pattern", cause))?;
        Ok(Box::new(TopicNameMatches {
            pattern,
            topics: Cache::default(),
        }))
    }
}

impl Predicate for TopicNameMatches {
    fn test(&mut self, record: &Record) -> Result<bool> {
        self.topics
            .get(&record.topic, || self.pattern.matches(&record.topic))
            .copied()
    }
}
