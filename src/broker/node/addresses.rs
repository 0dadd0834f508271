//! Where the other nodes are, according to the config, the metadata and the data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde::{Deserialize, Serialize};

use super::NodeError;
use klamm_actors::peer::{LinkState, PeerHandle, Peers};
use klamm_config::Config;
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::voters::Voters;
use klamm_model::{BrokerId, Collect};
use klamm_storage::data_dir::CheckedFile;

/// The nodes' peer listeners, as `host:port`.
pub type Addresses = BTreeMap<BrokerId, String>;

/// The addresses in the data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// All nodes, for a start without the metadata. Empty if this is the only one.
    pub nodes: Addresses,
    /// Addresses that an operator has set, and that the nodes haven't registered yet.
    pub relocated: Addresses,
}

impl Saved {
    pub fn read(file: &CheckedFile) -> Result<Saved, NodeError> {
        let saved = file
            .read()?
            .and_then(|text| serde_json::from_str(&text).ok());
        Ok(saved.unwrap_or_default())
    }

    /// Forgets what the metadata, which must be up to date, knows better.
    pub fn defer_to(&mut self, stored: &Addresses) {
        self.nodes.clear();
        self.relocated
            .retain(|id, new| stored.get(id).is_some_and(|it| it != new));
    }

    /// Adds the nodes that are in the metadata or connected. Returns where to dial each node.
    pub fn update(&mut self, own: BrokerId, stored: Addresses, connected: Addresses) -> Addresses {
        self.nodes.extend(stored);
        for (id, address) in &connected {
            self.nodes.entry(*id).or_insert_with(|| address.clone());
            // It may have moved on.
            self.relocated
                .entry(*id)
                .and_modify(|it| it.clone_from(address));
        }
        if self.nodes.keys().all(|id| *id == own) {
            self.nodes.clear();
        }
        // Each overrides those before it. A node can't register a new address until it is reached there.
        let mut addresses = self.nodes.clone();
        addresses.extend(self.relocated.clone());
        addresses.extend(connected);
        addresses
    }

    pub fn write(&self, file: &CheckedFile) -> Result<(), NodeError> {
        Ok(file.write(&serde_json::to_string(self).map_err(io::Error::other)?)?)
    }
}

/// The registered addresses, and those of voters that aren't registered.
pub fn in_metadata(image: &MetadataImage, voters: Option<&Voters>) -> Addresses {
    let voters = voters.into_iter().flatten();
    let of_voters = voters.filter_map(|(id, voter)| Some((*id, voter.address.clone()?)));
    let registered = image
        .brokers()
        .filter_map(|it| Some((it.id, it.peer_address()?)));
    let mut addresses = Addresses::from_iter(of_voters);
    addresses.extend(registered);
    addresses
}

/// The addresses in `cluster.nodes`. They override those that the nodes advertise, which may not work from here.
pub struct Configured {
    addresses: Addresses,
    /// A list without this node only says where the others were when it joined.
    pub are_seeds: bool,
    /// The seeds that are dialled at the address that they advertise.
    bypassed: BTreeSet<BrokerId>,
}

impl Configured {
    pub fn of(config: &Config) -> Configured {
        let nodes = config.cluster.nodes.0.iter();
        let addresses = Addresses::from_iter(nodes.map(|node| (node.id, node.address())));
        Configured {
            are_seeds: !addresses.is_empty() && !addresses.contains_key(&config.node.id),
            addresses,
            bypassed: BTreeSet::new(),
        }
    }

    pub fn apply(&self, addresses: &mut Addresses) {
        for (node, address) in &self.addresses {
            if !self.bypassed.contains(node) || !addresses.contains_key(node) {
                addresses.insert(*node, address.clone());
            }
        }
    }

    /// A seed that is unreachable at one of its two addresses is tried at the other.
    pub fn switch_unreachable(&mut self, peers: &Peers) {
        let is_down = |peer: &PeerHandle| !matches!(*peer.control().borrow(), LinkState::Up { .. });
        let down = peers
            .all()
            .into_iter()
            .filter(is_down)
            .map(|it| it.node())
            .collect_set();
        self.bypassed = &self.bypassed ^ &down;
    }
}
