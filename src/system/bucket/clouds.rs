//! Builds the client for each cloud. Unless it is given credentials, `object_store` asks the cloud's metadata service. So
//! every source but `instance_role` must give it some.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use klamm_config::{Cloud, CredentialSource, Remote};
use object_store::aws::{
    AmazonS3Builder, AmazonS3ConfigKey as S3Key, AwsCredentialProvider, Checksum,
};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientOptions, ObjectStore, RetryConfig};

use crate::Bucket;
use crate::connector::Connector;
use crate::crc_uploads::CrcUploads;
use crate::credentials::{CredentialsFile, is_key};
use crate::options::Options;

type Result<T> = std::result::Result<T, String>;

/// The callers try again themselves, so this only hides a closed connection or a brief fault. The transport waits out throttling.
const RETRIES_MAX: usize = 2;

pub fn open(cloud: Cloud, name: &str, prefix: Path, config: &Remote) -> Result<Bucket> {
    let source = required("credentials", config.credentials)?;
    let mut crc_uploads = None;
    let store = match cloud {
        Cloud::S3 => {
            let builder = s3(source, name, config)?;
            let signing = builder.clone().build().map_err(explain)?;
            let with_crc = builder
                .with_credentials(signing.credentials().clone())
                .with_unsigned_payload(true)
                .with_checksum_algorithm(Checksum::CRC64NVME);
            let with_crc = PrefixStore::new(shared(with_crc.build())?, prefix.clone());
            crc_uploads = Some(Arc::new(CrcUploads::new(with_crc)));
            shared(Ok(signing))
        }
        Cloud::Google => shared(
            google(source, config)?
                .with_bucket_name(name)
                .with_http_connector(Connector::new(config)?)
                .with_retry(retries(config))
                .build(),
        ),
        Cloud::Azure => shared(
            azure(source, config)?
                .with_container_name(name)
                .with_http_connector(Connector::new(config)?)
                .with_retry(retries(config))
                .build(),
        ),
    };
    Ok(Bucket {
        store: Arc::new(PrefixStore::new(store?, prefix)),
        crc_uploads,
        directory: None,
    })
}

/// The credentials of `[remote]`, for other buckets of the same store. It contacts nobody.
pub fn s3_credentials(config: &Remote) -> Result<AwsCredentialProvider> {
    let source = config.credentials.ok_or("remote.credentials is missing")?;
    let store = s3(source, "unused", config)?.build();
    Ok(store
        .map_err(|error| error.to_string())?
        .credentials()
        .clone())
}

fn retries(config: &Remote) -> RetryConfig {
    RetryConfig {
        max_retries: RETRIES_MAX,
        retry_timeout: Duration::from_millis(config.request_timeout_ms),
        ..RetryConfig::default()
    }
}

fn shared(store: object_store::Result<impl ObjectStore>) -> Result<Arc<dyn ObjectStore>> {
    Ok(Arc::new(store.map_err(explain)?))
}

fn explain(error: object_store::Error) -> String {
    format!("[remote]: {error}")
}

fn s3(source: CredentialSource, bucket: &str, config: &Remote) -> Result<AmazonS3Builder> {
    let (options, mut connector) = (Options::parse(config)?, Connector::new(config)?);
    let mut builder = options
        .apply(AmazonS3Builder::new(), AmazonS3Builder::with_config)
        .with_bucket_name(bucket)
        .with_region(&config.region)
        .with_retry(retries(config));
    if let Some(mut url) = endpoint("endpoint", &config.endpoint)? {
        if let Some(value) = options.get("virtual_hosted_style_request") {
            url = with_virtual_host(url, bucket, value)?;
        }
        builder = builder.with_endpoint(url);
    }
    if let Some(url) = endpoint("credentials_endpoint", &config.credentials_endpoint)? {
        builder = builder
            .with_config(S3Key::StsEndpoint, &url)
            .with_metadata_endpoint(&url);
        connector.container_endpoint = (source == CredentialSource::Container).then_some(url);
    }
    let builder = builder.with_http_connector(connector);
    Ok(match source {
        CredentialSource::Static => builder
            .with_access_key_id(key_id(config)?)
            .with_secret_access_key(secret(config)?),
        CredentialSource::File => {
            builder.with_credentials(Arc::new(CredentialsFile(file(config)?.into())))
        }
        CredentialSource::WebIdentity => builder
            .with_config(S3Key::WebIdentityTokenFile, file(config)?)
            .with_config(
                S3Key::RoleArn,
                required("role_arn", config.role_arn.as_ref())?,
            ),
        CredentialSource::InstanceRole => builder,
        CredentialSource::Container => with_container_credentials(builder)?,
    })
}

/// `object_store` expects such an endpoint to name the bucket. Otherwise the store would take the first folder for it.
fn with_virtual_host(url: String, bucket: &str, option: &str) -> Result<String> {
    match &*option.to_lowercase() {
        "false" => Ok(url),
        "true" => endpoint_url(&url, Some(bucket))
            .ok_or("with virtual_hosted_style_request, remote.endpoint needs a host name".into()),
        _ => Err("remote.options.virtual_hosted_style_request must be true or false".into()),
    }
}

/// ECS sets the first of these variables, and EKS Pod Identity the other two.
fn with_container_credentials(builder: AmazonS3Builder) -> Result<AmazonS3Builder> {
    const VARIABLES: [&str; 3] = [
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
        "AWS_CONTAINER_CREDENTIALS_FULL_URI",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    ];
    match VARIABLES.map(|name| std::env::var(name).ok().filter(|value| !value.is_empty())) {
        [Some(path), ..] => Ok(builder.with_config(S3Key::ContainerCredentialsRelativeUri, path)),
        // `object_store` would panic.
        [None, _, Some(file)]
            if fs::read_to_string(&file).is_ok_and(|token| token.contains(char::is_control)) =>
        {
            Err(format!(
                "the token in {file} must be one line, without a line break"
            ))
        }
        [None, Some(url), Some(token_file)] => Ok(builder
            .with_config(S3Key::ContainerCredentialsFullUri, url)
            .with_config(S3Key::ContainerAuthorizationTokenFile, token_file)),
        _ => {
            let [path, url, token_file] = VARIABLES;
            Err(format!(
                "remote.credentials is container, but neither {path} is set, nor {url} and {token_file}"
            ))
        }
    }
}

fn google(source: CredentialSource, config: &Remote) -> Result<GoogleCloudStorageBuilder> {
    if config.endpoint.is_some() || config.credentials_endpoint.is_some() {
        return Err("gs:// has no remote.endpoint and no remote.credentials_endpoint".into());
    }
    let builder = Options::parse(config)?.apply(
        // With its default, the connector would take the store for a metadata service.
        GoogleCloudStorageBuilder::new().with_client_options(ClientOptions::new()),
        GoogleCloudStorageBuilder::with_config,
    );
    match source {
        CredentialSource::File => Ok(builder.with_service_account_path(file(config)?)),
        CredentialSource::InstanceRole => Ok(builder),
        _ => Err("remote.credentials must be file or instance_role for gs://".into()),
    }
}

fn azure(source: CredentialSource, config: &Remote) -> Result<MicrosoftAzureBuilder> {
    let mut builder = Options::parse(config)?
        .apply(
            MicrosoftAzureBuilder::new(),
            MicrosoftAzureBuilder::with_config,
        )
        .with_account(key_id(config)?);
    if let Some(url) = endpoint("endpoint", &config.endpoint)? {
        builder = builder.with_endpoint(url);
    }
    if let Some(url) = endpoint("credentials_endpoint", &config.credentials_endpoint)? {
        builder = builder.with_msi_endpoint(url);
    }
    match source {
        CredentialSource::Static => Ok(builder.with_access_key(secret(config)?)),
        CredentialSource::InstanceRole => Ok(builder),
        _ => Err("remote.credentials must be static or instance_role for az://".into()),
    }
}

fn required<T>(key: &str, value: Option<T>) -> Result<T> {
    value.ok_or_else(|| format!("remote.{key} is missing, which these remote.credentials need"))
}

fn key_id(config: &Remote) -> Result<&str> {
    let id = required("access_key_id", config.access_key_id.as_ref())?.trim();
    is_key(id)
        .then_some(id)
        .ok_or("remote.access_key_id must be ASCII without spaces".into())
}

fn secret(config: &Remote) -> Result<String> {
    let secret = required("secret_access_key", config.secret_access_key.as_ref())?;
    Ok(String::from_utf8_lossy(secret.as_bytes()).trim().into())
}

fn file(config: &Remote) -> Result<&str> {
    required(
        "credentials_file",
        config.credentials_file.as_ref().and_then(|it| it.to_str()),
    )
}

fn endpoint(key: &str, url: &Option<String>) -> Result<Option<String>> {
    let parse = |text: &String| {
        let normalized = url::Url::parse(text).ok();
        let checked = normalized.and_then(|url| endpoint_url(url.as_str(), None));
        checked.ok_or_else(|| {
            format!("remote.{key} must be like https://host:port, without a user name or a query")
        })
    };
    url.as_ref().map(parse).transpose()
}

/// A store's URL, with the bucket before its host if a bucket is given. `None` if `object_store` can't use the URL.
pub fn endpoint_url(url: &str, bucket: Option<&str>) -> Option<String> {
    let parsed: http::Uri = url
        .parse()
        .ok()
        .filter(|_| !url.contains(['@', '?', '#']))?;
    let scheme = (parsed.scheme_str()).filter(|scheme| ["http", "https"].contains(scheme))?;
    let bucket = bucket.map(|name| format!("{name}.")).unwrap_or_default();
    let path = parsed.path().trim_end_matches('/');
    let endpoint = format!("{scheme}://{bucket}{}{path}", parsed.authority()?);
    // The signer uses this stricter parser, and panics if that fails.
    url::Url::parse(&endpoint).ok().map(|_| endpoint)
}
