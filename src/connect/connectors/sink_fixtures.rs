//! What the tests of sinks share.

use std::sync::{Arc, Mutex};

use klamm_connect::{
    AddressRules, Config, Data, Directories, Error, Field, Origin, Record, Reporter, Result,
    Sandbox, Schema, Struct, TaskContext, TopicPartition, Value, async_trait,
};

/// Tolerates all errors, and notes them.
#[derive(Default)]
pub struct Reports {
    rejected: Mutex<Vec<(i64, String)>>,
    pub warnings: Mutex<Vec<String>>,
}

impl Reports {
    /// The context of a task that reports here.
    pub fn context(self: &Arc<Self>) -> TaskContext {
        context().with_reporter(self.clone())
    }

    /// Asserts that exactly these offsets have been rejected since the last call, for causes that contain these texts.
    #[track_caller]
    pub fn assert_rejected(&self, expected: &[(i64, &str)]) {
        let mut rejected = std::mem::take(&mut *self.rejected.lock().unwrap());
        rejected.sort();
        let mut pairs = rejected.iter().zip(expected);
        let is_expected =
            pairs.all(|(it, (offset, cause))| it.0 == *offset && it.1.contains(cause));
        assert!(
            is_expected && rejected.len() == expected.len(),
            "{rejected:#?}"
        );
    }
}

#[async_trait]
impl Reporter for Reports {
    async fn reject(&self, record: &Record, error: Error) -> Result<()> {
        let offset = record.origin.as_ref().unwrap().offset;
        self.rejected
            .lock()
            .unwrap()
            .push((offset, error.to_string()));
        Ok(())
    }

    fn warn(&self, message: &str) {
        self.warnings.lock().unwrap().push(message.into());
    }
}

/// The context of a task that tolerates no errors, and can reach only loopback.
pub fn context() -> TaskContext {
    let sandbox = Sandbox::new(Directories::new("files")).dialing(AddressRules::loopback());
    TaskContext::new("test", sandbox)
}

/// Reads `key=value` pairs that are separated by spaces. Later ones replace earlier ones.
pub fn config(text: &str) -> Config {
    let pairs = text
        .split_whitespace()
        .map(|pair| pair.split_once('=').unwrap());
    pairs
        .map(|(key, value)| (key.into(), value.into()))
        .collect()
}

pub fn partition(topic: &str, partition: i32) -> TopicPartition {
    TopicPartition {
        topic: topic.into(),
        partition,
        topic_id: 1,
    }
}

pub fn record_at(partition: &TopicPartition, offset: i64, value: impl Into<Data>) -> Record {
    let mut record = Record::new(partition.topic.clone(), value);
    record.origin = Some(Origin {
        partition: partition.clone(),
        offset,
    });
    record
}

/// A struct with these fields and values.
pub fn row<'a>(fields: impl IntoIterator<Item = (&'a str, Schema, Value)>) -> Struct {
    let split = |(name, schema, value)| (Field::new(name, schema), value);
    let (fields, values): (Vec<_>, _) = fields.into_iter().map(split).unzip();
    Struct::new(&Schema::of_struct(fields), values)
}
