//! Changes the data directory of a stopped node: for new addresses, or to continue without a majority of the voters.
//!
//! Both put the node on a new branch of its cluster. Nodes of different branches refuse each other.

use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use uuid::Uuid;

use super::NodeError;
use super::accidents::AccidentGuard;
use super::addresses::{Addresses, Saved, in_metadata};
use super::broker_settings::broker_defaults;
use super::links::endpoint;
use super::settings::change_settings;
use klamm_config::{ClusterNodes, Config};
use klamm_engine::metadata::recover::recover;
use klamm_engine::metadata::voters::Voter;
use klamm_model::{BrokerId, Collect};
use klamm_raft::OfflineCopy;
use klamm_record::checksum::crc32c;
use klamm_storage::data_dir::DataDir;
use klamm_storage::fs::RealFs;

/// The branch of a recovered cluster. An operator types it, so it is a large multiple of a prime, which a typo isn't.
#[derive(Clone, Copy, Debug)]
pub struct Branch(u32);

impl Branch {
    const MIN: u32 = 1 << 30;
    const PRIME: u32 = 97;

    fn random() -> Branch {
        let number = Branch::MIN + Uuid::new_v4().as_fields().0 / 2;
        Branch(number.next_multiple_of(Branch::PRIME))
    }
}

impl FromStr for Branch {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Branch, Self::Err> {
        let is_valid =
            |number: &u32| *number >= Branch::MIN && number.is_multiple_of(Branch::PRIME);
        let branch = text.parse().ok().filter(is_valid).map(Branch);
        branch.ok_or("this isn't a branch: use the ten digits that the recovered node has printed")
    }
}

impl fmt::Display for Branch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A node that doesn't run. Its data directory is locked.
pub struct StoppedNode {
    config: Config,
    data_dir: DataDir,
}

impl StoppedNode {
    /// Fails if the node runs, or has never joined a cluster.
    pub fn open(config: Config) -> Result<StoppedNode, NodeError> {
        let path = &config.node.data_dir;
        DataDir::check_not_foreign(path)?;
        if !DataDir::is_claimed(&RealFs, path) {
            let reason = format!(
                "{} isn't the data directory of a node: name its config with --config",
                path.display()
            );
            return Err(NodeError::Refused(reason));
        }
        let data_dir = DataDir::open(Arc::new(RealFs), path)?;
        if let Some(incarnation) = data_dir.closed_by() {
            // No log is opened.
            data_dir.mark_clean(incarnation)?;
        }
        data_dir.check_node(config.node.id)?;
        Ok(StoppedNode { config, data_dir })
    }

    /// The node's id.
    pub fn id(&self) -> BrokerId {
        self.config.node.id
    }

    /// The data directory.
    pub fn directory(&self) -> &Path {
        self.data_dir.path()
    }

    /// The node's copy of the metadata.
    pub fn metadata(&self) -> Result<OfflineCopy, NodeError> {
        let copy = OfflineCopy::open(&self.data_dir.open_metadata()?)?;
        copy.ok_or_else(|| NodeError::Refused(format!("node {} has no metadata", self.id())))
    }

    /// Gives all nodes new addresses. Nodes that get the same list are on the same branch.
    pub fn relocate(mut self, nodes: &ClusterNodes) -> Result<(), NodeError> {
        let new = Addresses::from_iter(nodes.0.iter().map(|it| (it.id, it.address())));
        if new.values().collect_set().len() < nodes.0.len() {
            return Err(NodeError::Refused(
                "the list names a node or an address twice".into(),
            ));
        }
        let former = match self.metadata() {
            Ok(OfflineCopy { image, .. }) => in_metadata(&image, image.voters().map(|it| &**it)),
            Err(error) => {
                log::warn!("{error}");
                Saved::read(&self.data_dir.peers_file())?.nodes
            }
        };
        self.check_addresses(&former, &new)
            .map_err(NodeError::Refused)?;
        let list = String::from_iter(new.iter().map(|(id, address)| format!("{id}@{address},")));
        self.enter_branch(crc32c(list.as_bytes()))?;
        let saved = Saved {
            nodes: new.clone(),
            relocated: new,
        };
        saved.write(&self.data_dir.peers_file())
    }

    fn check_addresses(&self, former: &Addresses, new: &Addresses) -> Result<(), String> {
        if let Some(missing) = former.keys().find(|id| !new.contains_key(id)) {
            return Err(format!(
                "the list lacks node {missing}: it must name all nodes of the cluster"
            ));
        }
        let (id, own) = (self.id(), self.address());
        if new.get(&id) != Some(&own) {
            return Err(format!(
                "the list lacks {id}@{own}, which is this node according to its config"
            ));
        }
        for node in &self.config.cluster.nodes.0 {
            let address = node.address();
            if former.get(&node.id) == Some(&address) && new.get(&node.id) != Some(&address) {
                return Err(format!(
                    "cluster.nodes still has the former address {node}: change the config first"
                ));
            }
        }
        Ok(())
    }

    /// Makes this node the only voter, and unregisters the lost nodes. Returns the new branch.
    pub async fn recover(
        mut self,
        copy: OfflineCopy,
        lost: &[BrokerId],
    ) -> Result<Branch, NodeError> {
        let defaults = broker_defaults(&self.config).map_err(NodeError::Defaults)?;
        let settings = change_settings(&self.config, defaults);
        let voter = Voter {
            directory: copy.directory,
            address: Some(self.address()),
        };
        let image = recover(&copy.image, (self.id(), voter), lost, &settings)
            .map_err(|refusal| NodeError::Refused(refusal.to_string()))?;
        // First, so that the former voters never see the new metadata.
        let branch = Branch::random();
        self.enter_branch(branch.0)?;
        let file = self.data_dir.peers_file();
        let mut saved = Saved::read(&file)?;
        saved.relocated.insert(self.id(), self.address());
        for addresses in [&mut saved.nodes, &mut saved.relocated] {
            addresses.retain(|id, _| !lost.contains(id));
        }
        saved.write(&file)?;
        copy.overwrite(image).await?;
        Ok(branch)
    }

    /// Gives up this node's metadata for that of a node that was recovered. The logs stay.
    pub fn follow(mut self, Branch(branch): Branch) -> Result<(), NodeError> {
        if self.data_dir.branch() == Some(&branch.to_string()) {
            return Ok(());
        }
        if let Ok(OfflineCopy { image, .. }) = self.metadata() {
            let file = self.data_dir.peers_file();
            let nodes = in_metadata(&image, None);
            Saved {
                nodes,
                ..Saved::read(&file)?
            }
            .write(&file)?;
        }
        self.data_dir.quarantine_metadata()?;
        self.enter_branch(branch)
    }

    fn enter_branch(&mut self, branch: u32) -> Result<(), NodeError> {
        self.data_dir.set_branch(&branch.to_string())?;
        Ok(AccidentGuard::new(&self.config).forget_earlier_runs()?)
    }

    fn address(&self) -> String {
        endpoint(&self.config, self.config.listeners.peer.bind.address.port()).address()
    }
}
