//! [`Topic`]: a topic's name, with the types and formats of its records.

use std::sync::Arc;

use klamm_model::Timestamp;
use klamm_record::RecordView;

use crate::Record;
use crate::format::{Format, FormatError};

type EventTime<V> = Arc<dyn Fn(&V) -> Timestamp + Send + Sync>;

/// A topic's name, with the types and formats of its keys and values.
#[derive(Clone)]
pub struct Topic<K, V> {
    pub(crate) name: String,
    pub(crate) key: Arc<dyn Format<K>>,
    pub(crate) value: Arc<dyn Format<V>>,
    event_time: Option<EventTime<V>>,
}

impl<K: 'static, V: 'static> Topic<K, V> {
    /// The module [`format`](crate::format) has the formats.
    pub fn new(name: impl Into<String>, key: impl Format<K>, value: impl Format<V>) -> Self {
        Topic {
            name: name.into(),
            key: Arc::new(key),
            value: Arc::new(value),
            event_time: None,
        }
    }

    /// Takes the time of each record from its value instead of its timestamp. A deletion in a table keeps its timestamp.
    pub fn event_time(mut self, time_of: impl Fn(&V) -> Timestamp + Send + Sync + 'static) -> Self {
        self.event_time = Some(Arc::new(time_of));
        self
    }

    /// The topic's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn decode(&self, raw: &RecordView<'_>) -> Result<Record<K, V>, FormatError> {
        let key = self.decode_key(raw)?;
        let value = self.value.decode_in(raw.value, raw);
        let value = value.map_err(|error| error.within("the value"))?;
        let time_of = self.event_time.as_ref();
        let timestamp = time_of.map_or(raw.timestamp, |time_of| time_of(&value));
        Ok(Record {
            key,
            value,
            timestamp,
        })
    }

    /// For a table, in which a null value deletes its key.
    pub(crate) fn decode_change(
        &self,
        raw: &RecordView<'_>,
    ) -> Result<Record<K, Option<V>>, FormatError> {
        match raw.value {
            Some(_) => Ok(self.decode(raw)?.map_value(Some)),
            None => Ok(Record::new(self.decode_key(raw)?, None, raw.timestamp.0)),
        }
    }

    fn decode_key(&self, raw: &RecordView<'_>) -> Result<K, FormatError> {
        let key = self.key.decode_in(raw.key, raw);
        key.map_err(|error| error.within("the key"))
    }
}
