//! The audit: events about logins, denials, changes and the use of topics, for the topic `__klamm_audit`.
//!
//! | File | Purpose |
//! |---|---|
//! | `event` | an event, and its JSON of limited size |
//! | `repeats` | counts equal events, and those beyond a limit, instead of writing each |
//! | `queue` | the records that wait for the writer, and the counts of lost ones |
//! | `backlog` | the changes that the topic may not have yet, as a file that survives a crash |
//! | `saving` | hands the backlog to the service that saves it, and waits for that |
//! | `accesses` | the first read and write of a topic in each hour |
//! | `changes` | changes whose outcome isn't known yet |
//! | `metadata` | describes the changes of the metadata |
//!
//! No request waits for the audit topic: it adds its event to the queue, or counts it as lost. The node's writer takes the
//! records from there. A change waits until the node's own disk has its event.

mod accesses;
mod backlog;
mod changes;
mod event;
pub mod metadata;
mod queue;
mod repeats;
mod saving;

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use klamm_model::{BrokerId, Caller, Operation, Principal, Resource, Timestamp, lock};

pub use backlog::BacklogUpdate;
pub use changes::{ChangeEvent, Outcome, PendingChanges};
pub use event::{ITEMS_MAX, text};
pub use queue::Class;

pub(crate) use accesses::SeenTopics;

use accesses::Accesses;
use event::{Event, cut};
use queue::Queue;
use repeats::Repeats;

/// How often a waiting writer looks for counts of repeated and lost events.
const TICK: Duration = Duration::from_secs(1);
/// Unauthenticated clients control part of the reason why their login fails.
const REASON_BYTES_MAX: usize = 256;

/// Records the events of this node. Clones share the queue. The default is off, and ignores all events.
#[derive(Clone, Default)]
pub struct Audit(Option<Arc<Shared>>);

struct Shared {
    /// Their changes have no budget.
    super_users: Vec<Principal>,
    state: Mutex<State>,
    accesses: Mutex<Accesses>,
    /// Wakes the writer.
    queued: Notify,
    /// Notified when the writer has written records.
    written: Notify,
    /// Wakes the service that saves the backlog.
    unsaved: Notify,
    /// The last version of the backlog that it has saved, or failed to.
    saved: watch::Sender<u64>,
}

struct State {
    queue: Queue,
    repeats: Repeats,
}

/// A client has authenticated, or failed to.
pub struct LoginEvent<'a> {
    /// The name of the listener in the config.
    pub listener: &'static str,
    /// The client's address.
    pub address: IpAddr,
    /// A SASL mechanism, or another way to authenticate.
    pub method: &'a str,
    /// Who has logged in, or why not. The reason must contain no password or token.
    pub outcome: Result<Principal, String>,
}

/// Numbers of events since the start of the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AuditCounts {
    /// Acknowledged by all in-sync replicas.
    pub written: u64,
    /// In the queue, or being written.
    pub waiting: u64,
    /// Dropped at a limit.
    pub lost: u64,
}

impl Audit {
    /// An audit that is on.
    pub fn new(node: BrokerId, queue_bytes_max: usize, super_users: Vec<Principal>) -> Audit {
        let state = State {
            queue: Queue::new(node, queue_bytes_max),
            repeats: Repeats::new(Instant::now()),
        };
        Audit(Some(Arc::new(Shared {
            super_users,
            state: Mutex::new(state),
            accesses: Mutex::default(),
            queued: Notify::new(),
            written: Notify::new(),
            unsaved: Notify::new(),
            saved: watch::Sender::new(0),
        })))
    }

    /// Whether events are recorded.
    #[inline]
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Records a login, unless it is a node's and has succeeded.
    pub fn login(&self, login: LoginEvent<'_>) {
        let Some(shared) = &self.0 else { return };
        let mut details = json!({ "listener": login.listener, "method": login.method });
        let (class, name, principal) = match &login.outcome {
            Ok(principal) if principal.is_node() => return,
            Ok(principal) => (Class::Logins, "login", Some(principal)),
            Err(reason) => {
                details["reason"] = cut(reason, REASON_BYTES_MAX).into();
                (Class::FailedLogins, "login_failed", None)
            }
        };
        let event = Event {
            principal,
            address: Some(login.address.to_canonical()),
            details,
            ..Event::new(name)
        };
        shared.record(class, event);
    }

    /// Records what the ACLs don't allow. It isn't refused if `security.authorization` is `report`.
    pub fn denial(
        &self,
        caller: &Caller,
        api: &str,
        operation: Operation,
        resource: Resource<'_>,
        is_refused: bool,
    ) {
        let Some(shared) = &self.0 else { return };
        let event = Event {
            api: Some(api),
            details: json!({
                "operation": operation.name(),
                "resource_type": resource.kind.name(),
                "resource_name": text(resource.name),
            }),
            ..Event::of(caller, if is_refused { "denied" } else { "would_deny" })
        };
        shared.record(Class::Denials, event);
    }

    /// Records that this node's events begin, with the retention of the audit topic.
    pub fn started(&self, retention_ms: i64) {
        self.record_own("start", json!({ "retention_ms": retention_ms }));
    }

    /// Records that this node begins to stop.
    pub fn stopping(&self) {
        self.queue_repeats();
        self.record_own("stop", Value::Null);
    }

    /// Queues the counts of repeated events before their interval has ended.
    pub fn queue_repeats(&self) {
        if let Some(shared) = &self.0 {
            let State { queue, repeats } = &mut *shared.state();
            repeats.end_interval(queue, Instant::now());
            shared.queued.notify_one();
        }
    }

    /// The oldest records of changes that may not be written yet.
    pub fn unwritten_changes(&self, count_max: usize) -> Vec<String> {
        let Some(shared) = &self.0 else {
            return Vec::new();
        };
        let state = shared.state();
        let changes = state.queue.unwritten_changes();
        changes.take(count_max).cloned().collect()
    }

    fn record_own(&self, name: &'static str, details: Value) {
        let Some(shared) = &self.0 else { return };
        let event = Event {
            details,
            ..Event::new(name)
        };
        shared.record(Class::Changes, event);
    }

    /// Waits for records, and takes them from the queue. They count as waiting until [`Audit::written`] is called.
    pub async fn take_records(&self) -> Vec<String> {
        let Some(shared) = &self.0 else {
            return std::future::pending().await;
        };
        loop {
            let records = shared.take_records();
            if !records.is_empty() {
                return records;
            }
            let _ = timeout(TICK, shared.queued.notified()).await;
        }
    }

    /// Marks `records` of the taken records as written.
    pub fn written(&self, records: usize) {
        if let Some(shared) = &self.0 {
            shared.state().queue.written(records);
            shared.written.notify_waiters();
            shared.unsaved.notify_one();
        }
    }

    /// Returns when no record is waiting.
    pub async fn all_written(&self) {
        let Some(shared) = &self.0 else { return };
        loop {
            let written = shared.written.notified();
            if shared.state().queue.counts().waiting == 0 {
                return;
            }
            written.await;
        }
    }

    /// `None` if the audit is off.
    pub fn counts(&self) -> Option<AuditCounts> {
        Some(self.0.as_ref()?.state().queue.counts())
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn record(&self, class: Class, event: Event<'_>) {
        let fields = event.fields();
        let State { queue, repeats } = &mut *self.state();
        let is_trusted = |it: &Principal| it.is_node() || self.super_users.contains(it);
        let is_unlimited = class == Class::Changes && event.principal.is_none_or(is_trusted);
        if is_unlimited || class == Class::Accesses {
            queue.push(class, &fields, Timestamp::now(), 1);
        } else {
            repeats.end_interval_if_due(queue, Instant::now());
            repeats.record(queue, class, &event, fields);
        }
        self.queued.notify_one();
        self.unsaved.notify_one();
    }

    fn take_records(&self) -> Vec<String> {
        let State { queue, repeats } = &mut *self.state();
        repeats.end_interval_if_due(queue, Instant::now());
        queue.take()
    }
}

#[cfg(test)]
mod tests;
