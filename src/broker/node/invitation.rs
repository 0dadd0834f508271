//! How a new node learns what its config needs: it asks any node of the cluster, which reserves an id for it.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::links::Links;
use klamm_actors::controller::ControllerHandle;
use klamm_actors::peer::{PeerIdentity, PeerService, visit};
use klamm_config::{Config, Secret, Settings, without_defaults};
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::{MetadataCommand, VERSION_OF_VOTER_CHANGES};
use klamm_model::{BrokerId, ClusterId, ErrorCode, Refusal};
use klamm_protocol::Segments;
use klamm_protocol::peer::{CallError, CallErrorCode, Kind, PeerSecret};

/// A node's answer to a new one. It is sent as JSON, like the settings in it.
#[derive(Debug, Serialize, Deserialize)]
pub struct Invitation {
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The id that is reserved for the new node.
    pub node_id: BrokerId,
    /// The node that answers.
    pub host: BrokerId,
    /// The addresses of the voters and of that node, as `host:port`.
    pub seeds: BTreeMap<BrokerId, String>,
    /// That node's settings, without its secrets.
    pub settings: Settings,
    /// Whether new topics get one replica by default.
    #[serde(default)]
    pub creates_unreplicated_topics: bool,
    /// How many of the users' topics have a partition with one replica.
    #[serde(default)]
    pub unreplicated_topics: usize,
}

/// Asks the node at this address. Also returns the local and the remote address of the connection.
pub async fn request_invitation(
    address: &str,
    secret: &Secret,
) -> Result<(Invitation, [SocketAddr; 2]), String> {
    let answer = visit(address, PeerSecret::new(secret.as_bytes()), Kind::JOIN).await?;
    let invitation = serde_json::from_slice(&answer.body).map_err(|error| error.to_string())?;
    Ok((invitation, [answer.local, answer.remote]))
}

/// Answers new nodes.
pub struct InvitationService {
    config: Config,
    cluster_id: ClusterId,
    controller: ControllerHandle,
    address: String,
}

impl InvitationService {
    pub fn new(
        config: &Config,
        cluster_id: ClusterId,
        controller: ControllerHandle,
        links: &Links,
    ) -> InvitationService {
        let mut config = config.clone();
        // The default depends on cluster.nodes, which the new node doesn't share.
        config.cluster.voter_count = config.cluster.wanted_voters();
        config.listeners.peer.bind.address = links.bound;
        InvitationService {
            config,
            cluster_id,
            controller,
            address: links.endpoint.address(),
        }
    }

    async fn invite(&self) -> Result<Invitation, Refusal> {
        let host = self.config.node.id;
        self.controller
            .latest_image()
            .check_brokers_support(VERSION_OF_VOTER_CHANGES)?;
        let above = self
            .config
            .cluster
            .nodes
            .0
            .iter()
            .map(|it| it.id)
            .fold(host, BrokerId::max);
        let commands = self
            .controller
            .change_one(Change::ReserveNodeId { above })
            .await?;
        let Some(MetadataCommand::ReserveNodeId { id }) = commands.last() else {
            return Err(ErrorCode::UnknownServerError.into());
        };
        // During an election, this node alone will do.
        let quorum = self.controller.quorum().await;
        let voters = quorum.iter().flat_map(|it| &it.voters);
        let image = self.controller.latest_image();
        let voters = voters.filter_map(|it| Some((it.id, image.broker(it.id)?.peer_address()?)));
        let configured = self.config.topics.default_replication_factor;
        let unreplicated = image.topics().filter(|topic| {
            let mut partitions = topic.partitions.numbered();
            image.internal_topic(topic.name.as_str()).is_none()
                && partitions.any(|(_, it)| it.replicas.len() == 1)
        });
        Ok(Invitation {
            cluster_id: self.cluster_id.clone(),
            node_id: *id,
            host,
            seeds: voters.chain([(host, self.address.clone())]).collect(),
            settings: self.settings()?,
            creates_unreplicated_topics: image.default_replication_factor().unwrap_or(configured)
                == 1,
            unreplicated_topics: unreplicated.count(),
        })
    }

    /// The listeners' addresses, and what isn't a default. A node of an earlier release would refuse keys that are new.
    fn settings(&self) -> Result<Settings, Refusal> {
        let all = (self.config.settings())
            .map_err(|error| Refusal::new(ErrorCode::InvalidConfig, error.to_string()))?;
        let mut settings = without_defaults(all.clone());
        settings.extend(all.into_iter().filter(|(key, _)| key.ends_with(".bind")));
        Ok(settings)
    }
}

#[async_trait]
impl PeerService for InvitationService {
    async fn call(&self, _: PeerIdentity, _: Bytes) -> Result<Segments, CallError> {
        let failed = |reason: String| CallError::new(CallErrorCode::Failed, reason);
        let invitation = self
            .invite()
            .await
            .map_err(|refusal| failed(refusal.to_string()))?;
        let encoded = serde_json::to_vec(&invitation).map_err(|error| failed(error.to_string()))?;
        Ok(Bytes::from(encoded).into())
    }
}
