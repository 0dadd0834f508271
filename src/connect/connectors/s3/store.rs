//! [`Store`]: the bucket, with the few operations that the sink needs.

use std::error::Error as StdError;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt;
use http::{HeaderMap, HeaderValue};
use klamm_bucket::endpoint_url;
use klamm_connect::{ConfigError, Error, RESPONSE_BYTES_MAX, Result, Sandbox, Settings};
use object_store::aws::AmazonS3Builder;
use object_store::path::Path;
use object_store::{
    Attribute, BackoffConfig, ClientOptions, GetOptions, GetResult, ObjectStore, PutMode,
    PutOptions, RetryConfig, UpdateVersion,
};

use super::credentials::credentials;
use super::http::Transport;

/// The metadata `x-amz-meta-klamm-id`, which tells a file from another that has the same name.
const ID: Attribute = Attribute::Metadata(std::borrow::Cow::Borrowed("klamm-id"));
/// Objects are read in ranges of this size.
const RANGE_BYTES: u64 = RESPONSE_BYTES_MAX as u64 / 4;

/// An object's ETag.
pub type Version = String;

/// What the store knows about an object.
pub struct Head {
    version: Option<Version>,
    /// The id with which it was written.
    pub id: Option<String>,
}

/// A bucket. It never replaces an object that its caller hasn't seen. Clones are cheap.
#[derive(Clone)]
pub struct Store {
    pub objects: Arc<dyn ObjectStore>,
    /// If not, conditions are checked by a request of their own, which another writer can overtake.
    pub is_conditional: bool,
}

impl Store {
    /// Contacts nobody. The credentials are always given to `object_store`, which would otherwise ask the cloud's
    /// metadata service.
    pub fn new(settings: &Settings, sandbox: &Sandbox) -> Result<Store, ConfigError> {
        let (credentials, url) = credentials(settings, sandbox)?;
        let bucket = name(settings, "s3.bucket.name")?;
        let is_in_host = !settings.boolean("s3.path.style.access.enabled");
        let mut builder = AmazonS3Builder::new()
            .with_credentials(credentials.clone())
            .with_http_connector(Transport::new(settings, sandbox, credentials)?)
            .with_client_options(client_options(settings))
            .with_retry(retries(settings))
            .with_bucket_name(bucket)
            .with_region(name(settings, "s3.region")?)
            .with_virtual_hosted_style_request(is_in_host);
        if let Some(url) = &url {
            builder = builder.with_endpoint(endpoint(url, is_in_host.then_some(bucket))?);
        }
        if let Some(algorithm) = settings.get("s3.ssea.name") {
            let key = "aws_server_side_encryption".parse().expect("a known key");
            builder = builder.with_config(key, algorithm);
        }
        if let Some(key) = header_text(settings, "s3.sse.kms.key.id")? {
            if settings.text("s3.ssea.name") != "aws:kms" {
                let message = "must be aws:kms if s3.sse.kms.key.id is set";
                return Err(ConfigError::new("s3.ssea.name", message));
            }
            builder = builder.with_sse_kms_encryption(key);
        }
        let objects = builder.build();
        Ok(Store {
            objects: Arc::new(objects.map_err(|error| ConfigError::new("store.url", error))?),
            is_conditional: settings.boolean("enable.conditional.writes"),
        })
    }

    /// Writes an object in place of this version, or of none. Returns `None` if the store has something else there.
    pub async fn write(
        &self,
        path: &Path,
        replaced: Option<&Version>,
        contents: Bytes,
        id: Option<&str>,
    ) -> Result<Option<Version>> {
        let mode = if self.is_conditional {
            replaced.map_or(PutMode::Create, |version| {
                PutMode::Update(UpdateVersion {
                    e_tag: Some(version.clone()),
                    version: None,
                })
            })
        } else if self.head(path).await?.and_then(|it| it.version).as_ref() == replaced {
            PutMode::Overwrite
        } else {
            return Ok(None);
        };
        let options = PutOptions {
            mode,
            attributes: id.map(|id| (ID, id.to_owned())).into_iter().collect(),
            ..PutOptions::default()
        };
        match self.objects.put_opts(path, contents.into(), options).await {
            Ok(result) => Ok(Some(result.e_tag.ok_or_else(lacks_versions)?)),
            Err(
                object_store::Error::AlreadyExists { .. }
                | object_store::Error::Precondition { .. },
            ) => Ok(None),
            Err(error) => Err(failed("write", path, &error)),
        }
    }

    /// `None` if there is no such object.
    pub async fn head(&self, path: &Path) -> Result<Option<Head>> {
        let found = self.get(path, GetOptions::new().with_head(true)).await?;
        Ok(found.map(|found| Head {
            id: found.attributes.get(&ID).map(|id| id.to_string()),
            version: found.meta.e_tag,
        }))
    }

    /// One version of an object that isn't empty, or `None` if there is no such object.
    pub async fn read(&self, path: &Path) -> Result<Option<(Version, Bytes)>> {
        let (mut contents, mut version) = (Vec::new(), None);
        loop {
            let start = contents.len() as u64;
            let options = GetOptions::new()
                .with_range(Some(start..start + RANGE_BYTES))
                .with_if_match(version);
            let Some(range) = self.get(path, options).await? else {
                return Ok(None);
            };
            let found = range.meta.e_tag.clone().ok_or_else(lacks_versions)?;
            let size = range.meta.size;
            let bytes = range.bytes().await;
            contents.extend_from_slice(&bytes.map_err(|error| failed("read", path, &error))?);
            if contents.len() as u64 >= size {
                return Ok(Some((found, contents.into())));
            }
            version = Some(found);
        }
    }

    async fn get(&self, path: &Path, options: GetOptions) -> Result<Option<GetResult>> {
        match self.objects.get_opts(path, options).await {
            Ok(found) => Ok(Some(found)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(failed("read", path, &error)),
        }
    }

    /// The objects below a directory.
    pub async fn list(&self, directory: &Path) -> Result<Vec<Path>> {
        let objects = self.objects.list(Some(directory));
        let paths = objects.map_ok(|it| it.location).try_collect().await;
        paths.map_err(|error| failed("list", directory, &error))
    }
}

/// Prefers the error of the [`Transport`], which is short and knows its kind.
fn failed(action: &str, path: &Path, error: &object_store::Error) -> Error {
    let mut causes = std::iter::successors(Some(error as &dyn StdError), |&it| it.source());
    let cause = causes.find_map(|it| it.downcast_ref::<Error>().cloned());
    let cause = cause.unwrap_or_else(|| Error::retriable(error));
    cause.context(format_args!("can't {action} {path}"))
}

fn lacks_versions() -> Error {
    Error::fatal("the store's answer has no ETag; see store.url")
}

/// A value that becomes part of a header.
pub(super) fn header_text(settings: &Settings, key: &str) -> Result<Option<String>, ConfigError> {
    let text = settings.text(key).trim();
    match text.bytes().all(|byte| byte.is_ascii_graphic()) {
        true => Ok((!text.is_empty()).then(|| text.to_owned())),
        false => Err(ConfigError::new(key, "must be ASCII without spaces")),
    }
}

/// A value that becomes part of a URL.
fn name<'a>(settings: &'a Settings, key: &str) -> Result<&'a str, ConfigError> {
    let text = settings.text(key);
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    match text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.chars().all(is_allowed) {
        true => Ok(text),
        false => Err(ConfigError::new(
            key,
            "must be a name of letters, digits, hyphens, dots and underscores",
        )),
    }
}

fn endpoint(url: &str, bucket: Option<&str>) -> Result<String, ConfigError> {
    endpoint_url(url, bucket).ok_or_else(|| {
        let message = "must be like https://host:port, without a user name or a query, \
             and with a host name if s3.path.style.access.enabled is false";
        ConfigError::new("store.url", message)
    })
}

fn client_options(settings: &Settings) -> ClientOptions {
    let mut headers = HeaderMap::new();
    if let Some(acl) = settings.get("s3.acl.canned") {
        let acl = HeaderValue::from_str(acl).expect("the choices are ASCII");
        headers.insert("x-amz-acl", acl);
    }
    ClientOptions::new().with_default_headers(headers)
}

fn retries(settings: &Settings) -> RetryConfig {
    let first_pause = settings.duration_ms("s3.retry.backoff.ms");
    RetryConfig {
        max_retries: settings.integer("s3.part.retries"),
        backoff: BackoffConfig {
            init_backoff: first_pause.max(Duration::from_millis(1)),
            ..BackoffConfig::default()
        },
        ..RetryConfig::default()
    }
}
