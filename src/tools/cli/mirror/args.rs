//! The options that name the two clusters, and select what is copied.

use std::path::{Path, PathBuf};

use klamm_config::properties;
use klamm_mirror::{Mirror, Registries, Selection, Settings, SourceConfig};

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::profile::{Profile, read_password};

const PASSWORD_VARIABLE: &str = "KLAMM_SOURCE_PASSWORD";

/// The options of all subcommands.
#[derive(Debug, clap::Args)]
pub struct Clusters {
    /// Regular expressions for the topics, each for a whole name. '.*' selects all, including _schemas
    #[arg(long, required = true, value_delimiter = ',', value_name = "PATTERN,…")]
    topics: Vec<String>,
    /// The topics to leave out
    #[arg(long, value_delimiter = ',', value_name = "PATTERN,…")]
    exclude_topics: Vec<String>,
    /// The groups whose offsets in these topics are copied
    #[arg(
        long,
        default_value = ".*",
        value_delimiter = ',',
        value_name = "PATTERN,…"
    )]
    groups: Vec<String>,
    /// The groups to leave out
    #[arg(long, value_delimiter = ',', value_name = "PATTERN,…")]
    exclude_groups: Vec<String>,
    /// The replication factor of the topics that the mirror creates [default: the source's, as far as there are brokers]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Don't copy ACLs
    #[arg(long)]
    no_acls: bool,
    /// Copy schemas from this registry's REST API, instead of the topic _schemas
    #[arg(long, value_name = "URL")]
    source_registry: Option<String>,
    /// The target's registry, for --source-registry [default: the profile's, or http://127.0.0.1:8081]
    #[arg(long, env = "KLAMM_REGISTRY", value_name = "URL")]
    registry: Option<String>,
    #[command(flatten)]
    source: Source,
    #[command(flatten)]
    target: Bootstrap,
}

/// The connection to the source. The options override the file.
#[derive(Debug, clap::Args)]
struct Source {
    /// Address of any broker of the source (default port 9092)
    #[arg(long, value_name = "HOST[:PORT][,…]", help_heading = "Source")]
    source: Option<String>,
    /// Properties of a Java or librdkafka client of the source, such as its addresses, certificates and login
    #[arg(long, value_name = "FILE", help_heading = "Source")]
    source_config: Option<PathBuf>,
    /// Connect with TLS, and trust the system's CA certificates
    #[arg(long, help_heading = "Source")]
    source_tls: bool,
    /// Connect with TLS, and trust the CA certificates in this file
    #[arg(long, value_name = "FILE", help_heading = "Source")]
    source_tls_ca: Option<String>,
    /// Log in as this user. The password comes from --source-password-file, KLAMM_SOURCE_PASSWORD, or the terminal
    #[arg(long, value_name = "NAME", help_heading = "Source")]
    source_username: Option<String>,
    /// File that contains only the password
    #[arg(
        long,
        value_name = "FILE",
        requires = "source_username",
        help_heading = "Source"
    )]
    source_password_file: Option<PathBuf>,
    /// SCRAM-SHA-256 (the default), SCRAM-SHA-512 or PLAIN
    #[arg(long, value_name = "NAME", help_heading = "Source")]
    source_sasl_mechanism: Option<String>,
}

impl Source {
    fn config(&self, profile: &Profile) -> Result<SourceConfig, CliError> {
        let file = self.source_config.as_deref().map(read_config);
        let mut config = file.transpose()?.unwrap_or_default();
        let (file_has_tls, file_has_sasl) = config.protocol()?;
        for (key, value) in [
            ("bootstrap.servers", &self.source),
            ("sasl.mechanism", &self.source_sasl_mechanism),
            ("sasl.username", &self.source_username),
            ("ssl.truststore.location", &self.source_tls_ca),
        ] {
            value.iter().for_each(|value| config.set(key, value));
        }
        if self.source_tls_ca.is_some() {
            config.set("ssl.truststore.certificates", "");
        }
        let has_tls = file_has_tls || self.source_tls || self.source_tls_ca.is_some();
        let has_sasl = file_has_sasl || self.source_username.is_some();
        let protocol = [["PLAINTEXT", "SSL"], ["SASL_PLAINTEXT", "SASL_SSL"]];
        config.set(
            "security.protocol",
            protocol[usize::from(has_sasl)][usize::from(has_tls)],
        );
        if !file_has_sasl && self.source_sasl_mechanism.is_none() {
            config.set("sasl.mechanism", "SCRAM-SHA-256");
        }
        let is_plain = (self.source_sasl_mechanism.as_ref())
            .is_some_and(|it| it.eq_ignore_ascii_case("PLAIN"));
        if is_plain && !has_tls && !profile.plain_without_tls {
            return Err(CliError::Usage(
                "PLAIN sends the password in cleartext, so it needs --source-tls, \
                 or --plain-without-tls"
                    .into(),
            ));
        }
        if self.source_username.is_some() {
            let password = match (&self.source_password_file, std::env::var(PASSWORD_VARIABLE)) {
                (None, Ok(password)) => password,
                (file, _) => read_password(file.as_deref(), "Password at the source: ")?,
            };
            config.set("sasl.password", &password);
        }
        Ok(config)
    }
}

fn read_config(file: &Path) -> Result<SourceConfig, CliError> {
    let bytes = std::fs::read(file).map_err(|error| error.to_string());
    let config = bytes.and_then(|bytes| SourceConfig::new(properties::parse(&bytes)?));
    config.map_err(|reason| CliError::failed(format!("{}: {reason}", file.display())))
}

/// The names that match one of the patterns, and none of the excluded ones.
pub fn select(included: &[String], excluded: &[String]) -> Result<Selection, CliError> {
    Selection::new(included, excluded).map_err(|error| CliError::Usage(error.to_string()))
}

impl Clusters {
    pub async fn connect(&self) -> Result<Mirror, CliError> {
        let topics = select(&self.topics, &self.exclude_topics)?;
        let groups = select(&self.groups, &self.exclude_groups)?;
        let profile = self.target.profile()?;
        let source = self.source.config(profile)?;
        let registries = self.source_registry.as_ref().map(|addresses| {
            let mut source = source.registry(addresses)?;
            source.plain_without_tls = profile.plain_without_tls;
            let target = profile.http_endpoint(self.registry.as_deref())?;
            Ok::<_, CliError>(Registries { source, target })
        });
        let settings = Settings {
            topics,
            groups,
            replication_factor: self.replication_factor,
            copies_acls: !self.no_acls,
            registries: registries.transpose()?,
        };
        let source = source.connect().await?;
        Ok(Mirror::new(source, self.target.connect().await?, settings))
    }
}
