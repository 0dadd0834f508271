//! [`SharedState`]: the schemas that this node knows, shared between threads.
//!
//! A decision can take seconds, and a replay has to wait for it. Look-ups, which producers wait for, must not queue
//! behind that replay. So decisions and replays first take turns at one lock, and only then take the one that look-ups
//! use.

use std::sync::{Arc, RwLock, RwLockReadGuard};

use actix_rt::task::{JoinError, spawn_blocking};
use klamm_model::{Offset, read_lock, write_lock};
use klamm_registry::{Answer, ApiError, Decision, Registry, Request};
use tokio::sync::watch;

use super::{Query, panicked};
use crate::Position;
use crate::blocking::BlockingJobs;

/// One slow decision doesn't hold up the others.
const DECISION_THREADS: usize = 2;

pub struct SharedState {
    turns: Arc<tokio::sync::RwLock<()>>,
    registry: RwLock<Registry>,
    /// `None` until the replay has started.
    replayed: watch::Sender<Option<Position>>,
    decisions: BlockingJobs,
}

impl Default for SharedState {
    fn default() -> SharedState {
        SharedState {
            turns: Arc::default(),
            registry: RwLock::default(),
            replayed: watch::Sender::new(None),
            decisions: BlockingJobs::new(DECISION_THREADS),
        }
    }
}

impl SharedState {
    /// For a short look-up. Blocks while records are replayed.
    pub fn read(&self) -> RwLockReadGuard<'_, Registry> {
        read_lock(&self.registry)
    }

    /// For a short look-up. `None` while records are replayed.
    pub fn try_read(&self) -> Option<RwLockReadGuard<'_, Registry>> {
        self.registry.try_read().ok()
    }

    /// Answers the most frequent request on this thread: for the stored text of a known id, which never changes.
    pub fn look_up_id(&self, query: &Query) -> Option<Answer> {
        match &query.request {
            Request::GetById {
                presentation,
                with_id_max: false,
                ..
            } if presentation.format.is_empty() && presentation.find_tags.is_empty() => {
                Some(query.try_decide(&*self.try_read()?)?.answer)
            }
            _ => None,
        }
    }

    /// Decides on the current state. Returns the offset that follows it too.
    pub async fn decide(
        self: &Arc<Self>,
        query: &Arc<Query>,
    ) -> Result<(Decision, Offset), ApiError> {
        let (state, query) = (self.clone(), query.clone());
        let decided = self.decisions.run(move || {
            let _turn = state.turns.blocking_read();
            let next = state.replayed.borrow().unwrap_or(Position::NO_TOPIC).next;
            Ok((query.decide(&state.read())?, next))
        });
        decided.await.map_err(panicked)?
    }

    /// Changes the state and its position together, even if the caller is cancelled. Changes happen in the order of the
    /// calls.
    pub async fn update(
        self: &Arc<Self>,
        position: Position,
        change: impl FnOnce(&mut Registry) + Send + 'static,
    ) -> Result<(), JoinError> {
        let (state, turn) = (self.clone(), self.turns.clone().write_owned().await);
        let updated = spawn_blocking(move || {
            let _turn = turn;
            change(&mut write_lock(&state.registry));
            state.registry.clear_poison();
            state.replayed.send_replace(Some(position));
        });
        updated.await
    }

    pub fn position(&self) -> watch::Receiver<Option<Position>> {
        self.replayed.subscribe()
    }
}
