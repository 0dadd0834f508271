//! Transactional ids that end with their connection: made up by a producer that has no name of its own.

use std::cell::RefCell;
use std::collections::VecDeque;

use tokio_util::sync::CancellationToken;

use crate::Coordinators;
use klamm_actors::transactions::Transactions;
use klamm_engine::transaction::{Request, TransactionalId};

/// The most that a connection remembers. Transactions of earlier ones end by their timeout.
const IDS_MAX: usize = 1_000;

/// The temporary ids of one connection.
pub(crate) struct TemporaryIds {
    ids: RefCell<VecDeque<TransactionalId>>,
    transactions: Transactions,
    stopping: CancellationToken,
}

impl TemporaryIds {
    pub fn new(coordinators: &Coordinators) -> TemporaryIds {
        TemporaryIds {
            ids: RefCell::default(),
            transactions: coordinators.transactions.clone(),
            stopping: coordinators.stopping.clone(),
        }
    }

    pub fn add(&self, id: TransactionalId) {
        let mut ids = self.ids.borrow_mut();
        if ids.len() == IDS_MAX {
            ids.pop_front();
        }
        ids.push_back(id);
    }

    /// The connection has ended. If that is because this broker stops, the producers continue with another.
    pub fn release(&self) {
        let ids = self.ids.take();
        if ids.is_empty() || self.stopping.is_cancelled() {
            return;
        }
        // There is none while the thread ends.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else {
            return;
        };
        let transactions = self.transactions.clone();
        runtime.spawn(async move {
            for id in ids {
                // If the coordinator has moved, the timeout ends the transaction.
                let _ = transactions.ask(Request::Disconnect(id)).await;
            }
        });
    }
}
