//! Recognises an EndTxn that was delayed on a connection which its producer has abandoned.
//!
//! In the protocol before KIP-890, the requests of consecutive transactions look the same. So an EndTxn that arrives
//! after the producer has repeated it on a new connection would end the next transaction. But that one's partitions were
//! added over the new connection. An EndTxn from an older connection is refused once, with a retriable error: a producer
//! that really uses both sends it again, and an abandoned connection doesn't.

/// Identifies a client's connection among those of this process. A later one has a larger number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(pub u64);

/// The most refusals in one transaction, for a producer with a large pool of connections.
const REFUSALS_MAX: usize = 8;

/// The connections of a transactional id.
#[derive(Default)]
pub(super) struct Connections {
    newest: Option<ConnectionId>,
    /// In the open transaction.
    refused: Vec<ConnectionId>,
}

impl Connections {
    /// The producer has added partitions over this connection.
    pub fn used(&mut self, connection: ConnectionId) {
        self.newest = self.newest.max(Some(connection));
    }

    /// Whether an EndTxn from this connection may end the open transaction.
    pub fn admit_end(&mut self, connection: ConnectionId) -> bool {
        let is_doubtful = Some(connection) < self.newest && !self.refused.contains(&connection);
        let is_refused = is_doubtful && self.refused.len() < REFUSALS_MAX;
        if is_refused {
            self.refused.push(connection);
        }
        !is_refused
    }

    /// No transaction is open any more.
    pub fn transaction_ended(&mut self) {
        self.refused.clear();
    }
}
