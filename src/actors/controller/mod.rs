//! The controller: changes the cluster's metadata.
//!
//! Each node has one. That of the node which leads the metadata quorum is *active*, and the handles of all others
//! forward changes to it.
//!
//! The controller handles one batch of changes at a time. It decides each on the latest image plus the changes before
//! it in the batch, proposes the decisions to the quorum, and answers when they are applied. Changes that arrive
//! meanwhile are the next batch, so each waits for two writes at most. The controller has no other state. After a
//! restart it waits for a barrier before it decides anything, since a proposal of its predecessor may still be under
//! way.

mod growth;
mod handle;
mod quorum;
mod recovery;
mod remote;
mod sessions;

use std::cell::Cell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use actix::prelude::*;
use tokio::sync::oneshot;

use crate::exit_guard::ExitGuard;
use crate::peer::Peers;
#[cfg(feature = "chaos")]
use crate::status::ActorStatus;
use klamm_engine::metadata::change::{Change, ChangeSettings, Decided, Intent};
use klamm_engine::metadata::change_batch::ChangeBatch;
use klamm_engine::metadata::narrate;
use klamm_model::{ErrorCode, Refusal};
use klamm_raft::{Leadership, ProposeError, Raft};

pub use growth::keep_growing;
pub use handle::ControllerHandle;
pub use klamm_raft::{Quorum, QuorumReplica};
pub use quorum::QuorumService;
pub use recovery::keep_recovering;
pub use remote::ChangeService;
pub use sessions::keep_sessions;

/// In messages. Each may hold a whole request, whose size is bounded.
const MAILBOX_CAPACITY: usize = 1_024;
/// The most changes of one batch.
const BATCH_LEN_MAX: usize = 512;
/// Large changes are decided in several steps. No change of a real cluster needs as many.
const STEPS_MAX: usize = 1_000;

/// The actor.
pub struct Controller {
    raft: Raft,
    peers: Option<Peers>,
    settings: Arc<ChangeSettings>,
    /// Whether the image has everything that was proposed before this controller started.
    caught_up: Rc<Cell<bool>>,
    /// For the next batch.
    waiting: VecDeque<Waiting>,
    work: Work,
    #[cfg(feature = "chaos")]
    status: Arc<ActorStatus>,
    exit_guard: ExitGuard,
}

/// Why the controller didn't decide on a change.
pub enum ChangeError {
    /// It isn't the active one, or can't be reached. The change was not made.
    NotActive,
    /// The change isn't possible, or its outcome is unknown.
    Refused(Refusal),
}

impl ChangeError {
    fn controller_ended() -> ChangeError {
        ChangeError::Refused(Refusal::new(
            ErrorCode::NotController,
            "the controller stopped before it could answer; the change may have been made",
        ))
    }
}

impl From<&ProposeError> for ChangeError {
    fn from(error: &ProposeError) -> ChangeError {
        let code = match error {
            ProposeError::NotLeader { .. } | ProposeError::VotersChanged => {
                return ChangeError::NotActive;
            }
            ProposeError::Unknown => ErrorCode::RequestTimedOut,
            ProposeError::NoRoom => ErrorCode::KafkaStorageError,
            _ => ErrorCode::BrokerNotAvailable,
        };
        ChangeError::Refused(Refusal::new(code, error.to_string()))
    }
}

/// Asks for a change of the metadata.
#[derive(Message)]
#[rtype(result = "Answer")]
struct Ask {
    change: Change,
    intent: Intent,
}

/// A change that isn't answered yet.
struct Waiting {
    ask: Ask,
    answer: oneshot::Sender<Answer>,
    /// Those that were decided already.
    steps: usize,
}

impl Waiting {
    /// Answers, or returns the change if it needs another step.
    fn settle(mut self, decided: Vec<Decided>) -> Option<Waiting> {
        self.steps += 1;
        let Ask { change, intent } = &self.ask;
        let goes_on = *intent == Intent::Apply && change.is_unfinished(&decided);
        if goes_on && self.steps < STEPS_MAX {
            return Some(self);
        }
        // An error means that nobody waits for the answer any more.
        let _ = self.answer.send(Ok(decided));
        None
    }

    fn refuse(self, error: &ProposeError) {
        let _ = self.answer.send(Err(error.into()));
    }
}

type Answer = Result<Vec<Decided>, ChangeError>;

/// Whether a batch is being written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Work {
    Idle,
    Writing,
}

impl Handler<Ask> for Controller {
    type Result = ResponseFuture<Answer>;

    fn handle(&mut self, ask: Ask, context: &mut Self::Context) -> Self::Result {
        let (answer, answered) = oneshot::channel();
        self.waiting.push_back(Waiting {
            ask,
            answer,
            steps: 0,
        });
        if self.work == Work::Idle {
            self.write_next(context);
        }
        Box::pin(async move {
            answered
                .await
                .unwrap_or_else(|_| Err(ChangeError::controller_ended()))
        })
    }
}

impl Controller {
    /// Decides the next batch, and the one after it when that is written.
    fn write_next(&mut self, context: &mut Context<Self>) {
        let waiting = self.waiting.iter().take(BATCH_LEN_MAX);
        let together = waiting
            .take_while(|it| !it.ask.change.is_of_voters())
            .count();
        let count = together.max(1).min(self.waiting.len());
        let batch: Vec<Waiting> = self.waiting.drain(..count).collect();
        self.work = match batch.is_empty() {
            true => return self.work = Work::Idle,
            false => Work::Writing,
        };
        let deciding = Deciding {
            raft: self.raft.clone(),
            peers: self.peers.clone(),
            settings: self.settings.clone(),
            caught_up: self.caught_up.clone(),
        };
        let written = async move { deciding.answer(batch).await }.into_actor(self);
        context.spawn(written.map(|unfinished, controller, context| {
            for waiting in unfinished.into_iter().rev() {
                controller.waiting.push_front(waiting);
            }
            controller.write_next(context);
        }));
    }
}

/// Decides a batch, outside the actor's context.
struct Deciding {
    raft: Raft,
    peers: Option<Peers>,
    settings: Arc<ChangeSettings>,
    caught_up: Rc<Cell<bool>>,
}

impl Deciding {
    /// Decides and answers the changes. Returns those that need another step.
    async fn answer(&self, batch: Vec<Waiting>) -> Vec<Waiting> {
        let mut unfinished = Vec::new();
        let changes = batch.iter().map(|waiting| &waiting.ask);
        match self.decide(changes).await {
            Ok(decided) => {
                let settled = batch.into_iter().zip(decided);
                unfinished.extend(settled.filter_map(|(waiting, decided)| waiting.settle(decided)));
            }
            // One of them is too large, so each gets a proposal of its own.
            Err(ProposeError::TooLarge { .. }) if batch.len() > 1 => {
                for waiting in batch {
                    match self.decide([&waiting.ask]).await {
                        Ok(mut decided) => {
                            let decided = decided.pop().unwrap_or_default();
                            unfinished.extend(waiting.settle(decided));
                        }
                        Err(error) => waiting.refuse(&error),
                    }
                }
            }
            Err(error) => {
                for waiting in batch {
                    waiting.refuse(&error);
                }
            }
        }
        unfinished
    }

    /// Decides changes, and returns once they are applied.
    async fn decide(
        &self,
        asked: impl IntoIterator<Item = &Ask, IntoIter: Clone>,
    ) -> Result<Vec<Vec<Decided>>, ProposeError> {
        // The active controller's image has everything that earlier ones have committed.
        if let Leadership::Follower { leader } = *self.raft.leadership().borrow() {
            return Err(ProposeError::NotLeader { leader });
        }
        if !self.caught_up.get() {
            self.raft.barrier().await?;
            self.caught_up.set(true);
        }
        let image = self.raft.image().borrow().clone();
        let quorum = self
            .raft
            .quorum()
            .ok_or(ProposeError::NotLeader { leader: None })?;
        let settings = ChangeSettings {
            quorum: quorum.status(),
            unreachable: (self.peers.as_ref())
                .map_or_else(Vec::new, |it| sessions::unreachable(it, &image)),
            ..(*self.settings).clone()
        };
        let asked = asked.into_iter();
        let changes = asked.clone().map(|ask| (&ask.change, ask.intent));
        let ChangeBatch { decided, commands } = ChangeBatch::decide(changes, &image, &settings);
        if commands.is_empty() {
            // A partition leader that asks for the ISR that it already has wants to know whether it still leads.
            // Without a write nothing has confirmed yet that this controller is still active.
            let mut asked = asked;
            if asked.any(|ask| matches!(ask.change, Change::AlterPartition { .. })) {
                self.raft.barrier().await?;
            }
            return Ok(decided);
        }
        match self.raft.propose(commands.clone()).await {
            Ok(now) => {
                for sentence in narrate(&commands, &image, &now) {
                    log::info!("{sentence}");
                }
                Ok(decided)
            }
            Err(error) => {
                // After an unknown outcome the changes may still be committed, and the next decision must see them.
                self.caught_up.set(error != ProposeError::Unknown);
                Err(error)
            }
        }
    }
}

impl Actor for Controller {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.set_mailbox_capacity(MAILBOX_CAPACITY);
        #[cfg(feature = "chaos")]
        self.status.faults.connect(context.address().recipient());
    }
}

/// Ends the controller in good order.
#[derive(Message)]
#[rtype(result = "()")]
struct Close;

impl Handler<Close> for Controller {
    type Result = ();

    fn handle(&mut self, _: Close, context: &mut Self::Context) {
        self.exit_guard.release();
        context.stop();
    }
}

#[cfg(feature = "chaos")]
impl Handler<super::chaos::Fault> for Controller {
    type Result = ();

    fn handle(&mut self, fault: super::chaos::Fault, context: &mut Self::Context) {
        super::chaos::apply(fault, self, context);
    }
}
