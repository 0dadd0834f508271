//! Who votes, and the rules for changing that (`docs/internals/adr/0050-changing-voters.md`).
//!
//! A cluster begins with its founders, which the config names. Later voters are in the log. Each node goes by the
//! latest ones in its own log, whether they are committed or not, as in section 4.1 of the Raft dissertation.

use std::collections::HashSet;
use std::sync::Arc;

use async_raft::NodeId;

use super::network::PeerClient;
use super::rpc::{broker_id, node_id};
use klamm_engine::metadata::voters::Voters;

/// The voters according to one node.
#[derive(Clone, Debug)]
pub(super) struct Membership {
    /// `None` while the founders vote.
    pub changed: Option<Arc<Voters>>,
    /// Whether this node is a voter, with the copy of the metadata that it has.
    pub has_vote: bool,
    /// All voters except this node. A node that isn't a founder may be wrong about the founders.
    pub others: HashSet<NodeId>,
}

impl Membership {
    pub fn of(client: &PeerClient) -> Membership {
        let changed = client.storage.voters().borrow().clone();
        let (has_vote, mut others) = match &changed {
            None => (client.directory.has_joined(), client.directory.founders()),
            Some(voters) => {
                let own = broker_id(client.id).and_then(|id| voters.get(&id));
                let has_vote = own.is_some_and(|it| it.directory == client.directory.id());
                (has_vote, ids(voters))
            }
        };
        others.remove(&client.id);
        Membership {
            changed,
            has_vote,
            others,
        }
    }

    /// Whether this node is the only voter. Then it leads without an election.
    pub fn is_alone(&self) -> bool {
        self.has_vote && self.others.is_empty()
    }

    /// Whether exactly one voter is added or removed. Then any majority of the old voters and any of the new ones have a
    /// voter in common.
    pub fn is_one_step_from(&self, node: NodeId, next: &Voters) -> bool {
        let now = HashSet::from_iter(self.others.iter().copied().chain([node]));
        let mut before = self.changed.iter().flat_map(|voters| voters.iter());
        let keeps_copies = before
            .all(|(id, voter)| (next.get(id)).is_none_or(|it| it.directory == voter.directory));
        keeps_copies && now.symmetric_difference(&ids(next)).count() == 1
    }
}

fn ids(voters: &Voters) -> HashSet<NodeId> {
    voters.keys().filter_map(|id| node_id(*id).ok()).collect()
}
