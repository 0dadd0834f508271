//! `[remote]`: the bucket for tiered topics and backups.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize, Serializer};

use super::checks::{key, require};
use super::{Config, ConfigError, Secret};

const MINUTE_MS: u64 = 60 * 1000;
const DAY_MS: u64 = 24 * 60 * MINUTE_MS;
/// Room for a few readers.
const CACHE_BYTES_MIN: u64 = 16 * 1024 * 1024;

section! {
    /// `[remote]`: the bucket for tiered topics and backups.
    Remote {
        /// `s3://bucket/prefix`, `gs://…`, `az://…`, or a directory. Without it the node has no bucket.
        url: Option<String> = None,
        /// The URL of a store other than the cloud's own.
        endpoint: Option<String> = None,
        /// The bucket's region, for S3.
        region: String = "us-east-1".into(),
        /// The authorities of the store's certificate, in place of the system's.
        ca_file: Option<PathBuf> = None,
        /// Where the credentials come from. Only a directory needs none.
        credentials: Option<CredentialSource> = None,
        /// For static credentials. With Azure it is always the storage account.
        access_key_id: Option<String> = None,
        /// For static credentials.
        secret_access_key: Option<Secret> = None,
        /// The file with the credentials, or with the token of a web identity.
        credentials_file: Option<PathBuf> = None,
        /// The role that a web identity assumes.
        role_arn: Option<String> = None,
        /// The URL of the token service or the instance's metadata service, in place of the cloud's.
        credentials_endpoint: Option<String> = None,
        /// The file with the key that encrypts secrets. It turns backups on.
        backup_key_file: Option<PathBuf> = None,
        /// How long a record may wait for its upload.
        upload_interval_ms: u64 = 60 * MINUTE_MS,
        /// How fast this node may upload. 0 means no limit.
        upload_bytes_per_second: u64 = 0,
        /// How full the disk may get, in percent, before partitions whose uploads fail refuse writes.
        backlog_disk_percent_max: u8 = 90,
        /// The memory for what was downloaded.
        cache_bytes: u64 = 128 * 1024 * 1024,
        /// How long a request may take, besides the time for an upload's bytes.
        request_timeout_ms: u64 = 30_000,
        /// How long expired objects are kept for readers that are still at them.
        garbage_delay_ms: u64 = 10 * MINUTE_MS,
        /// How long the objects of a deleted topic are kept, so that it can be restored.
        delete_delay_ms: u64 = DAY_MS,
        /// How long restore points keep what was removed. It outlasts a long weekend.
        keep_points_ms: u64 = 4 * DAY_MS,
        /// How often each partition's objects are listed, to find missing and abandoned ones.
        scrub_interval_ms: u64 = DAY_MS,
        /// Further options for the store's client, such as a proxy or server-side encryption.
        options: StoreOptions = StoreOptions::default(),
    }
}

/// `[remote.options]`, with the names that the crate `object_store` has for them. Neither `Debug` nor serialization reveals
/// a secret.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct StoreOptions(pub BTreeMap<String, String>);

impl StoreOptions {
    /// What is shown in place of a secret.
    pub const HIDDEN: &str = "hidden";

    /// The names and values, without secrets.
    pub fn shown(&self) -> impl Iterator<Item = (&str, &str)> {
        const SECRET_ENDINGS: [&str; 4] = ["key", "key_base64", "secret", "token"];
        self.0.iter().map(|(name, value)| {
            let is_secret = SECRET_ENDINGS
                .iter()
                .any(|ending| name.to_lowercase().ends_with(ending));
            // A URL may have a password.
            match is_secret || value.contains('@') {
                true => (name.as_str(), Self::HIDDEN),
                false => (name.as_str(), value.as_str()),
            }
        })
    }
}

impl fmt::Debug for StoreOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.shown()).finish()
    }
}

impl Serialize for StoreOptions {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.shown())
    }
}

/// Where the credentials for the bucket come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CredentialSource {
    /// Keys in the config.
    Static,
    /// A file that another program may renew.
    File,
    /// A token in a file, which is exchanged for a role's keys.
    WebIdentity,
    /// The cloud's metadata service.
    InstanceRole,
    /// The service that ECS or EKS Pod Identity names in the environment.
    Container,
}

/// A parsed `remote.url`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketUrl<'a> {
    /// A directory, which all nodes must share.
    Directory(&'a Path),
    /// The API, the bucket's name, and the prefix of all keys.
    Cloud(Cloud, &'a str, &'a str),
}

/// The API of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cloud {
    /// Amazon S3, and the stores that are compatible with it.
    S3,
    /// Google Cloud Storage.
    Google,
    /// Azure Blob Storage.
    Azure,
}

impl Remote {
    /// `None` if the node has no bucket.
    pub fn bucket_url(&self) -> Result<Option<BucketUrl<'_>>, ConfigError> {
        const RULE: &str = "must be s3://bucket, gs://bucket or az://container, optionally with /prefix, or a directory; \
            a server's address belongs in remote.endpoint";
        let Some(url) = self.url.as_deref().map(str::trim) else {
            return Ok(None);
        };
        let (scheme, rest) = url.split_once("://").unwrap_or(("file", url));
        let cloud = match &*scheme.to_ascii_lowercase() {
            // A mistyped scheme must not become a local directory.
            "file" if !rest.is_empty() && !rest.contains(':') => {
                return Ok(Some(BucketUrl::Directory(Path::new(rest))));
            }
            "s3" | "s3a" => Cloud::S3,
            "gs" => Cloud::Google,
            "az" => Cloud::Azure,
            _ => return Err(ConfigError::value("remote.url", RULE)),
        };
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        require(is_name(bucket), "remote.url", RULE)?;
        Ok(Some(BucketUrl::Cloud(cloud, bucket, prefix)))
    }
}

/// Whether it can be a part of a host name.
fn is_name(text: &str) -> bool {
    text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "-._".contains(it))
}

pub(super) fn validate(
    Config {
        remote, connect, ..
    }: &Config,
) -> Result<(), ConfigError> {
    key!(remote.upload_interval_ms).interval()?;
    key!(remote.backlog_disk_percent_max).between(1, 100)?;
    key!(remote.cache_bytes).at_least(CACHE_BYTES_MIN)?;
    key!(remote.request_timeout_ms).timeout()?;
    key!(remote.garbage_delay_ms).interval()?;
    key!(remote.delete_delay_ms).at_most(3650 * DAY_MS)?;
    key!(remote.keep_points_ms).at_most(3650 * DAY_MS)?;
    key!(remote.scrub_interval_ms).between(1, 30 * DAY_MS)?;
    require(
        is_name(&remote.region),
        "remote.region",
        "must be a name such as eu-central-1",
    )?;
    let (url, lent) = (remote.bucket_url()?, &connect.s3_buckets.0);
    if let Some(BucketUrl::Cloud(cloud, own, _)) = url.filter(|_| !lent.is_empty()) {
        require(
            cloud == Cloud::S3,
            "connect.s3_buckets",
            "needs credentials for S3 in [remote]",
        )?;
        require(
            !lent.iter().any(|it| it.eq_ignore_ascii_case(own)),
            "connect.s3_buckets",
            "must not have the bucket of remote.url, whose objects connectors could then replace",
        )?;
    }
    let is_for_cloud = lent.is_empty()
        && (remote.endpoint.is_some()
            || remote.credentials.is_some()
            || !remote.options.0.is_empty());
    match url {
        None => require(
            remote.backup_key_file.is_none() && !is_for_cloud,
            "remote.url",
            "is missing",
        ),
        Some(BucketUrl::Directory(_)) => require(
            !is_for_cloud,
            "remote.url",
            "is a directory, which has no endpoint, credentials or options; a bucket is written s3://name",
        ),
        Some(BucketUrl::Cloud(..)) => require(
            remote.credentials.is_some(),
            "remote.credentials",
            "must name their source: static, file, web_identity, instance_role or container",
        ),
    }
}
