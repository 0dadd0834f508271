//! The network between the nodes: a proxy for each node that connects to another.

use std::collections::HashMap;

use klamm_model::BrokerId;

use crate::proxy::{Direction, Proxy};
use crate::NODES;

/// By the node that connects, and the one that it connects to.
#[derive(Default)]
pub struct Network(HashMap<(BrokerId, BrokerId), Proxy>);

/// The directions that are cut, as one of two nodes sees them.
#[derive(Clone, Copy, Debug)]
pub enum Cut {
    Outgoing,
    Incoming,
    Both,
}

impl Network {
    /// Adds a proxy from one node to another, which listens at this address. Returns the proxy's address.
    pub fn add_link(&mut self, from: BrokerId, to: BrokerId, address: &str) -> String {
        let proxy = Proxy::start(address.parse().expect("it is an address"));
        let proxy_address = proxy.address().to_string();
        self.0.insert((from, to), proxy);
        proxy_address
    }

    /// Cuts the connections between two nodes, whichever has opened them.
    pub fn cut(&self, of: BrokerId, to: BrokerId, cut: Cut) {
        let (ours, theirs) = (&self.0[&(of, to)], &self.0[&(to, of)]);
        if matches!(cut, Cut::Outgoing | Cut::Both) {
            ours.cut(Direction::ToTarget);
            theirs.cut(Direction::FromTarget);
        }
        if matches!(cut, Cut::Incoming | Cut::Both) {
            ours.cut(Direction::FromTarget);
            theirs.cut(Direction::ToTarget);
        }
    }

    pub fn heal(&self) {
        self.0.values().for_each(Proxy::heal);
    }

    pub fn on_each_link(&self, node: BrokerId, apply: impl Fn(&Proxy)) {
        for other in others(node) {
            apply(&self.0[&(node, other)]);
            apply(&self.0[&(other, node)]);
        }
    }
}

pub fn others(node: BrokerId) -> Vec<BrokerId> {
    NODES.into_iter().filter(|other| *other != node).collect()
}
