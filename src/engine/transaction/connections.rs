//! Recognises an EndTxn that was delayed on a connection which its producer has abandoned.
//!
//! In the protocol before KIP-890, the requests of consecutive transactions look the same. So an EndTxn that arrives
//! after the producer has repeated it on a new connection would end the next transaction. But that one's partitions were
//! added over the new connection. An EndTxn from an older connection is refused once, with a retriable error: a producer
//! that really uses both sends it again, and an abandoned connection doesn't.
//!
//! If an earlier coordinator has begun the transaction, its connections aren't known. Then each connection is refused
//! once, but only if its client is known to send an EndTxn again. kafkajs, for one, would lose its transaction.

use super::End;

/// Identifies a client's connection among those of this process. A later one has a larger number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(pub u64);

/// The most refusals in one transaction, for a producer with a large pool of connections.
const REFUSALS_MAX: usize = 8;

/// The connections of a transactional id.
#[derive(Default)]
pub(super) struct Connections {
    newest: Option<ConnectionId>,
    /// An earlier coordinator has begun the open transaction.
    is_inherited: bool,
    /// In the open transaction.
    refused: Vec<ConnectionId>,
}

impl Connections {
    /// The producer has added partitions over this connection.
    pub fn used(&mut self, connection: ConnectionId) {
        self.newest = self.newest.max(Some(connection));
    }

    /// The coordinator has loaded an open transaction.
    pub fn inherit(&mut self) {
        self.is_inherited = true;
    }

    /// Whether this EndTxn may end the open transaction.
    pub fn admit_end(&mut self, end: &End) -> bool {
        let connection = end.connection;
        let may_be_abandoned =
            (self.is_inherited && end.client_retries) || Some(connection) < self.newest;
        let is_doubtful = may_be_abandoned && !self.refused.contains(&connection);
        let is_refused = is_doubtful && self.refused.len() < REFUSALS_MAX;
        if is_refused {
            self.refused.push(connection);
        }
        !is_refused
    }

    /// No transaction is open any more.
    pub fn transaction_ended(&mut self) {
        self.is_inherited = false;
        self.refused.clear();
    }
}
