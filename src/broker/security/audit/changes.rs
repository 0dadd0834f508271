//! Changes that a request makes. Its task ends with its connection, but the change may continue. So a change is
//! described before it begins, and recorded with an unknown outcome if nobody reports one, or the node crashes.

use std::iter::empty;
use std::mem::replace;

use serde_json::{Value, json};

use super::backlog::Number;
use super::event::Event;
use super::queue::Class;
use super::repeats::CHANGE_BYTES_MAX;
use super::{Audit, Shared};
use klamm_model::{Caller, ErrorCode, Timestamp};

/// One change. It must contain no password, verifier, token or key.
#[derive(Clone)]
pub struct ChangeEvent {
    /// What is done, such as `delete_topic`.
    pub name: &'static str,
    /// What the request asks for.
    pub details: Value,
    /// The state that it replaces. Null if there is none.
    pub before: Value,
}

impl ChangeEvent {
    /// A change that replaces nothing.
    pub fn new(name: &'static str, details: Value) -> ChangeEvent {
        ChangeEvent {
            name,
            details,
            before: Value::Null,
        }
    }

    /// The same change with the state that it replaces.
    pub fn replacing(self, before: impl Into<Value>) -> ChangeEvent {
        let before = before.into();
        ChangeEvent { before, ..self }
    }
}

/// How a change has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It has happened.
    Done,
    /// It hasn't happened.
    Refused(ErrorCode),
    /// It may have happened, or happen later.
    Unknown,
}

impl From<ErrorCode> for Outcome {
    fn from(code: ErrorCode) -> Outcome {
        use ErrorCode::*;
        match code {
            None => Outcome::Done,
            // These are also the errors of a change that was written, and then not confirmed.
            RequestTimedOut
            | NotController
            | NotCoordinator
            | CoordinatorNotAvailable
            | NotLeaderOrFollower
            | NotEnoughReplicasAfterAppend
            | UnknownServerError => Outcome::Unknown,
            code => Outcome::Refused(code),
        }
    }
}

/// Changes that have begun. Those that have no outcome when this is dropped are recorded as [`Outcome::Unknown`].
#[must_use]
#[derive(Default)]
pub struct PendingChanges<'a>(Option<Pending<'a>>);

struct Pending<'a> {
    shared: &'a Shared,
    caller: &'a Caller,
    api: &'a str,
    /// The class of the changes that aren't refused.
    class: Class,
    changes: Box<dyn Iterator<Item = ChangeEvent> + 'a>,
    /// The records in the backlog that stand in for the changes until they have ended.
    provisional: Vec<Number>,
}

impl Audit {
    /// Must be called before the changes are requested, followed by [`PendingChanges::saved`].
    /// `describe` isn't called if the audit is off.
    pub fn begin_changes<'a, I>(
        &'a self,
        caller: &'a Caller,
        api: &'a str,
        describe: impl FnOnce() -> I,
    ) -> PendingChanges<'a>
    where
        I: IntoIterator<Item = ChangeEvent> + 'a,
    {
        PendingChanges(self.0.as_deref().map(|shared| Pending {
            shared,
            caller,
            api,
            class: Class::Changes,
            changes: Box::new(describe().into_iter()),
            provisional: Vec::new(),
        }))
    }
}

impl PendingChanges<'_> {
    /// Replaces [`Class::Changes`] for the changes that aren't refused.
    pub fn in_class(mut self, class: Class) -> Self {
        if let Some(pending) = &mut self.0 {
            pending.class = class;
        }
        self
    }

    /// Waits until the node's disk has the changes. After a crash they are recorded with an unknown outcome.
    pub async fn saved(mut self) -> Self {
        if let Some(pending) = &mut self.0 {
            pending.add_to_backlog();
            if !pending.provisional.is_empty() {
                pending.shared.saved().await;
            }
        }
        self
    }

    /// Records the next change.
    pub fn finish(&mut self, outcome: impl Into<Outcome>) {
        self.finish_as(outcome.into(), |change| vec![change]);
    }

    /// Records other events in place of the next change, for one whose effects are only known now.
    pub(super) fn finish_as(
        &mut self,
        outcome: Outcome,
        events: impl FnOnce(ChangeEvent) -> Vec<ChangeEvent>,
    ) {
        let Some(pending) = &mut self.0 else { return };
        for change in pending.changes.next().map(events).unwrap_or_default() {
            pending.record(change, outcome);
        }
    }

    /// Records nothing, since the changes haven't happened and are tried again.
    pub fn withdraw(mut self) {
        if let Some(pending) = &mut self.0 {
            pending.changes = Box::new(empty());
        }
    }
}

impl Pending<'_> {
    /// If a request exceeds a principal's budget, one record without details stands in for the rest.
    fn add_to_backlog(&mut self) {
        let mut room = CHANGE_BYTES_MAX;
        let mut rest = replace(&mut self.changes, Box::new(empty()));
        let mut described = Vec::new();
        for change in &mut rest {
            let saved = match room {
                0 => ChangeEvent::new(change.name, json!({ "omitted": true })),
                _ => change.clone(),
            };
            described.push(change);
            let fields = self.event(saved, "unknown").fields();
            let queue = &mut self.shared.state().queue;
            let record = fields.record(queue.node, Timestamp::now(), 1);
            self.provisional.push(queue.backlog.add(record));
            if room == 0 {
                break;
            }
            room = room.saturating_sub(fields.bytes());
        }
        self.changes = Box::new(described.into_iter().chain(rest));
    }

    fn record(&self, change: ChangeEvent, outcome: Outcome) {
        let (class, outcome) = match outcome {
            Outcome::Done => (self.class, "ok"),
            Outcome::Unknown => (self.class, "unknown"),
            Outcome::Refused(code) => (Class::RefusedChanges, code.name()),
        };
        self.shared.record(class, self.event(change, outcome));
    }

    fn event(&self, change: ChangeEvent, outcome: &'static str) -> Event<'_> {
        Event {
            api: Some(self.api),
            outcome: Some(outcome),
            details: change.details,
            before: change.before,
            ..Event::of(self.caller, change.name)
        }
    }
}

impl Drop for PendingChanges<'_> {
    fn drop(&mut self) {
        let Some(pending) = &mut self.0 else { return };
        while let Some(change) = pending.changes.next() {
            pending.record(change, Outcome::Unknown);
        }
        for number in pending.provisional.drain(..) {
            pending.shared.state().queue.backlog.remove(number);
        }
        pending.shared.unsaved.notify_one();
    }
}
