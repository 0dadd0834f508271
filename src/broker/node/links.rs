//! The links to the other nodes, which follow the config and the metadata.
//!
//! A node without `cluster.nodes` accepts links too, so that others can join it while it runs. It needs them only once
//! they have.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use actix::{Arbiter, ArbiterHandle};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until};

use super::NodeError;
use super::addresses::{Configured, Saved, in_metadata};
use super::versions::Versions;
use klamm_actors::peer::{Handlers, PeerSettings, Peers};
use klamm_actors::service::{OnFailure, Services};
use klamm_config::{Config, GENERATED_SECRET_FILE, Secret};
use klamm_engine::metadata::{Endpoint, NODE_LISTENER};
use klamm_model::{ClusterId, Incarnation};
use klamm_protocol::sasl::random_token;
use klamm_raft::{Leadership, Raft};
use klamm_storage::data_dir::{CheckedFile, DataDir};

/// How long a seed is dialled at one address.
const SEED_PATIENCE: Duration = Duration::from_secs(5);

const BRANCH_SEPARATOR: &str = " branch ";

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
    /// The addresses that the data directory had at the start.
    pub saved: Saved,
    peers_file: CheckedFile,
    incarnation: Incarnation,
}

impl Links {
    /// Starts to accept connections.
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
        settings.cluster_id = cluster_with_branch(data_dir);
        let address = config.listeners.peer.bind.address;
        let socket = Peers::bind(address).map_err(|source| NodeError::Bind {
            listener: "peer",
            address,
            source,
        })?;
        let bound = socket.local_address()?;
        let endpoint = endpoint(config, bound.port());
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
        let peers_file = data_dir.peers_file();
        Ok(Links {
            peers,
            handlers,
            control,
            endpoint,
            bound,
            saved: Saved::read(&peers_file)?,
            peers_file,
            incarnation,
        })
    }

    /// The branch of the nodes that a new one has connected to.
    pub fn branch_of_peers(&self) -> Option<String> {
        let cluster = self.peers.conflicts().cluster_of_peers()?;
        Some(cluster.0.split_once(BRANCH_SEPARATOR)?.1.to_owned())
    }

    /// Refuses peers of other clusters and branches than those of the data directory from now on.
    pub fn join(&self, data_dir: &DataDir) {
        if let Some(cluster) = cluster_with_branch(data_dir) {
            self.peers.join(cluster);
        }
    }

    /// Starts the service that keeps the data directory's addresses equal to those in the returned channel.
    fn start_saving(&self, services: &Services) -> watch::Sender<Saved> {
        let ((sender, mut latest), file) =
            (watch::channel(self.saved.clone()), self.peers_file.clone());
        services.start("peers_file", OnFailure::Restart, async move || {
            while latest.changed().await.is_ok() {
                let (saved, file) = (latest.borrow_and_update().clone(), file.clone());
                if let Ok(Err(error)) = spawn_blocking(move || saved.write(&file)).await {
                    log::warn!("{error}; the next start tries again");
                }
            }
        });
        sender
    }

    /// Starts the service that opens links to nodes when they connect or register, and closes them when they are gone.
    pub fn follow(&self, config: &Config, raft: &Raft, services: &Services) {
        let (peers, mut configured) = (self.peers.clone(), Configured::of(config));
        let (mut images, mut voters, mut announced) =
            (raft.image(), raft.voters(), peers.announced());
        let (node, incarnation) = (config.node.id, self.incarnation);
        let (saved, mut leadership) = (self.start_saving(services), raft.leadership());
        let mut next_check = Instant::now() + SEED_PATIENCE;
        services.start("link_addresses", OnFailure::Restart, async move || {
            loop {
                let image = images.borrow_and_update().clone();
                // Without a leader the registrations may be out of date.
                let is_led =
                    *leadership.borrow_and_update() != Leadership::Follower { leader: None };
                let registered = image
                    .brokers()
                    .filter(|_| is_led)
                    .map(|it| (it.id, it.incarnation));
                peers.conflicts().set_registered(registered.collect());
                let stored = in_metadata(&image, voters.borrow_and_update().as_deref());
                let connected = announced.borrow_and_update().clone();
                let mut next = saved.borrow().clone();
                if image.has_registered(node, incarnation) {
                    next.defer_to(&stored);
                }
                let mut addresses = next.update(node, stored, connected);
                saved.send_if_modified(|now| std::mem::replace(now, next) != *now);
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
                    Ok(()) = leadership.changed() => {}
                    Ok(()) = announced.changed() => {}
                    () = sleep_until(next_check), if configured.are_seeds => {
                        next_check = Instant::now() + SEED_PATIENCE;
                        configured.switch_unreachable(&peers);
                    }
                    else => return,
                }
            }
        });
    }
}

/// Where the other nodes reach a peer listener that is bound to this port.
pub fn endpoint(config: &Config, port: u16) -> Endpoint {
    let (host, port) = config.peer_address(port);
    let listener = NODE_LISTENER.to_owned();
    Endpoint {
        listener,
        host,
        port,
    }
}

/// The cluster's id in handshakes, so that all builds take another branch for another cluster.
fn cluster_with_branch(data_dir: &DataDir) -> Option<ClusterId> {
    let cluster = &data_dir.identity()?.cluster_id;
    Some(match data_dir.branch() {
        Some(branch) => ClusterId(format!("{cluster}{BRANCH_SEPARATOR}{branch}")),
        None => cluster.clone(),
    })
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
