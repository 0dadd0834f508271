//! [`PartitionHandle`]: how the rest of the node reaches its replica of a partition, in whichever role.

mod lifecycle;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed, Ordering::SeqCst};
use std::time::{Duration, Instant};

use actix::prelude::*;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::follower::{PartitionFollower, Pushed};
use super::gate::{Delivery, Gate, Position};
use super::leader::{
    AppendMarker, AwaitAcknowledged, DeleteRecords, Deleted, FindLogEnd, FollowerReplied,
    PartitionLeader, ReadStable, RestoreMarker, StableRead, Survey, SurveyLog,
};
use super::log_leases::LogLease;
use super::messages::{
    Append, AppendItem, AppendTicket, EpochEnd, FindEpochEnd, FindOffset, ListProducers, Read,
    ReadFrom, ReadReply,
};
use super::planned_read::PlannedRead;
use super::read_watch::ReadWatch;
use super::replica::PartitionGauges;
use super::summary::SleepingLeader;
use crate::handle::{Handle, Unavailable};
use crate::peer::{PeerIdentity, Received, Session};
use crate::replication::{FollowerReply, LinkEvent, PushMessage};
use crate::status::{ActorStatus, Registration};
use klamm_engine::supervision::{Asleep, Role};
use klamm_engine::tier::LogEnd;
use klamm_model::{ErrorCode, LogSummary, Offset, PartitionId, Refusal};
use klamm_storage::log::{ActiveProducer, ReadPlan, TimestampedOffset};

pub(crate) use lifecycle::HandleFactory;

/// The answers of an overloaded partition, which has done nothing: clients send the same request again. With
/// THROTTLING_QUOTA_EXCEEDED, which they don't expect here, librdkafka would fail the record and Java's consumer throw.
const RETRY_APPEND: ErrorCode = ErrorCode::NotEnoughReplicas;
const RETRY_READ: ErrorCode = ErrorCode::OffsetNotAvailable;
/// How long a reader waits for the sync of acknowledged records. With a disk that hangs, it then reads what is synced.
const SYNC_WAIT_MAX: Duration = Duration::from_secs(5);

/// Stays valid when the replica is restarted, changes its role or sleeps. At most one replica runs at a time.
#[derive(Clone)]
pub struct PartitionHandle(Arc<Shared>);

struct Shared {
    id: PartitionId,
    leader: Handle<PartitionLeader>,
    follower: Handle<PartitionFollower>,
    gate: Gate,
    /// Asks the supervisor to wake a replica.
    alarm: Arc<dyn Fn(PartitionId) + Send + Sync>,
    /// The callers that have passed the gate and wait for an answer. While there are any, the replica stays awake.
    askers: AtomicUsize,
    /// Whether records were written or read since the supervisor has last looked.
    is_used: AtomicBool,
    gauges: Arc<PartitionGauges>,
    read_watch: ReadWatch,
    log_lease: LogLease,
    _registration: Registration,
}

/// Counts among the `askers` until it is dropped.
struct Asker(PartitionHandle);

impl Asker {
    fn of(handle: &PartitionHandle) -> Asker {
        handle.0.askers.fetch_add(1, SeqCst);
        Asker(handle.clone())
    }
}

impl Drop for Asker {
    fn drop(&mut self) {
        self.0.0.askers.fetch_sub(1, SeqCst);
    }
}

impl PartitionHandle {
    /// Of the partition.
    pub fn id(&self) -> PartitionId {
        self.0.id
    }

    /// The same in both roles.
    pub fn status(&self) -> &Arc<ActorStatus> {
        self.0.leader.status()
    }

    /// The role of the replica, if it is running or asleep.
    pub fn role(&self) -> Option<Role> {
        match self.position() {
            Position::Open => self.running_role(),
            Position::FallingAsleep(role) => Some(role),
            Position::Asleep(asleep) => asleep.summary.map(|_| asleep.role),
        }
    }

    /// As of the last change of the log.
    pub fn gauges(&self) -> &PartitionGauges {
        &self.0.gauges
    }

    /// Appends batches. Each ticket gets its answer, from here if the leader can't take them.
    pub fn append(&self, items: Vec<AppendItem>) {
        let sent = Instant::now();
        self.post_append(Append { items, sent }, |append| {
            append.items.into_iter().map(|item| item.ticket)
        });
    }

    /// Appends a transaction's marker. The ticket is answered when it is committed.
    pub fn append_marker(&self, append: AppendMarker) {
        self.post_append(append, |append| [append.ticket]);
    }

    fn post_append<M, T>(&self, message: M, tickets: fn(M) -> T)
    where
        M: Message<Result = ()> + Send + 'static,
        T: IntoIterator<Item = AppendTicket> + 'static,
        PartitionLeader: Handler<M>,
    {
        self.mark_used();
        self.pass(Role::Leader, move |handle: &PartitionHandle, passed| {
            let posted = match passed {
                Ok(()) => handle.0.leader.post(message),
                Err(why) => Err((message, why)),
            };
            if let Err((message, why)) = posted {
                let refusal = handle.refusal(why, RETRY_APPEND);
                let refuse = |ticket| (ticket, Err(refusal.clone().into()));
                AppendTicket::answer_all(tickets(message).into_iter().map(refuse));
            }
        });
    }

    /// Waits until the records that were acknowledged with acks=1 are readable, if they lack only the leader's sync.
    pub async fn await_acknowledged(&self) {
        if !self.gauges().has_acknowledged_unsynced() {
            return;
        }
        let (done, is_done) = oneshot::channel();
        if self.0.leader.post(AwaitAcknowledged(done)).is_ok() {
            let _ = timeout(SYNC_WAIT_MAX, is_done).await;
        }
    }

    /// Answers like [`Self::read`], but at once, if the reader has everything that the replica can give it.
    pub fn read_at_end(&self, read: &mut Read) -> Option<ReadReply> {
        let may_answer = match read.rack {
            None => self.0.leader.is_alive() || self.role() == Some(Role::Leader),
            // A leader that is awake may know a nearer replica.
            Some(_) => self.position().role().is_some(),
        };
        let reply = may_answer.then(|| self.0.read_watch.read_at_end(read))?;
        reply.inspect(|_| self.gauges().fetched(true))
    }

    /// Plans a read. A follower serves it only if the reader names its rack; others look for the leader, and have to
    /// learn that it isn't here.
    pub async fn read(&self, read: Read) -> Result<ReadReply, Refusal> {
        let refused = self
            .sleeping_leader()
            .and_then(|it| it.refuse_read(read.current_leader_epoch));
        let reply = match refused {
            Some(reply) => Ok(reply),
            None if read.rack.is_some() => self.ask_either(read).await,
            None => self.ask_leader(read).await,
        };
        let reply = reply.map_err(|why| self.refusal(why, RETRY_READ))?;
        if matches!(&reply.found, Ok(ReadFrom::Here(plan)) if !plan.is_empty()) {
            self.mark_used();
        }
        Ok(reply)
    }

    /// Asks the leader.
    pub async fn find_offset(&self, ask: FindOffset) -> Result<TimestampedOffset, Refusal> {
        if let Some(found) = self.sleeping_leader().and_then(|it| it.find_offset(&ask)) {
            return found;
        }
        self.request(ask, RETRY_READ).await
    }

    /// Asks the leader.
    pub async fn find_epoch_end(&self, ask: FindEpochEnd) -> Result<Option<EpochEnd>, Refusal> {
        if let Some(found) = self
            .sleeping_leader()
            .and_then(|it| it.find_epoch_end(&ask))
        {
            return found;
        }
        self.request(ask, RETRY_READ).await
    }

    /// Answers like [`Self::read`], but wakes nothing, if the offset is below the start of the local log.
    pub(crate) fn read_before_start(&self, read: &mut Read) -> Option<ReadReply> {
        let may_answer = self.role()? == Role::Leader || read.rack.is_some();
        may_answer.then(|| self.0.read_watch.read_before_start(read))?
    }

    /// A client's read of downloaded batches.
    pub(crate) fn read_download(&self, plan: ReadPlan) -> PlannedRead {
        PlannedRead::of_download(plan).for_client(&self.0.gauges)
    }

    /// Asks the leader.
    pub(crate) async fn survey(&self, ask: SurveyLog) -> Result<Survey, Refusal> {
        self.request(ask, RETRY_READ).await
    }

    /// Asks the leader.
    pub(crate) async fn log_end(&self) -> Result<LogEnd, Refusal> {
        self.request(FindLogEnd, RETRY_READ).await
    }

    /// Asks the leader.
    pub(crate) async fn read_stable(&self, ask: ReadStable) -> Result<StableRead, Refusal> {
        self.mark_used();
        self.request(ask, RETRY_READ).await
    }

    /// Asks the leader.
    pub(crate) async fn restore_marker(&self, ask: RestoreMarker) -> Result<(), Refusal> {
        self.request(ask, RETRY_READ).await
    }

    /// The producers that this replica remembers, in either role.
    pub async fn producers(&self) -> Result<Vec<ActiveProducer>, Refusal> {
        if let Position::Asleep(Asleep {
            summary: Some(LogSummary {
                end: Offset::ZERO, ..
            }),
            ..
        }) = self.position()
        {
            return Ok(Vec::new());
        }
        let listed = self.ask_either(ListProducers).await;
        listed.map_err(|why| self.refusal(why, RETRY_READ))
    }

    /// Returns when the leader has deleted them. [`Deleted`] waits for the other replicas.
    pub async fn delete_records(&self, ask: DeleteRecords) -> Result<Deleted, Refusal> {
        self.await_acknowledged().await;
        self.request(ask, ErrorCode::ThrottlingQuotaExceeded).await
    }

    /// Asks the leader, for an answer that may be a refusal.
    async fn request<M, T: Send>(&self, message: M, if_overloaded: ErrorCode) -> Result<T, Refusal>
    where
        M: Message<Result = Result<T, Refusal>> + Send + 'static,
        PartitionLeader: Handler<M>,
    {
        let answer = self.ask_leader(message).await;
        answer.unwrap_or_else(|why| Err(self.refusal(why, if_overloaded)))
    }

    async fn ask_leader<M>(&self, message: M) -> Result<M::Result, Unavailable>
    where
        M: Message<Result: Send> + Send + 'static,
        PartitionLeader: Handler<M>,
    {
        let _asker = self.awake(Role::Leader).await?;
        self.0.leader.ask(message).await
    }

    async fn ask_either<M>(&self, message: M) -> Result<M::Result, Unavailable>
    where
        M: Message<Result: Send> + Send + 'static,
        PartitionLeader: Handler<M>,
        PartitionFollower: Handler<M>,
    {
        if self.role() != Some(Role::Follower) {
            return self.ask_leader(message).await;
        }
        let _asker = self.awake(Role::Follower).await?;
        self.0.follower.ask(message).await
    }

    /// Wakes the replica if it sleeps in this role.
    async fn awake(&self, role: Role) -> Result<Asker, Unavailable> {
        let (sender, awake) = oneshot::channel();
        self.pass(
            role,
            |handle: &PartitionHandle, passed: Result<(), Unavailable>| {
                // An error means that the caller has given up.
                let _ = sender.send(passed.map(|()| Asker::of(handle)));
            },
        );
        awake.await.unwrap_or(Err(Unavailable::Absent))
    }

    fn pass(&self, to: Role, delivery: impl Delivery) {
        if self.0.gate.pass(self, to, delivery) {
            (self.0.alarm)(self.0.id);
        }
    }

    fn position(&self) -> Position {
        self.0.gate.lock().position
    }

    fn running_role(&self) -> Option<Role> {
        let leads = self.0.leader.is_alive().then_some(Role::Leader);
        leads.or_else(|| self.0.follower.is_alive().then_some(Role::Follower))
    }

    fn sleeping_leader(&self) -> Option<SleepingLeader> {
        match self.position() {
            Position::Asleep(Asleep {
                role: Role::Leader,
                epoch,
                summary: Some(log),
                ..
            }) => Some(SleepingLeader { epoch, log }),
            _ => None,
        }
    }

    fn mark_used(&self) {
        self.0.is_used.store(true, Relaxed);
    }

    pub(super) fn mailbox_capacity(&self) -> usize {
        self.0.leader.mailbox_capacity()
    }

    /// `if_overloaded` is the code with which the caller tries again.
    fn refusal(&self, why: Unavailable, if_overloaded: ErrorCode) -> Refusal {
        let status = self.status();
        if let Some(reason) = status.offline_reason() {
            return Refusal::new(ErrorCode::KafkaStorageError, reason);
        }
        let (code, text) = match why {
            Unavailable::Overloaded => (if_overloaded, "is overloaded"),
            Unavailable::Absent => (ErrorCode::NotLeaderOrFollower, "has no leader on this node"),
            Unavailable::Lost => (
                ErrorCode::NotLeaderOrFollower,
                "lost its leader during the request",
            ),
        };
        Refusal::new(code, format!("partition {} {text}", status.name()))
    }
}

/// Messages from other nodes.
impl PartitionHandle {
    /// The leader has sent records. Dropped if there is no follower or it is overloaded: the leader sends them again.
    pub(super) fn pushed(&self, message: PushMessage, from: Arc<Session>, charge: Received) {
        let pushed = Pushed {
            message,
            from,
            _charge: charge,
        };
        self.mark_used();
        self.pass(
            Role::Follower,
            |handle: &PartitionHandle, passed: Result<(), Unavailable>| {
                if passed.is_ok() {
                    let _ = handle.0.follower.post(pushed);
                }
            },
        );
    }

    /// A follower has replied to a push.
    pub(super) fn follower_replied(&self, from: &PeerIdentity, reply: FollowerReply) {
        let _ = self.0.leader.post(FollowerReplied {
            from: from.node,
            incarnation: from.incarnation,
            reply,
        });
    }

    /// The link to another node has changed, which a leader has to know.
    pub(super) fn link_changed(&self, event: LinkEvent) {
        let _ = self.0.leader.post(event);
    }
}
