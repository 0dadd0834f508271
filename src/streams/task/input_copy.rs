//! [`InputCopy`]: an input record that travels with its results, so that it can be kept if they turn out to be late.

use bytes::Bytes;
use klamm_record::{Header, RecordView};
use serde::{Deserialize, Serialize};

use super::outbox::Outgoing;
use super::{Destination, Outbox};

/// The header that has an encoded copy. It appears only in repartition topics.
pub const COPY_HEADER: &str = "__streams.input";

/// Where a record was read.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Position {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

/// A record as its producer wrote it.
#[derive(Serialize, Deserialize)]
pub struct InputCopy {
    pub position: Position,
    timestamp: i64,
    key: Option<Bytes>,
    value: Option<Bytes>,
    headers: Vec<(String, Option<Bytes>)>,
}

impl InputCopy {
    pub fn of(topic: &str, partition: i32, record: &RecordView<'_>) -> InputCopy {
        let copy = |bytes: Option<&[u8]>| bytes.map(Bytes::copy_from_slice);
        let headers = record.headers.iter();
        InputCopy {
            position: Position {
                topic: topic.into(),
                partition,
                offset: record.offset.0,
            },
            timestamp: record.timestamp.0,
            key: copy(record.key),
            value: copy(record.value),
            headers: Vec::from_iter(headers.map(|header| (header.key.into(), copy(header.value)))),
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        rmp_serde::to_vec(self).expect("all its fields can be encoded")
    }

    pub fn decode(bytes: &[u8]) -> Option<InputCopy> {
        rmp_serde::from_slice(bytes).ok()
    }

    /// Sends the record with the headers of KIP-1034. Its timestamp becomes a header too, or retention might delete it at once.
    pub fn set_aside(&self, to: Destination, reason: &str, now: i64, outbox: &mut Outbox) {
        let Position {
            topic,
            partition,
            offset,
        } = &self.position;
        let details = [
            ("__streams.errors.message", reason.to_owned()),
            ("__streams.errors.topic", topic.clone()),
            ("__streams.errors.partition", partition.to_string()),
            ("__streams.errors.offset", offset.to_string()),
            ("__streams.errors.timestamp", self.timestamp.to_string()),
        ];
        let own = self.headers.iter().map(|(key, value)| Header {
            key,
            value: value.as_deref(),
        });
        let added = details.iter().map(|(key, value)| Header {
            key,
            value: Some(value.as_bytes()),
        });
        let record = Outgoing {
            to,
            partition: None,
            key: self.key.as_ref().map(|key| outbox.add_bytes(key)),
            value: self.value.as_ref().map(|value| outbox.add_bytes(value)),
            headers: outbox.add_headers(own.chain(added)),
            timestamp: now,
        };
        outbox.records.push(record);
    }
}
