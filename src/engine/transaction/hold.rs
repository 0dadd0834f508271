//! [`Hold`]: keeps new commits back for a moment, so that a restore point can note the ends of all logs between two commits.

use std::collections::BTreeSet;

use super::TransactionalId;
use klamm_model::Uptime;

/// The holds of one coordinator. A later hold replaces an earlier one. `T` identifies a request.
pub(super) struct Hold<T> {
    /// Its number, and when it ends by itself.
    current: Option<(u64, Uptime)>,
    /// The ids whose commit is decided or being decided, and lacks markers.
    committing: BTreeSet<TransactionalId>,
    /// The request that waits for some of these commits.
    waiter: Option<(T, BTreeSet<TransactionalId>)>,
    /// The ids whose commit is kept back.
    held: BTreeSet<TransactionalId>,
}

impl<T> Default for Hold<T> {
    fn default() -> Self {
        Hold {
            current: None,
            committing: BTreeSet::new(),
            waiter: None,
            held: BTreeSet::new(),
        }
    }
}

impl<T> Hold<T> {
    /// `to` waits for the commits that are under way. Returns the request that waited before.
    pub fn begin(&mut self, number: u64, until: Uptime, to: T) -> Option<T> {
        self.current = Some((number, until));
        let replaced = self.waiter.replace((to, self.committing.clone()));
        replaced.map(|(to, _)| to)
    }

    /// To be called after each change of an id.
    pub fn observe(&mut self, id: &TransactionalId, is_committing: bool) {
        if is_committing {
            self.committing.insert(id.clone());
        } else if let (true, Some((_, awaited))) = (self.committing.remove(id), &mut self.waiter) {
            awaited.remove(id);
        }
    }

    /// The request whose commits all have their markers now.
    pub fn take_served(&mut self) -> Option<T> {
        let served = self.waiter.take_if(|(_, awaited)| awaited.is_empty());
        served.map(|(to, _)| to)
    }

    /// Returns until when this id's commit has to wait, if it has to.
    pub fn keep_back(&mut self, id: &TransactionalId) -> Option<Uptime> {
        let until = self.deadline()?;
        self.held.insert(id.clone());
        Some(until)
    }

    pub fn deadline(&self) -> Option<Uptime> {
        self.current.map(|(_, until)| until)
    }

    /// Whether no commit has begun since the hold with this number did.
    pub fn has_lasted(&self, number: u64) -> bool {
        self.current.is_some_and(|(current, _)| current == number)
    }

    /// Returns the ids that may commit now.
    pub fn end(&mut self) -> BTreeSet<TransactionalId> {
        self.current = None;
        std::mem::take(&mut self.held)
    }
}
