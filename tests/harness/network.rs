//! The network between the nodes: a proxy for each node that connects to another.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use klamm_model::BrokerId;

use crate::NODES;
use crate::proxy::{DIRECTIONS, Direction, Proxy};

/// By the node that connects, and the one that it connects to.
#[derive(Default)]
pub struct Network(HashMap<(BrokerId, BrokerId), Arc<Proxy>>);

/// The directions that are cut, as one of two nodes sees them.
#[derive(Clone, Copy, Debug)]
pub enum Cut {
    Outgoing,
    Incoming,
    Both,
}

impl Cut {
    pub const ALL: [Cut; 3] = [Cut::Outgoing, Cut::Incoming, Cut::Both];
}

impl Network {
    /// Adds a proxy from one node to another, which listens at this address. Returns the proxy's address.
    pub fn add_link(&mut self, from: BrokerId, to: BrokerId, address: &str) -> String {
        self.add_shared_link(&[from], to, address)
    }

    /// The same for several nodes, which learn one address from a node that joins. A fault of one of their links hits all.
    pub fn add_shared_link(&mut self, from: &[BrokerId], to: BrokerId, address: &str) -> String {
        let proxy = Arc::new(Proxy::start(address.parse().expect("it is an address")));
        let links = from.iter().map(|from| ((*from, to), proxy.clone()));
        self.0.extend(links);
        proxy.address().to_string()
    }

    /// Removes the links of a node that has left.
    pub fn remove(&mut self, node: BrokerId) {
        self.0.retain(|(from, to), _| ![*from, *to].contains(&node));
    }

    /// Cuts the connections between a node and all others.
    pub fn isolate(&self, node: BrokerId, cut: Cut) {
        for (_, other) in self.0.keys().filter(|(from, _)| *from == node) {
            self.cut(node, *other, cut);
        }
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

    /// Delays everything that a node sends to the others or receives from them.
    pub fn delay(&self, node: BrokerId, delay: Duration) {
        self.on_each_link(node, |proxy| {
            for direction in DIRECTIONS {
                proxy.delay(direction, delay);
            }
        });
    }

    pub fn heal(&self) {
        self.0.values().for_each(|proxy| proxy.heal());
    }

    pub fn on_each_link(&self, node: BrokerId, apply: impl Fn(&Proxy)) {
        let links = self.0.iter();
        let of_node = links.filter(|((from, to), _)| [*from, *to].contains(&node));
        of_node.for_each(|(_, proxy)| apply(proxy));
    }
}

pub fn others(node: BrokerId) -> Vec<BrokerId> {
    NODES.into_iter().filter(|other| *other != node).collect()
}
