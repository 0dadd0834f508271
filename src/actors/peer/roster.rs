//! [`Roster`]: the nodes of the cluster, with their addresses, incarnations and sessions.
//!
//! Each start of a node is a new incarnation. When one connects, the sessions of the former one are closed.
//! Incarnations have no order: the later one is the one that was seen later. The former one is refused while the
//! later one has a session, and admitted again after that. So if the two were confused, for instance because a
//! connection was delayed, that doesn't last.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::session::Session;
use klamm_model::{BrokerId, Incarnation};
use klamm_protocol::peer::{Lane, Refusal, RefusalCode};

/// Former incarnations of a node that are remembered.
const FORMER_MAX: usize = 8;

/// Which side of a connection this node is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Dialer,
    Acceptor,
}

/// The nodes that were introduced, and others while they are connected: a new node connects before it can register.
#[derive(Default)]
pub struct Roster {
    nodes: BTreeMap<BrokerId, Node>,
}

#[derive(Default)]
struct Node {
    /// `host:port`. `None` unless it was introduced.
    address: Option<String>,
    incarnation: Option<Incarnation>,
    former: VecDeque<Incarnation>,
    sessions: Vec<(Side, Arc<Session>)>,
}

impl Roster {
    /// Adds a node, or changes its address.
    pub fn introduce(&mut self, node: BrokerId, address: String) {
        self.nodes.entry(node).or_default().address = Some(address);
    }

    /// Removes a node's address. Its sessions stay.
    pub fn forget(&mut self, node: BrokerId) {
        self.change(node, |known| known.address = None);
    }

    pub fn address(&self, node: BrokerId) -> Option<&str> {
        self.nodes.get(&node)?.address.as_deref()
    }

    /// The incarnation of the node that has an open session.
    pub fn connected(&self, node: BrokerId) -> Option<Incarnation> {
        let known = self.nodes.get(&node)?;
        let is_open = known.sessions.iter().any(|(_, session)| session.is_open());
        known.incarnation.filter(|_| is_open)
    }

    /// Whether this incarnation of the node is admitted now.
    pub fn check(&self, node: BrokerId, incarnation: Incarnation) -> Result<(), Refusal> {
        match self.connected(node) {
            Some(present) if self.nodes[&node].former.contains(&incarnation) => Err(Refusal::new(
                RefusalCode::Superseded,
                format!(
                    "node {node} is now another process: its incarnation is {present}, not {incarnation}"
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Adds a session. Returns those that it replaces, which have to be closed.
    pub fn add_session(
        &mut self,
        side: Side,
        session: &Arc<Session>,
    ) -> Result<Vec<Arc<Session>>, Refusal> {
        let peer = session.peer();
        self.check(peer.node, peer.incarnation)?;
        let known = self.nodes.entry(peer.node).or_default();
        let mut replaced = Vec::new();
        let is_another = known.incarnation != Some(peer.incarnation);
        if is_another {
            known.former.extend(known.incarnation);
            known.former.retain(|former| *former != peer.incarnation);
            if known.former.len() > FORMER_MAX {
                known.former.pop_front();
            }
            known.incarnation = Some(peer.incarnation);
        }
        let same_place = |at: Side, lane: Lane| at == side && lane == session.lane();
        known.sessions.retain(|(at, there)| {
            let stays = !is_another && !same_place(*at, there.lane());
            if !stays {
                replaced.push(there.clone());
            }
            stays
        });
        known.sessions.push((side, session.clone()));
        Ok(replaced)
    }

    pub fn remove_session(&mut self, session: &Arc<Session>) {
        let is_other = |(_, there): &(Side, Arc<Session>)| !Arc::ptr_eq(there, session);
        self.change(session.peer().node, |known| known.sessions.retain(is_other));
    }

    /// Changes a node, and drops it if it has neither an address nor a session then.
    fn change(&mut self, node: BrokerId, change: impl FnOnce(&mut Node)) {
        if let Some(known) = self.nodes.get_mut(&node) {
            change(known);
            if known.address.is_none() && known.sessions.is_empty() {
                self.nodes.remove(&node);
            }
        }
    }

    /// Whether there is a session that the node has opened.
    pub fn has_accepted(&self, node: BrokerId) -> bool {
        let mut sessions = self
            .nodes
            .get(&node)
            .into_iter()
            .flat_map(|it| &it.sessions);
        sessions.any(|(side, _)| *side == Side::Acceptor)
    }

    /// Of all nodes.
    pub fn sessions(&self) -> Vec<Arc<Session>> {
        let nodes = self.nodes.values();
        let sessions = nodes.flat_map(|node| &node.sessions);
        sessions.map(|(_, session)| session.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::PeerIdentity;
    use crate::peer::session::SessionLimits;

    const NODE: BrokerId = BrokerId(2);

    fn roster() -> Roster {
        let mut roster = Roster::default();
        roster.introduce(NODE, "127.0.0.1:1".into());
        roster
    }

    fn session(incarnation: Incarnation, lane: Lane) -> Arc<Session> {
        let peer = PeerIdentity {
            node: NODE,
            incarnation,
            version: 1,
        };
        let limits = SessionLimits {
            frame_bytes_max: 1024,
            in_flight_bytes_max: 1024,
        };
        Session::new(peer, lane, limits, Arc::default())
    }

    fn code(result: Result<(), Refusal>) -> Option<RefusalCode> {
        result.err().map(|refusal| refusal.code)
    }

    #[test]
    fn a_node_that_was_not_introduced_is_known_while_it_is_connected() {
        let (mut roster, session) = (
            Roster::default(),
            session(Incarnation::random(), Lane::Control),
        );
        roster.add_session(Side::Acceptor, &session).unwrap();
        assert_eq!((roster.sessions().len(), roster.address(NODE)), (1, None));
        roster.remove_session(&session);
        assert!(roster.nodes.is_empty());
    }

    #[test]
    fn a_new_incarnation_replaces_all_sessions_of_the_former_one() {
        let mut roster = roster();
        let [first, second] = [Incarnation::random(), Incarnation::random()];
        let dialed = session(first, Lane::Control);
        let accepted = session(first, Lane::Data);
        assert!(
            roster
                .add_session(Side::Dialer, &dialed)
                .unwrap()
                .is_empty()
        );
        assert!(
            roster
                .add_session(Side::Acceptor, &accepted)
                .unwrap()
                .is_empty()
        );
        let replaced = roster.add_session(Side::Acceptor, &session(second, Lane::Control));
        assert_eq!(replaced.unwrap().len(), 2);
        let again = roster.check(NODE, first);
        assert_eq!(code(again), Some(RefusalCode::Superseded));
    }

    #[test]
    fn a_second_connection_of_one_incarnation_replaces_the_first() {
        let mut roster = roster();
        let incarnation = Incarnation::random();
        let first = session(incarnation, Lane::Data);
        roster.add_session(Side::Acceptor, &first).unwrap();
        let control = session(incarnation, Lane::Control);
        assert!(
            roster
                .add_session(Side::Acceptor, &control)
                .unwrap()
                .is_empty()
        );
        let replaced = roster.add_session(Side::Acceptor, &session(incarnation, Lane::Data));
        let replaced = replaced.unwrap();
        assert!(Arc::ptr_eq(&replaced[0], &first) && replaced.len() == 1);
    }

    #[test]
    fn a_former_incarnation_is_admitted_when_the_later_one_has_no_session() {
        let mut roster = roster();
        let [first, second] = [Incarnation::random(), Incarnation::random()];
        roster
            .add_session(Side::Acceptor, &session(first, Lane::Control))
            .unwrap();
        let later = session(second, Lane::Control);
        roster.add_session(Side::Acceptor, &later).unwrap();
        assert!(roster.check(NODE, first).is_err());
        later.closed();
        assert!(roster.check(NODE, first).is_ok());
        roster.remove_session(&later);
        roster
            .add_session(Side::Acceptor, &session(first, Lane::Control))
            .unwrap();
        assert!(roster.check(NODE, second).is_err());
    }
}
