//! The record batch in Kafka's format v2 (magic 2, KIP-98). Listeners, nodes and logs all use it.
//!
//! A producer builds and compresses a batch ([`BatchBuilder`]). The leader checks it ([`validate`]), and
//! assigns the base offset and the leader epoch, which the checksum doesn't include. Otherwise it stores the
//! bytes as they are, with two exceptions: it rewrites a batch that some consumers couldn't read, and it
//! recompresses a batch if the topic has another `compression.type` ([`compress_as`]). Later only compaction
//! changes a batch, when it removes records ([`filter`](fn@filter)). A mirror appends copies of another cluster's batches
//! ([`Batch::copy`], [`validate_copy`]).

mod batch;
mod builder;
pub mod checksum;
mod compression;
mod copy;
mod delay;
mod excerpt;
mod filter;
mod iter;
mod legacy;
mod marker;
mod refused;
mod rewrite;
mod validate;
mod walk;

#[cfg(test)]
mod tests;

pub use batch::{Attributes, Batch, BatchHeader, Codec, RecordError, TimestampType};
pub use builder::{BatchBuilder, Header, ProducerStamp, restamp, sequence_after};
pub use compression::{Compression, decompress};
pub use copy::validate_copy;
pub use excerpt::Bookmark;
pub use filter::{EmptyBatch, Filtered, Removed, Retention, filter};
pub use iter::{BatchRecords, Headers, RecordIter, RecordView};
pub use refused::{RecordFault, RefusedRecord, RefusedRecords};
pub use rewrite::compress_as;
pub use validate::{Checked, KeyRule, Limits, TimestampRule, Unread, validate, validate_within};

/// Another name for [`Retention`], for programs that use it.
pub type Fate = Retention;
