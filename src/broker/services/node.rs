//! [`NodeHandle`]: how services reach their broker, which starts after they are installed.

use std::sync::Arc;

use axum::body::Bytes;
use axum::http::{Request, Response};
use tokio::runtime::Handle;
use tokio::sync::SetOnce;

use crate::{SchemaRegistry, registry};
use klamm_api::ApiContext;
use klamm_client::node::NodeDialer;
use klamm_client::{Client, ClientConfig};
use klamm_model::{Caller, Operation, Resource};
use klamm_web::HttpError;

/// A broker that has joined its cluster.
#[derive(Clone)]
pub struct Broker {
    /// Its metadata, replicas, coordinators and security.
    pub context: Arc<ApiContext>,
    /// The node's client of its own cluster. It has all rights, so a route has to check those of its caller.
    pub client: Client,
    dialer: Arc<dyn NodeDialer>,
    registry: Arc<SchemaRegistry>,
    /// The runtime of the services, which lives as long as the node.
    runtime: Handle,
}

impl Broker {
    /// To be called on the thread of the services. `dialer` opens the connections of its client.
    pub fn new(
        context: Arc<ApiContext>,
        dialer: Arc<dyn NodeDialer>,
        registry: Arc<SchemaRegistry>,
    ) -> Broker {
        Broker {
            client: Client::of_node(context.cluster.node, dialer.clone()),
            context,
            dialer,
            registry,
            runtime: Handle::current(),
        }
    }

    /// A client that has the caller's rights and quotas, and whose requests the audit records under the caller's name.
    pub fn client_for(&self, caller: Caller, config: ClientConfig) -> Client {
        Client::of_node_for(
            caller,
            self.context.cluster.node,
            self.dialer.clone(),
            config,
        )
    }

    /// Sends a connector's request to this node's schema registry, with the rights of `caller`. The roles of its token can
    /// only deny it something. It works on any runtime.
    pub async fn call_registry(&self, caller: Caller, request: Request<Bytes>) -> Response<Bytes> {
        let (registry, security) = (self.registry.clone(), self.context.security.clone());
        let call = async move { registry.call(caller, security, &request).await };
        let answered = self.runtime.spawn(call).await;
        registry::plain_response(answered)
    }

    /// For routes. Fails with 403 if the ACLs deny this to the caller. `action` names the route in the log and the audit.
    pub fn require(
        &self,
        caller: &Caller,
        action: &str,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), HttpError> {
        let (authorizer, access) = (
            &self.context.security.authorizer,
            self.context.security.access(),
        );
        let allowed = authorizer.require(&access, caller, action, operation, resource);
        allowed.map_err(|_| HttpError::denied(operation, resource))
    }
}

/// Clones refer to the same node.
#[derive(Clone, Default)]
pub struct NodeHandle {
    broker: Arc<SetOnce<Broker>>,
    is_serving: Arc<SetOnce<()>>,
}

impl NodeHandle {
    /// Called by the node when it has joined its cluster.
    pub fn set_joined(&self, broker: Broker) {
        let _ = self.broker.set(broker);
    }

    /// Called by the node when its logs are open.
    pub fn set_serving(&self) {
        let _ = self.is_serving.set(());
    }

    /// For routes. Fails with 503 until the broker has joined its cluster.
    pub fn broker(&self) -> Result<&Broker, HttpError> {
        self.broker.get().ok_or_else(HttpError::starting)
    }

    /// Waits until the broker has joined its cluster. It may still be recovering its logs.
    pub async fn joined(&self) -> &Broker {
        self.broker.wait().await
    }

    /// Waits until the broker's logs are open and it accepts clients.
    pub async fn serving(&self) -> &Broker {
        self.is_serving.wait().await;
        self.joined().await
    }
}
