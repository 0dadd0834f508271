//! [`Record`]: what sources produce, transforms change and sinks consume.

use crate::{Data, Text};

/// A record whose key, value and headers are data, not bytes.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Record {
    /// Where a source's record goes. Sinks derive the name of a table or a file from it. Transforms may change it.
    pub topic: Text,
    /// For a source's record, `None` chooses the partition by the key.
    pub partition: Option<i32>,
    /// For a source's record, a key that chooses the partition in place of its own.
    pub partition_key: Option<Box<Data>>,
    /// The key.
    pub key: Data,
    /// The value. Null is a tombstone.
    pub value: Data,
    /// Milliseconds since 1970. For a source's record, `None` is the time at which it is written.
    pub timestamp: Option<i64>,
    /// The headers. A name may occur more than once.
    pub headers: Vec<Header>,
    /// Where a sink's record was read, whatever the transforms did to it. `None` for a source's record.
    pub origin: Option<Origin>,
}

impl Record {
    /// A record with this value, and no key.
    pub fn new(topic: impl Into<Text>, value: impl Into<Data>) -> Record {
        Record {
            topic: topic.into(),
            partition: None,
            partition_key: None,
            key: Data::default(),
            value: value.into(),
            timestamp: None,
            headers: Vec::new(),
            origin: None,
        }
    }

    /// Sets the key.
    pub fn with_key(self, key: impl Into<Data>) -> Record {
        Record {
            key: key.into(),
            ..self
        }
    }

    /// Adds a header.
    pub fn with_header(mut self, name: impl Into<Text>, data: Data) -> Record {
        self.headers.push(Header {
            name: name.into(),
            data,
        });
        self
    }
}

/// A header of a record.
#[derive(Clone, Debug, PartialEq)]
pub struct Header {
    /// Its name.
    pub name: Text,
    /// Its value.
    pub data: Data,
}

/// One partition of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: Text,
    /// The partition's number.
    pub partition: i32,
    /// Differs between two topics of the same name, one created after the other was deleted. A sink that stores offsets
    /// must not apply those of the first to the second.
    pub topic_id: u128,
}

/// The place of a record in its topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// Its partition.
    pub partition: TopicPartition,
    /// Its offset.
    pub offset: i64,
}
