//! [`Outbox`]: the records that a task has produced, until they are sent.

use std::ops::Range;

use klamm_client::ProducerRecord;
use klamm_model::Timestamp;
use klamm_record::Header;

use super::{Destination, Layout};
use crate::Result;
use crate::format::{Format, FormatError};
use crate::state::codec;

/// A place in [`Outbox::bytes`].
pub type Span = Range<usize>;

#[derive(Default)]
pub struct Outbox {
    pub records: Vec<Outgoing>,
    pub bytes: Vec<u8>,
    headers: Vec<(Span, Option<Span>)>,
}

pub struct Outgoing {
    pub to: Destination,
    /// `None` leaves it to the producer.
    pub partition: Option<i32>,
    pub key: Option<Span>,
    pub value: Option<Span>,
    /// From [`Outbox::add_headers`].
    pub headers: Range<usize>,
    pub timestamp: i64,
}

impl Outbox {
    pub fn add_bytes(&mut self, bytes: &[u8]) -> Span {
        self.bytes.extend_from_slice(bytes);
        self.bytes.len() - bytes.len()..self.bytes.len()
    }

    pub fn add_formatted<T: 'static>(
        &mut self,
        format: &dyn Format<T>,
        data: Option<&T>,
    ) -> Result<Option<Span>, FormatError> {
        let Some(data) = data.filter(|it| !format.is_null(it)) else {
            return Ok(None);
        };
        let start = self.bytes.len();
        format.encode(data, &mut self.bytes)?;
        Ok(Some(start..self.bytes.len()))
    }

    /// In the encoding of internal topics.
    pub fn add_encoded(&mut self, data: &impl serde::Serialize) -> Result<Span> {
        let start = self.bytes.len();
        codec::encode(data, &mut self.bytes)?;
        Ok(start..self.bytes.len())
    }

    pub fn add_headers<'a>(&mut self, headers: impl Iterator<Item = Header<'a>>) -> Range<usize> {
        let start = self.headers.len();
        for Header { key, value } in headers {
            let spans = (
                self.add_bytes(key.as_bytes()),
                value.map(|it| self.add_bytes(it)),
            );
            self.headers.push(spans);
        }
        start..self.headers.len()
    }

    /// The headers of all records, for [`Outbox::view`].
    pub fn headers(&self) -> Vec<Header<'_>> {
        let header = |(key, value): &(Span, Option<Span>)| Header {
            key: str::from_utf8(&self.bytes[key.clone()]).expect("it was a string"),
            value: self.slice(value),
        };
        self.headers.iter().map(header).collect()
    }

    pub fn view<'a>(
        &'a self,
        record: &Outgoing,
        headers: &'a [Header<'a>],
        layout: &'a Layout,
    ) -> ProducerRecord<'a> {
        ProducerRecord {
            topic: layout.topic(record.to),
            partition: record.partition,
            key: self.slice(&record.key),
            value: self.slice(&record.value),
            headers: &headers[record.headers.clone()],
            timestamp: Some(Timestamp(record.timestamp)),
        }
    }

    pub fn slice(&self, span: &Option<Span>) -> Option<&[u8]> {
        span.clone().map(|span| &self.bytes[span])
    }

    pub fn clear(&mut self) {
        self.records.clear();
        self.bytes.clear();
        self.headers.clear();
    }
}
