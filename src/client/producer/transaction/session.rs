//! What lasts from one transaction of a producer to the next: its name, its identity, and a transaction whose end the
//! coordinator hasn't confirmed.
//!
//! The answer to EndTxn has the identity of the next transaction, so none begins before that answer. The request can be
//! repeated at any time, and then only tells what has become of that transaction (KIP-890). The state is updated so that
//! every call may be cancelled: the next one continues.

mod registration;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;

use super::{Progress, TransactionConfig, TransactionError};
use crate::coordinator::Coordinator;
use crate::groups::TransactionStamp;
use crate::{Client, ClientError};
use klamm_model::{ErrorCode, Outcome, ProducerIdentity, lock};
use registration::Registration;

#[derive(Debug)]
pub(in crate::producer) struct Session {
    client: Client,
    config: TransactionConfig,
    /// How long a commit is retried.
    commit_timeout: Duration,
    /// Whether a [`Turn`] exists.
    is_taken: AtomicBool,
    state: Mutex<State>,
    /// Of the group whose offsets were last sent without a consumer.
    group_coordinator: std::sync::Mutex<Option<Arc<Coordinator>>>,
}

#[derive(Debug, Default)]
struct State {
    registration: Option<Registration>,
    /// The identity with which a coordinator has forgotten the producer's name.
    forgotten: Option<ProducerIdentity>,
    /// Only for a producer with a name. Any other takes a new one.
    is_fenced: bool,
    current: Option<Current>,
}

/// The transaction that has begun last, until the coordinator has confirmed its end.
#[derive(Debug)]
struct Current {
    progress: Arc<Progress>,
    /// The end to ask for. Once a commit was sent, only the coordinator's refusal changes it.
    outcome: Outcome,
    /// Whether a commit was sent that may have succeeded.
    in_doubt: bool,
}

/// How a transaction has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Confirmed(Outcome),
    Fenced,
    /// The coordinator doesn't know the producer any more.
    Forgotten,
}

/// The right to have a transaction, of which a producer has one.
#[derive(Debug)]
pub(super) struct Turn(Arc<Session>);

impl Drop for Turn {
    fn drop(&mut self) {
        self.0.is_taken.store(false, Ordering::SeqCst);
    }
}

impl Session {
    pub fn new(client: Client, config: TransactionConfig, commit_timeout: Duration) -> Session {
        Session {
            client,
            config,
            commit_timeout,
            is_taken: AtomicBool::new(false),
            state: Mutex::default(),
            group_coordinator: std::sync::Mutex::default(),
        }
    }

    pub(super) fn take_turn(self: &Arc<Self>) -> Result<Turn, TransactionError> {
        match self.is_taken.swap(true, Ordering::SeqCst) {
            true => Err(TransactionError::invalid(
                "one is already open; each concurrent transaction needs its own producer",
            )),
            false => Ok(Turn(self.clone())),
        }
    }

    pub(super) fn group_coordinator(&self, group: &str) -> Arc<Coordinator> {
        let mut last = lock(&self.group_coordinator);
        let known = last.take().filter(|last| last.key() == group);
        let new = || Arc::new(Coordinator::new(self.client.clone(), group));
        last.insert(known.unwrap_or_else(new)).clone()
    }

    /// Begins a transaction, after the end of the previous one.
    pub(super) async fn begin(&self) -> Result<Arc<Progress>, TransactionError> {
        let mut state = self.state.lock().await;
        let ended = self.end(&mut state, self.request_timeout()).await;
        ended.map_err(TransactionError::NotBegun)?;
        if state.is_fenced {
            return Err(self.fenced());
        }
        let registration = match state.registration.take().filter(Registration::is_intact) {
            Some(registration) => registration,
            None => match Registration::new(&self.client, &self.config, state.forgotten).await {
                Ok(registration) => registration,
                Err(error) if error.code().is_some_and(is_fenced) => {
                    state.is_fenced = true;
                    return Err(self.fenced());
                }
                Err(error) => return Err(TransactionError::NotBegun(error)),
            },
        };
        let stamp = TransactionStamp::new(registration.name.clone(), registration.identity);
        let progress = Arc::new(Progress::new(stamp));
        state.registration = Some(registration);
        state.current = Some(Current {
            progress: progress.clone(),
            outcome: Outcome::Abort,
            in_doubt: false,
        });
        Ok(progress)
    }

    /// Commits a transaction whose records all have their outcomes, or aborts it if it has failed.
    pub(super) async fn commit(&self, progress: &Arc<Progress>) -> Result<(), TransactionError> {
        if progress.has_failed() {
            return Err(self.abort_after_failure(progress).await);
        }
        let mut state = self.state.lock().await;
        let Some(current) = state.current.as_mut() else {
            return Err(TransactionError::aborted("it has already ended"));
        };
        current.outcome = Outcome::Commit;
        let answer = self.ask(&mut state, self.commit_timeout).await;
        let current = state.current.as_mut();
        let in_doubt = current.is_some_and(|current| current.in_doubt);
        let error = match answer {
            Ok(next) => {
                self.finish(&mut state, End::Confirmed(Outcome::Commit), next);
                return Ok(());
            }
            Err(error) => error,
        };
        if error.code().is_some_and(is_other_outcome) {
            state.choose(Outcome::Abort);
            // If this fails, the next transaction repeats it.
            let end = self.end(&mut state, self.request_timeout()).await;
            return Err(self.explain_abort(progress, end.ok().flatten()));
        }
        let end = end_of(&error);
        match end {
            Some(end) => self.finish(&mut state, end, None),
            None if !in_doubt => state.choose(Outcome::Abort),
            None => {}
        }
        Err(match (in_doubt, end) {
            (true, _) => TransactionError::OutcomeUnknown(error),
            (false, Some(_)) => self.explain_abort(progress, end),
            (false, None) => TransactionError::aborted(format!("its commit failed: {error}")),
        })
    }

    /// Ends a transaction that the application has given up. One whose commit was sent may be committed.
    pub(super) async fn abort(&self, progress: &Arc<Progress>) -> Result<(), TransactionError> {
        let mut state = self.state.lock().await;
        if state.is_current(progress) {
            let ended = self.end(&mut state, self.request_timeout()).await;
            ended.map_err(TransactionError::AbortUnconfirmed)?;
        }
        match state.is_fenced {
            true => Err(self.fenced()),
            false => Ok(()),
        }
    }

    /// Aborts a transaction that has failed, and returns the reason.
    pub(super) async fn abort_after_failure(&self, progress: &Arc<Progress>) -> TransactionError {
        let mut state = self.state.lock().await;
        if let Some(reported) = progress.reported.get() {
            return reported.clone();
        }
        // If this fails, the next transaction repeats it.
        let end = self.end(&mut state, self.request_timeout()).await;
        let error = match (progress.failure(), end.ok().flatten()) {
            (_, Some(End::Fenced)) => self.explain_abort(progress, Some(End::Fenced)),
            (Some(failure), end) if end.is_none() || !failure.follows_from_abort() => {
                failure.clone()
            }
            (_, end) => self.explain_abort(progress, end),
        };
        progress.reported.get_or_init(|| error).clone()
    }

    /// Waits for the end of a transaction that was dropped.
    pub async fn close(&self) {
        let mut state = self.state.lock().await;
        if !self.is_taken.load(Ordering::SeqCst) {
            // Otherwise the coordinator ends it at its timeout.
            let _ = self.end(&mut state, self.request_timeout()).await;
        }
    }

    /// Ends the current transaction, if there is one, whatever its outcome turns out to be.
    async fn end(&self, state: &mut State, timeout: Duration) -> Result<Option<End>, ClientError> {
        let Some(mut outcome) = state.current.as_ref().map(|current| current.outcome) else {
            return Ok(None);
        };
        let mut answer = self.ask(state, timeout).await;
        let code = answer.as_ref().err().and_then(ClientError::code);
        if outcome == Outcome::Commit && code.is_some_and(is_other_outcome) {
            outcome = Outcome::Abort;
            state.choose(outcome);
            answer = self.ask(state, timeout).await;
        }
        let (end, next) = match answer {
            Ok(next) => (End::Confirmed(outcome), next),
            Err(error) => (end_of(&error).ok_or(error)?, None),
        };
        self.finish(state, end, next);
        Ok(Some(end))
    }

    /// Asks for the current transaction's end. Returns the next identity, or `None` if no request was needed.
    async fn ask(
        &self,
        state: &mut State,
        timeout: Duration,
    ) -> Result<Option<ProducerIdentity>, ClientError> {
        let (Some(current), Some(registration)) = (&mut state.current, &state.registration) else {
            return Ok(None);
        };
        if !current.progress.stamp.retire() {
            return Ok(None);
        }
        let next = registration.end(current.outcome, timeout, &mut current.in_doubt);
        next.await.map(Some)
    }

    fn finish(&self, state: &mut State, end: End, next: Option<ProducerIdentity>) {
        if let Some(current) = state.current.take() {
            current.progress.set_over();
        }
        if let (Some(registration), Some(next)) = (&mut state.registration, next) {
            registration.identity = next;
        }
        if let End::Fenced | End::Forgotten = end {
            let identity = state.registration.take().map(|it| it.identity);
            if self.config.transactional_id.is_some() {
                state.is_fenced = end == End::Fenced;
                state.forgotten = identity;
            }
        }
    }

    /// Why the coordinator has aborted a transaction without being asked to.
    fn explain_abort(&self, progress: &Progress, end: Option<End>) -> TransactionError {
        let timeout = self.config.timeout;
        match (end, &self.config.transactional_id) {
            (Some(End::Fenced), Some(_)) => self.fenced(),
            (Some(End::Fenced), None) => TransactionError::aborted("an administrator aborted it"),
            (Some(End::Forgotten), Some(name)) => TransactionError::aborted(format!(
                "the transactional id {name} has expired, because it was unused for too long"
            )),
            _ if progress.begun_at.elapsed() >= timeout => TransactionError::TimedOut { timeout },
            (_, None) => TransactionError::aborted(
                "the producer lost its connection to the coordinator, or an administrator aborted it",
            ),
            (_, Some(_)) => TransactionError::aborted("the coordinator aborted it"),
        }
    }

    fn fenced(&self) -> TransactionError {
        let transactional_id = self.config.transactional_id.clone().unwrap_or_default();
        TransactionError::Fenced { transactional_id }
    }

    fn request_timeout(&self) -> Duration {
        self.client.config().request_timeout
    }
}

impl State {
    fn is_current(&self, progress: &Arc<Progress>) -> bool {
        let current = self.current.as_ref();
        current.is_some_and(|current| Arc::ptr_eq(&current.progress, progress))
    }

    fn choose(&mut self, outcome: Outcome) {
        if let Some(current) = &mut self.current {
            current.outcome = outcome;
        }
    }
}

/// The end that a refusal implies, if the coordinator won't hear of this identity again.
fn end_of(error: &ClientError) -> Option<End> {
    match error.code()? {
        ErrorCode::InvalidProducerIdMapping => Some(End::Forgotten),
        code => is_fenced(code).then_some(End::Fenced),
    }
}

fn is_fenced(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch
    )
}

/// Whether this answer to a commit says that the transaction isn't committed, and won't be.
fn is_other_outcome(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::TransactionAbortable | ErrorCode::InvalidTxnState
    )
}
