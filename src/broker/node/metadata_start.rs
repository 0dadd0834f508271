//! The part of a start that ends when the node has the metadata of its cluster.

use std::time::Duration;

use tokio::time::timeout;

use super::accidents::AccidentGuard;
use super::addresses::Saved;
use super::links::Links;
use super::membership::{
    await_leader, has_other_nodes, join_cluster, serve_raft, start_raft, unless_faulty,
    write_directory_id,
};
use super::security::protect_metadata;
use super::settings::founders;
use super::{NodeError, Versions};
use klamm_actors::service::Services;
use klamm_config::Config;
use klamm_model::{BrokerId, ClusterId, Incarnation};
use klamm_raft::Raft;
use klamm_storage::data_dir::DataDir;

/// How long a node with damaged metadata waits for peers that it doesn't know of.
const CALLERS_TIMEOUT: Duration = Duration::from_secs(2);

pub struct MetadataStart<'a> {
    pub config: &'a Config,
    pub versions: &'a Versions,
    pub services: &'a Services,
    pub guard: &'a AccidentGuard,
    pub incarnation: Incarnation,
}

impl MetadataStart<'_> {
    /// A node whose links have failed to start continues only if it is alone: their port may belong to another single
    /// broker.
    pub async fn run(
        self,
        data_dir: &mut DataDir,
        links: Result<Links, NodeError>,
    ) -> Result<(Raft, Option<Links>, ClusterId), NodeError> {
        let MetadataStart {
            config,
            versions,
            services,
            guard,
            incarnation,
        } = self;
        let node = config.node.id;
        let mut known = Vec::from_iter(Saved::read(&data_dir.peers_file())?.nodes.into_keys());
        known.retain(|id| *id != node && data_dir.identity().is_some());
        let links = match config.cluster.is_configured() || !known.is_empty() {
            true => Ok(links?),
            false => links,
        };
        let may_found = data_dir.identity().is_none() && founders(config) == [node];
        if let Some(links) = links.as_ref().ok().filter(|_| may_found) {
            known = guard.find_former_peers(config, &links.peers).await?;
        }
        let founds = may_found && known.is_empty();
        let start = |known| start_raft(config, versions, data_dir, links.as_ref().ok(), known);
        let raft = match (start(known), &links) {
            // The data directory may be older than the node's peers.
            (Err(NodeError::Raft(error)), Ok(links)) if error.is_damage() => {
                start(await_callers(links).await.ok_or(error)?)?
            }
            (started, _) => started?,
        };
        protect_metadata(&data_dir.metadata_dir());
        let links = match links {
            Ok(links) => {
                guard.watch_node_id(&links.peers, &raft, incarnation, services);
                links.follow(config, &raft, services);
                guard.check_move(config, &links, &raft).await?;
                serve_raft(&raft, &links);
                Some(links)
            }
            Err(error) if has_other_nodes(&raft, node) => return Err(error),
            Err(error) => {
                log::info!("no other nodes can join this one: {error}");
                None
            }
        };
        await_leader(&raft).await?;
        let joined = join_cluster(&raft, versions, data_dir, node, links.as_ref());
        let cluster_id = unless_faulty(&raft, joined).await?;
        write_directory_id(&raft, data_dir);
        if let Some(links) = links.as_ref().filter(|_| founds) {
            guard.watch_new_cluster(&links.peers, &raft, services);
        }
        Ok((raft, links, cluster_id))
    }
}

/// The nodes that have connected to this one, if any do so soon.
async fn await_callers(links: &Links) -> Option<Vec<BrokerId>> {
    let mut announced = links.peers.announced();
    let callers = timeout(CALLERS_TIMEOUT, announced.wait_for(|it| !it.is_empty()));
    let callers = callers.await.ok()?.ok()?;
    Some(callers.keys().copied().collect())
}
