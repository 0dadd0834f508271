//! Recognises an EndTxn that was delayed on a connection which its producer has abandoned.
//!
//! In the protocol before KIP-890, the requests of consecutive transactions look the same. So an EndTxn that arrives
//! after the producer has repeated it on a new connection would end the next transaction. But that one's partitions were
//! added over the new connection. An EndTxn from any other connection is refused once, with a retriable error: a live
//! producer sends it again, and an abandoned connection doesn't.

/// Identifies a client's connection among those of this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionId(pub u64);

/// With this many, the producer seems to open a connection for each request, and would never get through.
const CONNECTIONS_MAX: usize = 8;

/// The connections that a producer is known to have used during its open transaction.
#[derive(Default)]
pub(super) struct Connections(Vec<ConnectionId>);

impl Connections {
    /// Takes note of a connection, and returns whether it may end the transaction already.
    pub fn note(&mut self, connection: ConnectionId) -> bool {
        let is_known = self.0.contains(&connection) || self.0.len() == CONNECTIONS_MAX;
        if !is_known {
            self.0.push(connection);
        }
        is_known
    }

    /// The transaction has ended.
    pub fn clear(&mut self) {
        self.0.clear();
    }
}
