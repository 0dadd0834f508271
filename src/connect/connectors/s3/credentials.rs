//! The sink's credentials: its own keys, or those that its node lends it.

use std::sync::Arc;

use klamm_connect::{ConfigError, S3Account, Sandbox, Settings, async_trait};
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use object_store::{CredentialProvider, StaticCredentialProvider};

use super::store::header_text;

/// The credentials, and the URL of the store that they are for. That is `None` for Amazon's.
pub fn credentials(
    settings: &Settings,
    sandbox: &Sandbox,
) -> Result<(AwsCredentialProvider, Option<String>), ConfigError> {
    if settings.text("klamm.credentials") != "node" {
        return Ok((
            Arc::new(StaticCredentialProvider::new(own_keys(settings)?)),
            settings.get("store.url").map(String::from),
        ));
    }
    let account = sandbox
        .s3_account(settings.text("s3.bucket.name"))
        .map_err(|error| ConfigError::new("klamm.credentials", error))?;
    // Each of these could send the node's token to another server.
    if let Some(key) = ["store.url", "s3.proxy.url"]
        .into_iter()
        .find(|it| settings.get(it).is_some())
    {
        return Err(ConfigError::new(
            key,
            "can't be set with the node's credentials, which are for its remote.endpoint",
        ));
    }
    if settings.text("s3.region").contains('.') {
        return Err(ConfigError::new("s3.region", "must not have a dot"));
    }
    let url = account.endpoint().map(String::from);
    // A store that ignores the host would take the first folder for the bucket.
    if url.is_some() && !settings.boolean("s3.path.style.access.enabled") {
        return Err(ConfigError::new(
            "s3.path.style.access.enabled",
            "must be true with the node's remote.endpoint",
        ));
    }
    Ok((Arc::new(Borrowed(account)), url))
}

#[derive(Debug)]
struct Borrowed(Arc<dyn S3Account>);

#[async_trait]
impl CredentialProvider for Borrowed {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let keys = self
            .0
            .keys()
            .await
            .map_err(|error| object_store::Error::Generic {
                store: "S3",
                source: error.into(),
            });
        keys.map(|(key_id, secret_key, token)| {
            Arc::new(AwsCredential {
                key_id,
                secret_key,
                token,
            })
        })
    }
}

fn own_keys(settings: &Settings) -> Result<AwsCredential, ConfigError> {
    // As in Java, the access key takes precedence over these.
    let is_of_sdk = |class: &str| {
        ["com.amazonaws.auth.", "software.amazon.awssdk.auth."]
            .iter()
            .any(|it| class.starts_with(it))
    };
    if !settings
        .get("s3.credentials.provider.class")
        .is_none_or(is_of_sdk)
    {
        return Err(ConfigError::new(
            "s3.credentials.provider.class",
            "providers aren't supported; set klamm.credentials=node, or aws.access.key.id and aws.secret.access.key, \
             which can refer to ${file:…} or ${env:…}",
        ));
    }
    for key in ["aws.access.key.id", "aws.secret.access.key"] {
        if settings.get(key).is_none() {
            return Err(ConfigError::new(
                key,
                "is required, unless klamm.credentials is node",
            ));
        }
    }
    Ok(AwsCredential {
        key_id: header_text(settings, "aws.access.key.id")?.unwrap_or_default(),
        secret_key: settings.text("aws.secret.access.key").trim().to_owned(),
        token: header_text(settings, "aws.session.token")?,
    })
}
