//! What leaders and followers do alike for readers of committed records (KIP-98).

use super::messages::{ReadFrom, ReadReply, Reader};
use klamm_engine::replica::Readers;
use klamm_model::{Isolation, Offset, Refusal};
use klamm_storage::log::Log;

/// The offset up to which a client may read.
pub(super) fn readable_to(log: &Log, isolation: Isolation) -> Offset {
    match isolation {
        Isolation::ReadUncommitted => log.high_watermark(),
        Isolation::ReadCommitted => log.last_stable_offset(),
    }
}

impl ReadReply {
    /// `found` must have been planned with the log as it is now.
    pub(super) fn new(log: &Log, isolation: Isolation, found: Result<ReadFrom, Refusal>) -> Self {
        let aborted = log.aborted_transactions();
        let is_needed = isolation == Isolation::ReadCommitted && !aborted.is_empty();
        ReadReply {
            high_watermark: log.high_watermark(),
            last_stable_offset: log.last_stable_offset(),
            log_start_offset: log.start_offset(),
            aborted: is_needed.then(|| aborted.clone()),
            found,
        }
    }
}

/// Readers that wait for the last stable offset. Appends behind an open transaction don't wake them.
#[derive(Default)]
pub(super) struct StableReaders {
    readers: Readers<Reader>,
    /// The last stable offset that they have seen.
    seen: Offset,
}

impl StableReaders {
    /// Adds a reader that has seen the log as it is now.
    pub fn wait(&mut self, reader: Reader, log: &Log) {
        self.wake_if_moved(log);
        self.readers.wait(reader);
    }

    /// To be called when the log's high watermark or its start may have moved.
    pub fn wake_if_moved(&mut self, log: &Log) {
        let stable = log.last_stable_offset();
        if std::mem::replace(&mut self.seen, stable) != stable {
            self.wake();
        }
    }

    pub fn wake(&mut self) {
        self.readers.take_all().into_iter().for_each(Reader::wake);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::FutureExt;
    use tokio::sync::Notify;

    use super::super::leader::tests::empty_log;
    use super::*;
    use klamm_model::{
        LeaderEpoch, Marker, Outcome, ProducerIdentity, Timestamp, TransactionVersion,
    };
    use klamm_record::{Batch, BatchBuilder, Codec, ProducerStamp};
    use klamm_storage::fs::{create_dir_durably, FaultyFs};

    #[test]
    fn a_reader_is_woken_by_the_commit_of_a_marker_and_not_before() {
        let (epoch, now) = (LeaderEpoch(0), Timestamp(1));
        let producer = ProducerIdentity { id: 7, epoch: 0 };
        let fs = FaultyFs::new(1);
        create_dir_durably(&fs, "/logs".as_ref()).unwrap();
        let mut log = empty_log(&fs, 0);
        let (mut readers, more) = (StableReaders::default(), Arc::new(Notify::new()));
        readers.wait(Reader::new(&more), &log);
        let mut is_woken_at = |log: &mut Log, high_watermark| {
            log.set_high_watermark(Offset(high_watermark));
            readers.wake_if_moved(log);
            more.notified().now_or_never().is_some()
        };

        let mut builder = BatchBuilder::default();
        builder.append(now, None, Some(b"value"), &[]);
        let stamp = ProducerStamp::without_sequence(producer);
        let batch = builder.build_transactional(Codec::None, stamp).unwrap();
        (log.append(&[Batch::parse(batch).unwrap()], epoch, now)).unwrap();
        assert!(!is_woken_at(&mut log, 1));
        let marker = Marker {
            producer,
            outcome: Outcome::Commit,
            coordinator_epoch: 0,
        };
        let appended = log.append_marker(&marker, TransactionVersion::V1, epoch, now);
        appended.unwrap().unwrap();
        assert!(!is_woken_at(&mut log, 1));
        assert!(is_woken_at(&mut log, 2));
    }
}
