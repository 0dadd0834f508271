//! Transactions in a log: appends markers as the leader, and answers questions about producers.

use super::append::StagedBatches;
use super::producer_state::Undo;
use super::transactions::{AbortedTransactions, MarkerIs};
use super::{ActiveProducer, AppendError, AppendedBatch, Log, LogError};
use klamm_model::{LeaderEpoch, Marker, Offset, ProducerIdentity, Timestamp, TransactionVersion};
use klamm_record::Batch;

impl Log {
    /// Appends the marker that ends a producer's transaction, and returns its place or the reason
    /// why it was refused. See [`PartitionTransactions::check_marker`] for the rules.
    ///
    /// A repeated marker isn't written again. Its place is empty and lies at the log's end, so the
    /// first marker is committed when that place is.
    ///
    /// [`PartitionTransactions::check_marker`]: super::PartitionTransactions::check_marker
    pub fn append_marker(
        &mut self,
        marker: &Marker,
        version: TransactionVersion,
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<Result<AppendedBatch, AppendError>, LogError> {
        self.all_or_nothing(|log, undo| {
            let base_offset = log.end_offset;
            match log.admit_marker(marker, version, epoch) {
                Ok(MarkerIs::New) => log.write_marker(marker, epoch, now, undo)?,
                Ok(MarkerIs::Repeated) => {}
                Err(refusal) => return Ok(Err(refusal)),
            }
            if version == TransactionVersion::V2 {
                // The marker's epoch is that of the next transaction, which has no batches yet.
                log.producers.expect_sequence_zero(marker.producer);
            }
            Ok(Ok(AppendedBatch {
                base_offset,
                next_offset: log.end_offset,
                log_append_time: log.log_append_time(now),
            }))
        })
    }

    /// A marker is accepted even if it exceeds `segment.bytes`: its transaction has to end.
    fn admit_marker(
        &self,
        marker: &Marker,
        version: TransactionVersion,
        epoch: LeaderEpoch,
    ) -> Result<MarkerIs, AppendError> {
        self.check_leader_epoch(epoch)?;
        if self.end_offset.0 == i64::MAX {
            return Err(AppendError::OffsetsExhausted { records: 1 });
        }
        self.producers.check_marker(marker, version)
    }

    fn write_marker(
        &mut self,
        marker: &Marker,
        epoch: LeaderEpoch,
        now: Timestamp,
        undo: &mut Vec<Undo>,
    ) -> Result<(), LogError> {
        let batch = Batch::of_marker(marker, now);
        let (header, head) = self.stamp(&batch, self.end_offset, epoch, now);
        if self.must_roll(&header, 0, &[], now) {
            self.roll(now)?;
        }
        undo.push(self.producers.record_marker(marker, self.end_offset, now));
        let mut staged = StagedBatches::default();
        staged.push(header, head.bytes(), batch.bytes());
        self.write(&mut staged)
    }

    /// The offset below which all transactions are decided: the limit for readers of committed
    /// records. It lies between the log's start and its high watermark.
    pub fn last_stable_offset(&self) -> Offset {
        let transactions = self.producers.transactions();
        transactions.last_stable_offset(self.start_offset, self.high_watermark)
    }

    /// The offset below which each transaction has a marker, committed or not.
    pub(super) fn decided_offset(&self) -> Offset {
        let first_open = self.producers.transactions().first_open_offset();
        first_open.unwrap_or(self.end_offset)
    }

    /// The aborted transactions that may have batches in the log.
    pub fn aborted_transactions(&self) -> &AbortedTransactions {
        self.producers.transactions().aborted()
    }

    /// Whether the producer has an open transaction in exactly this epoch.
    pub fn has_open_transaction(&self, producer: ProducerIdentity) -> bool {
        self.producers.transactions().is_open(producer)
    }

    /// The epoch of the producer's last batch or marker, if the log remembers the producer.
    pub fn producer_epoch(&self, producer_id: i64) -> Option<i16> {
        self.producers.epoch_of(producer_id)
    }

    /// The coordinator's epoch in the producer's last marker.
    pub fn coordinator_epoch(&self, producer_id: i64) -> Option<i32> {
        self.producers.transactions().coordinator_epoch(producer_id)
    }

    /// The producers that the log remembers, in the order of their ids.
    pub fn active_producers(&self) -> Vec<ActiveProducer> {
        self.producers.describe()
    }
}
