//! [`Entry`]: a record as the input describes it.

use bytes::Bytes;

use klamm_client::ProducerRecord;
use klamm_model::Timestamp;
use klamm_record::Header;

use super::{Args, refused};
use crate::error::CliError;

#[derive(Debug, Default, PartialEq)]
pub struct Entry {
    /// Where it starts in the input, and its length there.
    pub line: u64,
    pub input_bytes: usize,
    pub key: Option<Content>,
    pub value: Option<Content>,
    pub headers: Vec<(String, Option<Bytes>)>,
    pub partition: Option<i32>,
    pub timestamp: Option<Timestamp>,
}

/// A key or a value. The variants differ in what a schema does to it.
#[derive(Clone, Debug, PartialEq)]
pub enum Content {
    /// A schema encodes it as JSON. Without a schema it is written as it is.
    Json(Bytes),
    /// Likewise, but a schema takes it as a string unless it is JSON that fits.
    Text(Bytes),
    /// The JSON that a schema has made of it. It can't be written without one.
    Decoded(Bytes),
    /// It is always written as it is.
    Encoded(Bytes),
}

impl Content {
    pub fn bytes(&self) -> &[u8] {
        let (Content::Json(bytes)
        | Content::Text(bytes)
        | Content::Decoded(bytes)
        | Content::Encoded(bytes)) = self;
        bytes
    }
}

impl Entry {
    /// Those of --tombstone.
    pub fn tombstones(args: &Args) -> impl Iterator<Item = Entry> + '_ {
        (1..).zip(&args.tombstones).map(|(line, key)| Entry {
            line,
            key: Some(Content::Text(key.clone().into())),
            ..Entry::default()
        })
    }

    /// Its own, and then those of --header.
    pub fn headers<'a>(&'a self, args: &'a Args) -> Vec<Header<'a>> {
        let own = (self.headers.iter()).map(|(key, value)| (key, value.as_deref()));
        let added = (args.headers.iter()).map(|(key, value)| (key, Some(value.as_bytes())));
        (own.chain(added).map(|(key, value)| Header { key, value })).collect()
    }

    pub fn record<'a>(&'a self, args: &'a Args, headers: &'a [Header<'a>]) -> ProducerRecord<'a> {
        ProducerRecord {
            topic: &args.topic,
            partition: args.partition.or(self.own_partition(args)),
            key: self.key.as_ref().map(Content::bytes),
            value: self.value.as_ref().map(Content::bytes),
            headers,
            timestamp: self.timestamp,
        }
    }

    /// Adds to the error of sending it where its partition came from.
    pub fn explain(&self, args: &Args, error: CliError) -> CliError {
        match self
            .own_partition(args)
            .filter(|_| args.partition.is_none())
        {
            Some(1..) => {
                let reason = format!("{error}; --repartition ignores the partitions in the input");
                refused(args, self.line, &reason)
            }
            _ => error,
        }
    }

    fn own_partition(&self, args: &Args) -> Option<i32> {
        self.partition.filter(|_| !args.repartition)
    }
}
