//! [`Call`]: what the handler of one request works with.

use std::future::Future;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::Serialize;

use crate::error::{ApiError, Result};
use crate::rest::LocalRest;
use crate::server::Console;
use klamm_client::{Admin, Client};
use klamm_engine::metadata::{BrokerDefaults, MetadataImage, Topic};
use klamm_model::{BrokerId, Operation, Resource};
use klamm_security::Guard;
use klamm_serdes::RegistryClient;
use klamm_services::Broker;
use klamm_web::Visitor;

pub struct Call {
    pub console: Arc<Console>,
    pub visitor: Visitor,
    pub node: BrokerId,
    /// Brokers check its requests against the caller's rights.
    pub client: Client,
    pub admin: Admin,
    /// This node's metadata. What a handler shows of them, it has to check with [`Call::may`].
    pub image: Arc<MetadataImage>,
    pub controller: BrokerId,
    pub is_dry_run: bool,
    /// This node's broker configs.
    pub defaults: BrokerDefaults,
    guard: Guard,
}

/// The answer to a change.
#[derive(Serialize, JsonSchema)]
pub struct Changed {
    /// The command that does the same.
    pub command: String,
    /// What has happened, or in a dry run what would.
    pub notes: Vec<String>,
}

impl Call {
    pub fn new(console: Arc<Console>, broker: Broker, visitor: Visitor, is_dry_run: bool) -> Call {
        let (cluster, security) = (&broker.context.cluster, broker.context.security.clone());
        let guard = Guard::new(
            security,
            visitor.identity.clone(),
            visitor.address,
            "console",
        );
        let client = console.client_for(&broker, guard.caller());
        Call {
            console,
            visitor,
            node: cluster.node,
            admin: client.admin(),
            client,
            image: cluster.image(),
            controller: cluster.controller.active_broker(),
            is_dry_run,
            defaults: broker.context.replicas.defaults(),
            guard,
        }
    }

    /// Asking isn't counted as a denial.
    pub fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.guard.allows(operation, resource)
    }

    pub fn has_acls(&self) -> bool {
        self.guard.checks_acls()
    }

    /// The names of the operations that the caller may apply to the resource.
    pub fn rights(&self, resource: Resource<'_>) -> Vec<&'static str> {
        let allowed = Operation::ALL
            .iter()
            .filter(|it| **it != Operation::All && self.may(**it, resource));
        allowed.map(|operation| operation.name()).collect()
    }

    /// Fails at once where each broker would refuse the request.
    pub fn require(&self, operation: Operation, resource: Resource<'_>) -> Result<()> {
        Ok(self.guard.require(operation, resource)?)
    }

    pub fn require_cluster(&self) -> Result<()> {
        self.require(Operation::Describe, Resource::CLUSTER)
    }

    /// The topics that the caller may describe, by name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        let is_visible =
            |it: &&Arc<Topic>| self.may(Operation::Describe, Resource::topic(it.name.as_str()));
        self.image.topics().filter(is_visible)
    }

    /// A caller who may not describe it doesn't learn whether it exists.
    pub fn topic(&self, name: &str) -> Result<&Topic> {
        self.require(Operation::Describe, Resource::topic(name))?;
        let topic = self.image.topic_by_name(name).map(Arc::as_ref);
        topic.ok_or_else(|| ApiError::not_found(format!("There is no topic {name}")))
    }

    /// The nodes that aren't fenced.
    pub fn active_nodes(&self) -> Vec<BrokerId> {
        let active = self.image.brokers().filter(|it| !it.is_fenced());
        active.map(|it| it.id).collect()
    }

    pub fn registry(&self) -> RegistryClient {
        RegistryClient::over(Arc::new(self.registry_api()))
    }

    pub fn registry_api(&self) -> LocalRest {
        let (routes, caller) = (self.console.registry.clone(), self.guard.caller().clone());
        LocalRest { routes, caller }
    }

    pub fn connect_api(&self) -> LocalRest {
        let (routes, caller) = (self.console.connect.clone(), self.guard.caller().clone());
        LocalRest { routes, caller }
    }

    /// Makes a change, unless this is a dry run. It returns notes for the user.
    pub async fn change(
        &self,
        command: impl ToString,
        change: impl Future<Output = Result<Vec<String>>>,
    ) -> Result<Changed> {
        Ok(Changed {
            command: command.to_string(),
            notes: if self.is_dry_run {
                Vec::new()
            } else {
                change.await?
            },
        })
    }
}
