//! The producer's configuration.

use std::time::Duration;

use super::record::DeliveryListener;
use crate::cluster::FOREVER;
use klamm_record::Codec;

/// When a record counts as delivered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Acks {
    /// When it is written to the connection. Losses go unnoticed, and offsets are -1.
    None,
    /// When the partition's leader has appended it.
    Leader,
    /// When all in-sync replicas have it. With the broker's `log.flush = "synced"`, on disk.
    #[default]
    All,
}

impl Acks {
    /// The value in a Produce request.
    pub(super) fn code(self) -> i16 {
        match self {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        }
    }
}

/// Whether the broker recognises resent batches, so that no retry duplicates records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Idempotence {
    /// Enabled with [`Acks::All`], otherwise disabled.
    #[default]
    Automatic,
    /// Has no effect with [`Acks::None`].
    Enabled,
    /// A retry may duplicate a batch. Only one batch of a partition is in flight, so that retries keep the order.
    Disabled,
}

/// How a producer behaves. With the defaults no record is lost, duplicated or reordered.
#[derive(Clone)]
pub struct ProducerConfig {
    /// When a record counts as delivered.
    pub acks: Acks,
    /// Whether retries can duplicate records.
    pub idempotence: Idempotence,
    /// How batches are compressed.
    pub codec: Codec,
    /// A batch is full at this many bytes of records, before compression. A larger record gets a batch of its own.
    pub batch_bytes: usize,
    /// How long a batch waits for more records while other batches of its partition are in flight. With none in
    /// flight it is sent at once.
    pub linger: Duration,
    /// The maximum number of batches in flight per partition. The broker recognises only the last 5 when they are
    /// resent.
    pub in_flight_max: usize,
    /// The maximum size of all records that are buffered or in flight. `send` waits for space.
    pub buffer_bytes: usize,
    /// The maximum size of a record with its key and headers.
    pub record_bytes_max: usize,
    /// How long a record is retried, counted from `send`. While a quota slows the producer down, it counts from the
    /// last delivery by the same broker.
    pub delivery_timeout: Duration,
    /// How long the broker may wait for its replicas, with [`Acks::All`].
    pub replication_timeout: Duration,
    /// Called with the outcome of each batch.
    pub delivery_listener: Option<DeliveryListener>,
}

impl Default for ProducerConfig {
    fn default() -> Self {
        ProducerConfig {
            acks: Acks::All,
            idempotence: Idempotence::Automatic,
            codec: Codec::None,
            batch_bytes: 64 * 1024,
            linger: Duration::from_millis(5),
            in_flight_max: 5,
            buffer_bytes: 32 * 1024 * 1024,
            record_bytes_max: 1024 * 1024,
            delivery_timeout: Duration::from_secs(120),
            replication_timeout: Duration::from_secs(30),
            delivery_listener: None,
        }
    }
}

impl ProducerConfig {
    /// Limits all durations, so that adding them to an `Instant` doesn't overflow.
    pub(super) fn bounded(self) -> ProducerConfig {
        ProducerConfig {
            linger: self.linger.min(FOREVER),
            delivery_timeout: self.delivery_timeout.min(FOREVER),
            replication_timeout: self.replication_timeout.min(FOREVER),
            ..self
        }
    }

    pub(super) fn is_idempotent(&self) -> bool {
        match (self.idempotence, self.acks) {
            (Idempotence::Disabled, _) | (_, Acks::None) => false,
            (Idempotence::Enabled, _) => true,
            (Idempotence::Automatic, acks) => acks == Acks::All,
        }
    }

    /// The maximum number of batches in flight. See [`Idempotence::Disabled`] for why it may be 1.
    pub(super) fn window(&self) -> usize {
        match self.is_idempotent() || self.acks == Acks::None {
            true => self.in_flight_max.max(1),
            false => 1,
        }
    }
}

impl std::fmt::Debug for ProducerConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProducerConfig")
            .field("acks", &self.acks)
            .field("idempotence", &self.idempotence)
            .field("codec", &self.codec)
            .field("batch_bytes", &self.batch_bytes)
            .field("linger", &self.linger)
            .field("in_flight_max", &self.in_flight_max)
            .field("buffer_bytes", &self.buffer_bytes)
            .field("record_bytes_max", &self.record_bytes_max)
            .field("delivery_timeout", &self.delivery_timeout)
            .field("replication_timeout", &self.replication_timeout)
            .finish_non_exhaustive()
    }
}
