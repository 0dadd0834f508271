//! [`Environment`]: how a converter reaches a schema registry.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Request, Response};

use klamm_connect::{Result, Sandbox};

/// What the runtime offers a converter.
#[derive(Clone)]
pub struct Environment {
    /// For a registry that the config names by its URL.
    pub sandbox: Sandbox,
    /// For a config without a URL. `None` if the node has no registry.
    pub registry: Option<Arc<dyn LocalRegistry>>,
}

/// The node's own schema registry, with the rights of the connector's user.
#[async_trait]
pub trait LocalRegistry: Send + Sync {
    /// Answers a request of the REST API, whose URI is a path with a query. An error status is a response, not an error.
    async fn call(&self, request: Request<Bytes>) -> Result<Response<Bytes>>;
}
