//! The context that every replica starts with, as leader or follower.

use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use super::demands::Demands;
use super::read_watch::ReadWatch;
use super::traffic::{Appended, NodeTraffic, Traffic, TrafficCounts};
use crate::exit_guard::ExitGuard;
use crate::log_limiter::LogLimiter;
use crate::status::{ActorStatus, Gauges, gauge};
use klamm_engine::supervision::Asleep;
use klamm_engine::tier::{LocalLog, LogEnd};
use klamm_model::{BrokerId, LeaderEpoch, LogSummary, Offset, PartitionId, TopicId, lock};
use klamm_storage::log::{Log, LogError};

/// A replica's identity, and where it reports to.
pub struct ReplicaContext {
    pub id: PartitionId,
    pub status: Arc<ActorStatus>,
    pub gauges: Arc<PartitionGauges>,
    pub read_watch: ReadWatch,
    pub exit_guard: ExitGuard,
    pub corruption: CorruptionReporter,
}

/// Reports a corrupt log to the supervisor. Readers of the log hold a clone.
#[derive(Clone)]
pub struct CorruptionReporter(Arc<dyn Fn(String) + Send + Sync>);

impl CorruptionReporter {
    /// `report` gets the error's text. It may be called more than once, on any thread.
    pub fn new(report: impl Fn(String) + Send + Sync + 'static) -> CorruptionReporter {
        CorruptionReporter(Arc::new(report))
    }

    /// Does nothing about any other error.
    pub fn report_if_corrupt(&self, error: &LogError) {
        if error.is_damage() {
            (self.0)(error.to_string());
        }
    }
}

/// A replica's offsets, as of its last change.
#[derive(Default)]
pub struct PartitionGauges {
    pub(crate) demands: Demands,
    leader: AtomicI32,
    epoch: AtomicI64,
    log_start: AtomicI64,
    log_end: AtomicI64,
    end_of_files: AtomicI64,
    synced: AtomicI64,
    high_watermark: AtomicI64,
    last_stable: AtomicI64,
    size_bytes: AtomicU64,
    sealed_end: AtomicI64,
    /// Local retention would delete the records below this offset, if they were uploaded.
    expired_to: AtomicI64,
    /// An offset, and how many bytes followed it when retention last ran.
    backlog: Mutex<(Offset, u64)>,
    /// Whether writes are refused, because uploads fail and the disk is nearly full.
    is_backlog_full: AtomicBool,
    /// What clients have written and read since the last report to the controller.
    unreported_bytes: AtomicU64,
    had_locks: AtomicBool,
    acknowledged_unsynced: AtomicBool,
    /// Of the topic, and of all replicas of the node.
    traffic: [Arc<Traffic>; 2],
    refusals_logged: Mutex<LogLimiter>,
}

impl PartitionGauges {
    /// For a replica of this topic.
    pub fn new(traffic: &NodeTraffic, topic: TopicId) -> PartitionGauges {
        PartitionGauges {
            traffic: traffic.counters_of(topic),
            ..PartitionGauges::default()
        }
    }

    /// Of all partitions of the topic on this node.
    pub fn topic_traffic(&self) -> TrafficCounts {
        self.traffic[0].counts()
    }

    /// Counts a batch that was refused before it reached the replica.
    pub fn count_refused_batch(&self) {
        self.appended(Appended {
            requests: 1,
            failed: 1,
            ..Appended::default()
        });
    }

    /// Whether to log a refused batch. One a minute is enough.
    pub fn may_log_refusal(&self) -> bool {
        self.refusals_logged
            .lock()
            .is_ok_and(|mut limiter| limiter.allows())
    }

    pub(crate) fn appended(&self, appended: Appended) {
        self.unreported_bytes.fetch_add(appended.bytes, Relaxed);
        self.traffic
            .iter()
            .for_each(|traffic| traffic.appended(appended));
    }

    pub(crate) fn fetched(&self, is_ok: bool) {
        self.traffic
            .iter()
            .for_each(|traffic| traffic.fetched(is_ok));
    }

    pub(crate) fn sent(&self, bytes: usize) {
        self.unreported_bytes.fetch_add(bytes as u64, Relaxed);
        self.traffic.iter().for_each(|traffic| traffic.sent(bytes));
    }

    /// What clients have written and read since the last call.
    pub(crate) fn take_traffic(&self) -> u64 {
        self.unreported_bytes.swap(0, Relaxed)
    }

    pub(crate) fn note_locks(&self) {
        self.had_locks.store(true, Relaxed);
    }

    /// Whether a share group has held records since the last call.
    pub(crate) fn take_had_locks(&self) -> bool {
        self.had_locks.swap(false, Relaxed)
    }

    pub(crate) fn update(
        &self,
        leader: BrokerId,
        epoch: LeaderEpoch,
        high_watermark: Offset,
        log: &Log,
    ) {
        self.leader.store(leader.0, Relaxed);
        self.epoch.store(epoch.0.into(), Relaxed);
        self.log_start.store(log.start_offset().0, Relaxed);
        self.log_end.store(log.end_offset().0, Relaxed);
        self.end_of_files.store(log.end_of_files().0, Relaxed);
        self.synced.store(log.synced_offset().0, Relaxed);
        self.high_watermark.store(high_watermark.0, Relaxed);
        self.last_stable.store(log.last_stable_offset().0, Relaxed);
        self.size_bytes.store(log.size_bytes(), Relaxed);
        self.sealed_end.store(log.sealed_end().0, Relaxed);
    }

    pub(super) fn update_asleep(&self, asleep: &Asleep, log: &LogSummary) {
        self.leader.store(asleep.leader.0, Relaxed);
        self.epoch.store(asleep.epoch.0.into(), Relaxed);
        self.log_start.store(log.start.0, Relaxed);
        for end in [
            &self.log_end,
            &self.end_of_files,
            &self.synced,
            &self.high_watermark,
            &self.last_stable,
        ] {
            end.store(log.end.0, Relaxed);
        }
        self.size_bytes.store(log.size_bytes, Relaxed);
        self.set_acknowledged_unsynced(false);
    }

    /// The log's files had the records below this offset. If they end earlier when they are opened again, they are damaged.
    pub(crate) fn synced(&self) -> Offset {
        Offset(self.synced.load(Relaxed))
    }

    /// The records from this offset on are about to be removed on purpose.
    pub(crate) fn expect_cut(&self, offset: Offset) {
        self.synced.fetch_min(offset.0, Relaxed);
    }

    pub(crate) fn set_acknowledged_unsynced(&self, is_so: bool) {
        self.acknowledged_unsynced.store(is_so, Relaxed);
    }

    /// Whether only the leader's sync keeps acknowledged records from readers.
    pub fn has_acknowledged_unsynced(&self) -> bool {
        self.acknowledged_unsynced.load(Relaxed)
    }

    pub(super) fn leader(&self) -> BrokerId {
        BrokerId(self.leader.load(Relaxed))
    }

    /// The log as of its last change. The bucket has the records below `uploaded_to`.
    pub(crate) fn local_log(&self, uploaded_to: Offset) -> LocalLog {
        let (measured_from, backlog_bytes) = *lock(&self.backlog);
        LocalLog {
            start: self.log_start(),
            stable_end: Offset(self.last_stable.load(Relaxed)).min(self.synced()),
            sealed_end: Offset(
                self.sealed_end
                    .load(Relaxed)
                    .max(self.expired_to.load(Relaxed)),
            ),
            end: self.log_end(),
            bytes: self.size_bytes(),
            backlog_bytes: if measured_from == uploaded_to {
                backlog_bytes
            } else {
                0
            },
            wanted_end: self.demands.wanted_end(),
            is_reserved: self.demands.compaction_limit().is_some(),
            hold: self.demands.hold(),
        }
    }

    /// `None` unless all records are stable, in which case no transaction is open.
    pub(crate) fn stable_log_end(&self) -> Option<LogEnd> {
        let offset = self.log_end();
        let stable_end = Offset(self.last_stable.load(Relaxed)).min(self.synced());
        (stable_end >= offset).then_some(LogEnd {
            offset,
            open_transactions: Vec::new(),
        })
    }

    pub(crate) fn epoch(&self) -> LeaderEpoch {
        LeaderEpoch(self.epoch.load(Relaxed) as i32)
    }

    pub(super) fn set_expired_to(&self, offset: Offset) {
        self.expired_to.store(offset.0, Relaxed);
    }

    pub(super) fn set_backlog(&self, from: Offset, bytes: u64) {
        *lock(&self.backlog) = (from, bytes);
    }

    pub(crate) fn set_backlog_full(&self, is_so: bool) {
        self.is_backlog_full.store(is_so, Relaxed);
    }

    pub(super) fn is_backlog_full(&self) -> bool {
        self.is_backlog_full.load(Relaxed)
    }

    /// The first record of the local log.
    pub fn log_start(&self) -> Offset {
        Offset(self.log_start.load(Relaxed))
    }

    pub(crate) fn log_end(&self) -> Offset {
        Offset(self.log_end.load(Relaxed))
    }

    /// The log's files have the records below this offset. Later ones may be in the tail cache only.
    pub(crate) fn end_of_files(&self) -> Offset {
        Offset(self.end_of_files.load(Relaxed)).max(self.log_start())
    }

    /// Consumers read up to here.
    pub fn high_watermark(&self) -> Offset {
        Offset(self.high_watermark.load(Relaxed))
    }

    /// How many offsets below the high watermark readers of committed records can't read yet.
    pub fn last_stable_offset_lag(&self) -> i64 {
        (self.high_watermark() - Offset(self.last_stable.load(Relaxed))).max(0)
    }

    /// Of all segments.
    pub fn size_bytes(&self) -> u64 {
        self.size_bytes.load(Relaxed)
    }
}

impl Gauges for PartitionGauges {
    fn values(&self) -> Vec<(&'static str, i64)> {
        vec![
            ("leader", self.leader.load(Relaxed).into()),
            ("epoch", self.epoch.load(Relaxed)),
            ("start", self.log_start.load(Relaxed)),
            ("high_watermark", self.high_watermark.load(Relaxed)),
            ("synced", self.synced.load(Relaxed)),
            ("end", self.log_end.load(Relaxed)),
            ("bytes", gauge(self.size_bytes())),
        ]
    }
}
