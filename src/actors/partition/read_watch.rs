//! What readers see of a replica without asking its actor, and where they wait for more.
//!
//! A fetch asks all of its partitions, of which most have nothing new. A message to each would cost more than the rest of
//! the fetch.

use std::sync::{Arc, Mutex, MutexGuard};

use super::messages::{Read, ReadFrom, ReadReply, Reader};
use klamm_engine::replica::{Readers, check_epoch};
use klamm_model::{ErrorCode, Isolation, LeaderEpoch, LogSummary, Offset, Refusal, lock};
use klamm_storage::log::Log;

/// Shared by a partition's handle and its replica.
#[derive(Clone, Default)]
pub struct ReadWatch(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// `None` while no replica runs or sleeps.
    view: Option<View>,
    uncommitted: Readers<Reader>,
    /// Appends behind an open transaction don't wake these.
    committed: Readers<Reader>,
}

#[derive(Clone, Copy)]
struct View {
    epoch: LeaderEpoch,
    log_start: Offset,
    high_watermark: Offset,
    last_stable: Offset,
}

impl View {
    fn reply(self, found: Result<ReadFrom, Refusal>) -> ReadReply {
        ReadReply {
            high_watermark: self.high_watermark,
            last_stable_offset: self.last_stable,
            log_start_offset: self.log_start,
            aborted: None,
            found,
        }
    }

    fn end(self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadUncommitted => self.high_watermark,
            Isolation::ReadCommitted => self.last_stable,
        }
    }
}

impl State {
    fn readers(&mut self, isolation: Isolation) -> &mut Readers<Reader> {
        match isolation {
            Isolation::ReadUncommitted => &mut self.uncommitted,
            Isolation::ReadCommitted => &mut self.committed,
        }
    }

    fn add_reader_of(&mut self, read: &mut Read) {
        if let Some(reader) = read.reader.take() {
            self.readers(read.isolation).wait(reader);
        }
    }
}

impl ReadWatch {
    /// Answers a read that starts exactly where the readable records end, and lets its reader wait.
    pub(super) fn read_at_end(&self, read: &mut Read) -> Option<ReadReply> {
        let mut state = self.state();
        let view = state.view?;
        check_epoch(read.current_leader_epoch, view.epoch).ok()?;
        if read.offset != view.end(read.isolation) {
            return None;
        }
        state.add_reader_of(read);
        Some(view.reply(Ok(ReadFrom::Nowhere)))
    }

    /// Answers a read below the start of the local log, and lets its reader wait. Dropping that would wake it at once.
    pub(super) fn read_before_start(&self, read: &mut Read) -> Option<ReadReply> {
        let mut state = self.state();
        let view = state.view.filter(|it| read.offset < it.log_start)?;
        check_epoch(read.current_leader_epoch, view.epoch).ok()?;
        state.add_reader_of(read);
        Some(view.reply(Err(ErrorCode::OffsetOutOfRange.into())))
    }

    /// Publishes the offsets of a sleeping replica.
    pub(super) fn publish_summary(&self, epoch: LeaderEpoch, log: &LogSummary) {
        self.set(Some(View {
            epoch,
            log_start: log.start,
            high_watermark: log.end,
            last_stable: log.end,
        }));
    }

    /// No replica runs or sleeps any more.
    pub(super) fn clear(&self) {
        self.set(None);
    }

    /// Wakes the readers that have more to read, or must learn of another leader.
    fn set(&self, view: Option<View>) {
        let mut state = self.state();
        let before = std::mem::replace(&mut state.view, view);
        for isolation in [Isolation::ReadUncommitted, Isolation::ReadCommitted] {
            let seen = |view: View| (view.epoch, view.end(isolation));
            if view.map(seen) != before.map(seen) {
                state
                    .readers(isolation)
                    .take_all()
                    .into_iter()
                    .for_each(Reader::wake);
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }
}

/// The replica's side of the watch. It must be dropped before the log, whose lease keeps the next replica from starting.
pub(super) struct ReadPublisher {
    watch: ReadWatch,
    /// Whether the last offsets stay published when the replica ends.
    leaves_published: bool,
}

impl ReadPublisher {
    pub fn new(watch: ReadWatch) -> ReadPublisher {
        ReadPublisher {
            watch,
            leaves_published: false,
        }
    }

    /// The replica falls asleep. Its readers keep waiting, since they would wake it up again.
    pub fn leave_published(&mut self) {
        self.leaves_published = true;
    }

    /// Publishes the epoch and the log's offsets. A leader must do this before it acknowledges the request that changed them.
    pub fn publish(&self, epoch: LeaderEpoch, log: &Log) {
        self.watch.set(Some(View {
            epoch,
            log_start: log.start_offset(),
            high_watermark: log.high_watermark(),
            last_stable: log.last_stable_offset(),
        }));
    }

    /// Readers have to ask the replica.
    pub fn withdraw(&self) {
        self.watch.clear();
    }

    /// Lets the reader wait, after the replica has planned its read.
    pub fn add_reader_of(&self, mut read: Read) {
        self.watch.state().add_reader_of(&mut read);
    }
}

impl Drop for ReadPublisher {
    fn drop(&mut self) {
        if !self.leaves_published {
            self.watch.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::Notify;

    use super::super::leader::tests::{dirty_log, empty_log};
    use super::*;
    use klamm_model::{Marker, Outcome, ProducerIdentity, Timestamp, TransactionVersion};
    use klamm_record::{Batch, BatchBuilder, Codec, ProducerStamp};
    use klamm_storage::fs::{FaultyFs, create_dir_durably};
    use klamm_storage::log::FirstBatch;

    fn read(offset: i64, epoch: i32, more: &Arc<Notify>) -> Read {
        Read {
            current_leader_epoch: LeaderEpoch(epoch),
            offset: Offset(offset),
            bytes_max: 100,
            first: FirstBatch::Always,
            isolation: Isolation::ReadCommitted,
            rack: None,
            reader: Some(Reader::new(more)),
        }
    }

    fn start() -> (Log, ReadPublisher) {
        let fs = FaultyFs::new(2);
        create_dir_durably(&fs, "/logs".as_ref()).unwrap();
        let (log, publisher) = (empty_log(&fs, 0), ReadPublisher::new(ReadWatch::default()));
        publisher.publish(LeaderEpoch(0), &log);
        (log, publisher)
    }

    #[test]
    fn a_reader_at_the_end_waits_until_the_epoch_or_the_replica_ends() {
        let (log, publisher) = start();
        let watch = publisher.watch.clone();
        let wait = |offset, epoch| {
            let more = Arc::default();
            watch
                .read_at_end(&mut read(offset, epoch, &more))
                .map(|_| more)
        };
        let is_woken = |more: &Notify| more.notified().now_or_never().is_some();
        assert!(wait(1, 0).is_none() && wait(0, 1).is_none());

        let reader = wait(0, 0).unwrap();
        publisher.publish(LeaderEpoch(0), &log);
        assert!(!is_woken(&reader));
        publisher.publish(LeaderEpoch(1), &log);
        assert!(is_woken(&reader) && wait(0, 0).is_none());

        let reader = wait(0, -1).unwrap();
        drop(publisher);
        assert!(is_woken(&reader) && wait(0, 1).is_none());
    }

    #[test]
    fn a_reader_is_woken_once_by_the_next_advance() {
        let fs = FaultyFs::new(1);
        create_dir_durably(&fs, "/logs".as_ref()).unwrap();
        // Each call adds a record.
        drop(dirty_log(&fs, 0));
        let (mut log, publisher) = (dirty_log(&fs, 0), ReadPublisher::new(ReadWatch::default()));
        publisher.publish(LeaderEpoch(0), &log);
        let more = Arc::default();
        publisher.add_reader_of(Read {
            isolation: Isolation::ReadUncommitted,
            ..read(0, 0, &more)
        });
        let woken = [0, 1, 2].map(|high_watermark| {
            log.set_high_watermark(Offset(high_watermark));
            publisher.publish(LeaderEpoch(0), &log);
            more.notified().now_or_never().is_some()
        });
        assert_eq!(
            (woken, log.high_watermark()),
            ([false, true, false], Offset(2))
        );
    }

    #[test]
    fn a_reader_is_woken_by_the_commit_of_a_marker_and_not_before() {
        let (epoch, now) = (LeaderEpoch(0), Timestamp(1));
        let producer = ProducerIdentity { id: 7, epoch: 0 };
        let (mut log, publisher) = start();
        let more = Arc::default();
        publisher.add_reader_of(read(0, 0, &more));
        let is_woken_at = |log: &mut Log, high_watermark| {
            log.set_high_watermark(Offset(high_watermark));
            publisher.publish(epoch, log);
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
