//! The links to the other nodes, which follow the config and the metadata.
//!
//! A node without `cluster.nodes` accepts links too, so that others can join it while it runs. It needs them only once
//! they have.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use actix::{Arbiter, ArbiterHandle};
use tokio::time::{sleep_until, Instant};

use super::versions::Versions;
use super::NodeError;
use klamm_actors::peer::{Handlers, LinkState, PeerHandle, PeerSettings, Peers};
use klamm_actors::service::{OnFailure, Services};
use klamm_config::{Config, Secret, GENERATED_SECRET_FILE};
use klamm_engine::metadata::voters::Voters;
use klamm_engine::metadata::{Endpoint, MetadataImage, NODE_LISTENER};
use klamm_model::{BrokerId, Incarnation};
use klamm_protocol::sasl::random_token;
use klamm_raft::Raft;
use klamm_storage::data_dir::DataDir;

/// How long a seed is dialled at one address.
const SEED_PATIENCE: Duration = Duration::from_secs(5);

/// The links to the other nodes.
pub struct Links {
    pub peers: Peers,
    pub handlers: Handlers,
    /// The thread of the control links and handshakes. It does nothing else, so that load doesn't delay heartbeats.
    pub control: Arbiter,
    /// Where the other nodes reach this one.
    pub endpoint: Endpoint,
    /// The listener's own address.
    pub bound: SocketAddr,
}

impl Links {
    /// Starts to accept and open connections.
    pub fn start(
        config: &Config,
        versions: &Versions,
        data_dir: &DataDir,
        incarnation: Incarnation,
        services: &Services,
        data: &[ArbiterHandle],
    ) -> Result<Links, NodeError> {
        config.check_peer_listener()?;
        let secret = match &config.cluster.secret {
            Some(secret) => secret.clone(),
            None => own_secret(data_dir.path())?,
        };
        let mut settings =
            PeerSettings::of(config, &secret, incarnation).map_err(io::Error::other)?;
        settings.versions = versions.links.clone();
        settings.cluster_id = data_dir.identity().map(|mine| mine.cluster_id.clone());
        let address = config.listeners.peer.bind.address;
        let socket = Peers::bind(address).map_err(|source| NodeError::Bind {
            listener: "peer",
            address,
            source,
        })?;
        let bound = socket.local_address()?;
        let (host, port) = config.peer_address(bound.port());
        let listener = NODE_LISTENER.to_owned();
        let endpoint = Endpoint {
            listener,
            host,
            port,
        };
        settings.address = Some(endpoint.address());
        let control = Arbiter::with_tokio_rt(super::process::runtime);
        let handlers = Handlers::default();
        let peers = Peers::start(
            settings,
            socket,
            handlers.clone(),
            services,
            control.handle(),
            data,
        );
        for (node, address) in Configured::of(config).addresses {
            peers.introduce(node, address);
        }
        Ok(Links {
            peers,
            handlers,
            control,
            endpoint,
            bound,
        })
    }

    /// Starts the service that opens links to nodes when they connect or register, and closes them when they are gone.
    pub fn follow(&self, config: &Config, raft: &Raft, services: &Services) {
        let (peers, mut configured) = (self.peers.clone(), Configured::of(config));
        let (mut images, mut voters, mut announced) =
            (raft.image(), raft.voters(), peers.announced());
        let mut next_check = Instant::now() + SEED_PATIENCE;
        services.start("link_addresses", OnFailure::Restart, async move || loop {
            // Each overrides those before it. A node can't register a new address until it is reached there.
            let mut addresses = of_voters(voters.borrow_and_update().as_deref());
            addresses.extend(registered(&images.borrow_and_update()));
            addresses.extend(announced.borrow_and_update().clone());
            configured.apply(&mut addresses);
            for peer in peers
                .all()
                .iter()
                .filter(|it| !addresses.contains_key(&it.node()))
            {
                peers.forget(peer.node()).await;
            }
            for (node, address) in addresses {
                peers.introduce(node, address);
            }
            tokio::select! {
                Ok(()) = images.changed() => {}
                Ok(()) = voters.changed() => {}
                Ok(()) = announced.changed() => {}
                () = sleep_until(next_check), if configured.are_seeds => {
                    next_check = Instant::now() + SEED_PATIENCE;
                    configured.switch_unreachable(&peers);
                }
                else => return,
            }
        });
    }
}

type Addresses = BTreeMap<BrokerId, String>;

/// The addresses in `cluster.nodes`. They override those that the nodes advertise, which may not work from here.
struct Configured {
    addresses: Addresses,
    /// A list without this node only says where the others were when it joined.
    are_seeds: bool,
    /// The seeds that are dialled at the address that they advertise.
    bypassed: BTreeSet<BrokerId>,
}

impl Configured {
    fn of(config: &Config) -> Configured {
        let nodes = config.cluster.nodes.0.iter();
        let addresses = Addresses::from_iter(nodes.map(|node| (node.id, node.address())));
        Configured {
            are_seeds: !addresses.is_empty() && !addresses.contains_key(&config.node.id),
            addresses,
            bypassed: BTreeSet::new(),
        }
    }

    fn apply(&self, addresses: &mut Addresses) {
        for (node, address) in &self.addresses {
            if !self.bypassed.contains(node) || !addresses.contains_key(node) {
                addresses.insert(*node, address.clone());
            }
        }
    }

    /// A seed that is unreachable at one of its two addresses is tried at the other.
    fn switch_unreachable(&mut self, peers: &Peers) {
        let is_down = |peer: &PeerHandle| !matches!(*peer.control().borrow(), LinkState::Up { .. });
        let down = BTreeSet::from_iter(peers.all().into_iter().filter(is_down).map(|it| it.node()));
        self.bypassed = &self.bypassed ^ &down;
    }
}

fn of_voters(voters: Option<&Voters>) -> Addresses {
    let voters = voters.into_iter().flatten();
    voters
        .filter_map(|(id, voter)| Some((*id, voter.address.clone()?)))
        .collect()
}

fn registered(image: &MetadataImage) -> Addresses {
    image
        .brokers()
        .filter_map(|it| Some((it.id, it.peer_address()?)))
        .collect()
}

/// The secret of a node whose config has none. It is generated at the first start.
fn own_secret(data_dir: &Path) -> Result<Secret, NodeError> {
    let path = data_dir.join(GENERATED_SECRET_FILE);
    if !path.exists() {
        let temporary = path.with_extension("new");
        let mut options = OpenOptions::new();
        let mut file = options
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&temporary)?;
        writeln!(file, "{}{}", random_token(), random_token())?;
        file.sync_all()?;
        fs::rename(temporary, &path)?;
        File::open(data_dir)?.sync_all()?;
    }
    Ok(Secret::read(&path)?)
}
