//! The batches of transactions: markers, and the attribute that makes a batch part of a transaction (KIP-98).
//!
//! A marker is a control batch with one record. Its key is a version and the outcome (0 abort, 1 commit), both i16. Its
//! value is a version, i16, and the coordinator's epoch, i32.

use bytes::Bytes;

use super::{Attributes, Batch, BatchBuilder, BatchHeader, Codec, ProducerStamp, RecordError};
use klamm_model::{Marker, Outcome, ProducerIdentity, Timestamp};

const ABORT: i16 = 0;
const COMMIT: i16 = 1;
/// The most that the record of a control batch may decompress to. Brokers don't compress theirs.
const CONTROL_RECORD_BYTES_MAX: usize = 4096;

impl BatchHeader {
    /// The producer that wrote the batch, or whose transaction the marker ends.
    pub fn producer(&self) -> ProducerIdentity {
        ProducerIdentity {
            id: self.producer_id,
            epoch: self.producer_epoch,
        }
    }
}

impl BatchBuilder {
    /// Like [`BatchBuilder::build`], for a batch that is part of its producer's transaction.
    pub fn build_transactional(
        &mut self,
        codec: Codec,
        stamp: ProducerStamp,
    ) -> Result<Bytes, RecordError> {
        self.build_with(Attributes::transactional(), codec, stamp)
    }
}

impl Batch {
    /// The control batch of a marker.
    pub fn of_marker(marker: &Marker, now: Timestamp) -> Batch {
        let outcome = match marker.outcome {
            Outcome::Abort => ABORT,
            Outcome::Commit => COMMIT,
        };
        let key = [[0; 2], outcome.to_be_bytes()].concat();
        let value = [&[0; 2][..], &marker.coordinator_epoch.to_be_bytes()].concat();
        let mut builder = BatchBuilder::default();
        builder.append(now, Some(&key), Some(&value), &[]);
        let stamp = ProducerStamp::without_sequence(marker.producer);
        let bytes = builder.build_with(Attributes::control(), Codec::None, stamp);
        bytes
            .and_then(Batch::parse)
            .expect("a batch of one small record is valid")
    }

    /// The marker in this batch. `None` for a batch of data, and for a control batch of another kind.
    pub fn marker(&self) -> Result<Option<Marker>, RecordError> {
        if !self.header().attributes.is_control() {
            return Ok(None);
        }
        let records = self.records(CONTROL_RECORD_BYTES_MAX)?;
        let Some(record) = (&records).into_iter().next().transpose()? else {
            return Ok(None);
        };
        let too_short = || RecordError::Invalid("a control record is too short".into());
        let outcome = match after_version(record.key).map(i16::from_be_bytes) {
            Some(ABORT) => Outcome::Abort,
            Some(COMMIT) => Outcome::Commit,
            Some(_) => return Ok(None),
            None => return Err(too_short()),
        };
        let coordinator_epoch = after_version(record.value).ok_or_else(too_short)?;
        Ok(Some(Marker {
            producer: self.header().producer(),
            outcome,
            coordinator_epoch: i32::from_be_bytes(coordinator_epoch),
        }))
    }
}

/// The field after the version of a control record's key or value. Later versions may add more.
fn after_version<const LEN: usize>(bytes: Option<&[u8]>) -> Option<[u8; LEN]> {
    bytes?.get(2..)?.first_chunk().copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_has_kafkas_format_and_is_read_back() {
        let marker = Marker {
            producer: ProducerIdentity { id: 7, epoch: 3 },
            outcome: Outcome::Commit,
            coordinator_epoch: 0x0102_0304,
        };
        let batch = Batch::of_marker(&marker, Timestamp(1));
        assert_eq!(batch.bytes().len(), 78);
        assert_eq!(batch.header().attributes.0, 0x30);
        assert_eq!(batch.header().base_sequence, -1);
        let key_and_value = [8, 0, 0, 0, 1, 12, 0, 0, 1, 2, 3, 4, 0];
        assert!(batch.bytes().ends_with(&key_and_value));
        assert_eq!(batch.marker(), Ok(Some(marker)));
    }
}
