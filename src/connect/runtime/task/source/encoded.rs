//! [`Encoded`]: a source's batch as bytes. It is kept until its commit, so that an aborted transaction can be repeated.

use std::ops::Range;
use std::rc::Rc;

use klamm_client::ProducerRecord;
use klamm_connect::Text;
use klamm_model::Timestamp;
use klamm_record::Header;

use crate::offsets::{StoredChange, StoredOffset};
use crate::task::converters::Span;
use crate::task::target::Target;

#[derive(Default)]
pub struct Encoded {
    /// The keys, values and header values of all records.
    pub bytes: Vec<u8>,
    pub headers: Vec<(Text, Span)>,
    pub records: Vec<EncodedRecord>,
    pub offsets: Vec<StoredOffset>,
    pub set_changes: Vec<StoredChange>,
    pub on_commit: Option<Box<dyn FnOnce() + Send>>,
}

pub struct EncodedRecord {
    pub target: Rc<Target>,
    pub partition: Option<i32>,
    pub timestamp: Option<Timestamp>,
    pub key: Span,
    pub value: Span,
    /// Positions in [`Encoded::headers`].
    pub headers: Range<usize>,
}

impl Encoded {
    /// About how many bytes it takes.
    pub fn memory(&self) -> usize {
        let offsets: usize = self.offsets.iter().map(StoredOffset::size).sum();
        let set_changes: usize = self.set_changes.iter().map(StoredChange::size).sum();
        size_of::<Encoded>()
            + self.bytes.capacity()
            + size_of_val(&*self.headers)
            + size_of_val(&*self.records)
            + offsets
            + set_changes
    }

    /// One of its records, for the producer. `headers` is scratch space.
    pub fn view<'a: 'b, 'b>(
        &'a self,
        record: &'a EncodedRecord,
        headers: &'b mut Vec<Header<'a>>,
    ) -> ProducerRecord<'b> {
        let bytes = |span: &Span| span.clone().map(|range| &self.bytes[range]);
        let own = self.headers[record.headers.clone()].iter();
        headers.clear();
        headers.extend(own.map(|(name, value)| Header {
            key: name,
            value: bytes(value),
        }));
        ProducerRecord {
            topic: record.target.name(),
            partition: record.partition,
            key: bytes(&record.key),
            value: bytes(&record.value),
            headers,
            timestamp: record.timestamp,
        }
    }
}
