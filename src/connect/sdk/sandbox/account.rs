//! [`S3Account`]: the node's own credentials, which it may lend to connectors for some buckets.

use std::fmt::Debug;

use crate::{Result, async_trait};

/// Requests with its keys must go only to its endpoint, or a connector's user could read the token.
#[async_trait]
pub trait S3Account: Debug + Send + Sync {
    /// Whether connectors may use this bucket.
    fn allows(&self, bucket: &str) -> bool;

    /// The store's URL; `None` for Amazon's.
    fn endpoint(&self) -> Option<&str>;

    /// The current access key, its secret, and its session token if it has one.
    async fn keys(&self) -> Result<(String, String, Option<String>)>;
}
