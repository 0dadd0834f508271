//! Builds the client for each cloud. Unless it is given credentials, `object_store` asks the cloud's metadata service. So
//! every source but `instance_role` must give it some.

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
use object_store::{ObjectStore, RetryConfig};

use crate::Bucket;
use crate::crc_uploads::CrcUploads;
use crate::credentials::{CredentialsFile, is_key};
use crate::transport::Transport;

type Result<T> = std::result::Result<T, String>;

/// The callers try again themselves, so this only hides a closed connection or a brief overload.
const RETRIES_MAX: usize = 2;

pub fn open(cloud: Cloud, name: &str, prefix: Path, config: &Remote) -> Result<Bucket> {
    let (transport, source) = (
        Transport::new(config)?,
        required("credentials", config.credentials)?,
    );
    let retries = retries(config);
    let mut crc_uploads = None;
    let store = match cloud {
        Cloud::S3 => {
            let builder = s3(source, config)?
                .with_bucket_name(name)
                .with_http_connector(transport)
                .with_retry(retries);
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
                .with_http_connector(transport)
                .with_retry(retries)
                .build(),
        ),
        Cloud::Azure => shared(
            azure(source, config)?
                .with_container_name(name)
                .with_http_connector(transport)
                .with_retry(retries)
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
    let builder = s3(
        config.credentials.ok_or("remote.credentials is missing")?,
        config,
    )?
    .with_bucket_name("unused");
    let store = builder
        .with_http_connector(Transport::new(config)?)
        .with_retry(retries(config))
        .build();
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

fn s3(source: CredentialSource, config: &Remote) -> Result<AmazonS3Builder> {
    let mut builder = AmazonS3Builder::new().with_region(&config.region);
    if let Some(url) = endpoint("endpoint", &config.endpoint)? {
        builder = builder.with_endpoint(url);
    }
    if let Some(url) = endpoint("credentials_endpoint", &config.credentials_endpoint)? {
        builder = builder
            .with_config(S3Key::StsEndpoint, &url)
            .with_metadata_endpoint(url);
    }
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
    })
}

fn google(source: CredentialSource, config: &Remote) -> Result<GoogleCloudStorageBuilder> {
    if config.endpoint.is_some() || config.credentials_endpoint.is_some() {
        return Err("gs:// has no remote.endpoint and no remote.credentials_endpoint".into());
    }
    let builder = GoogleCloudStorageBuilder::new();
    match source {
        CredentialSource::File => Ok(builder.with_service_account_path(file(config)?)),
        CredentialSource::InstanceRole => Ok(builder),
        _ => Err("remote.credentials must be file or instance_role for gs://".into()),
    }
}

fn azure(source: CredentialSource, config: &Remote) -> Result<MicrosoftAzureBuilder> {
    let mut builder = MicrosoftAzureBuilder::new().with_account(key_id(config)?);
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

/// The signer panics if it can't parse a URL.
fn endpoint(key: &str, url: &Option<String>) -> Result<Option<String>> {
    let parse = |text: &String| {
        let parsed = url::Url::parse(text)
            .ok()
            .filter(|_| !text.contains(['@', '?', '#']));
        let parsed = parsed.filter(|it| {
            ["http", "https"].contains(&it.scheme()) && it.as_str().parse::<http::Uri>().is_ok()
        });
        let parsed = parsed.ok_or_else(|| {
            format!("remote.{key} must be like https://host:port, without a user name or a query")
        })?;
        Ok(parsed.as_str().trim_end_matches('/').into())
    };
    url.as_ref().map(parse).transpose()
}
