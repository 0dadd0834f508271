//! The converters of a task, and which of them has failed.

use std::ops::Range;

use bytes::Bytes;

use klamm_connect::{Data, Header, Origin, Record};
use klamm_converters::Converter;
use klamm_model::Timestamp;
use klamm_record::{Headers, RecordView};

use super::errors::{Fault, Stage};

/// A part of a buffer. `None` is null.
pub type Span = Option<Range<usize>>;

pub struct Converters {
    pub key: Converter,
    pub value: Converter,
    pub header: Converter,
}

impl Converters {
    /// A record of a topic, as data.
    pub(super) async fn decode(
        &mut self,
        origin: Origin,
        read: &RecordView<'_>,
    ) -> Result<Record, Fault> {
        let topic = &origin.partition.topic;
        let key = decode(
            &mut self.key,
            Stage::KeyConverter,
            topic,
            read.key,
            read.headers,
        )
        .await?;
        let value = decode(
            &mut self.value,
            Stage::ValueConverter,
            topic,
            read.value,
            read.headers,
        )
        .await?;
        let mut record = Record::new(topic.clone(), value).with_key(key);
        for header in read.headers.iter() {
            let data = decode(
                &mut self.header,
                Stage::HeaderConverter,
                topic,
                header.value,
                Headers::default(),
            )
            .await?;
            record.headers.push(Header {
                name: header.key.into(),
                data,
            });
        }
        record.partition = Some(origin.partition.partition);
        record.timestamp = (read.timestamp != Timestamp::NONE).then_some(read.timestamp.0);
        record.origin = Some(origin);
        Ok(record)
    }
}

/// Appends the data's bytes to the buffer, and returns where they are.
pub(super) async fn encode(
    converter: &mut Converter,
    stage: Stage,
    topic: &str,
    data: &Data,
    buffer: &mut Vec<u8>,
) -> Result<Span, Fault> {
    let start = buffer.len();
    match converter.encode(topic, data, buffer).await {
        Ok(has_bytes) => Ok(has_bytes.then_some(start..buffer.len())),
        Err(error) => Err(Fault::new(stage, converter.class(), error)),
    }
}

/// The bytes are copied, since a sink that keeps the data would otherwise keep the whole response of a fetch.
async fn decode(
    converter: &mut Converter,
    stage: Stage,
    topic: &str,
    bytes: Option<&[u8]>,
    headers: Headers<'_>,
) -> Result<Data, Fault> {
    let decoded = converter
        .decode_with_headers(topic, bytes.map(Bytes::copy_from_slice), headers.raw())
        .await;
    decoded.map_err(|error| Fault::new(stage, converter.class(), error))
}
