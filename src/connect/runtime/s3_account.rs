//! Lends the credentials of `[remote]` to S3 sinks, for the buckets in `connect.s3_buckets`.

use std::fmt;
use std::sync::Arc;

use klamm_bucket::{AwsCredentialProvider, cause, s3_credentials};
use klamm_config::{Config, ConfigError};
use klamm_connect::{Error, Result, S3Account, async_trait};

struct NodeAccount {
    buckets: Vec<String>,
    endpoint: Option<String>,
    credentials: AwsCredentialProvider,
}

pub fn from_config(config: &Config) -> Result<Option<Arc<dyn S3Account>>, ConfigError> {
    let buckets = config.connect.s3_buckets.0.clone();
    if buckets.is_empty() {
        return Ok(None);
    }
    let credentials = s3_credentials(&config.remote).map_err(|reason| {
        ConfigError::value("connect.s3_buckets", format!("can't be used: {reason}"))
    })?;
    Ok(Some(Arc::new(NodeAccount {
        buckets,
        endpoint: config.remote.endpoint.clone(),
        credentials,
    })))
}

#[async_trait]
impl S3Account for NodeAccount {
    fn allows(&self, bucket: &str) -> bool {
        self.buckets.iter().any(|it| it == bucket)
    }

    fn endpoint(&self) -> Option<&str> {
        self.endpoint.as_deref()
    }

    async fn keys(&self) -> Result<(String, String, Option<String>)> {
        let keys = self.credentials.get_credential().await;
        let keys = keys.map_err(|error| {
            Error::retriable(format!(
                "the node can't get its credentials: {}",
                cause(&error)
            ))
        })?;
        Ok((
            keys.key_id.clone(),
            keys.secret_key.clone(),
            keys.token.clone(),
        ))
    }
}

impl fmt::Debug for NodeAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.buckets.fmt(f)
    }
}
