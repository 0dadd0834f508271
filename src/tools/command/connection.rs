//! Connects commands to a broker.

mod wrong_port;

use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::sync::OnceLock;

use klamm_client::{Admin, Client, ClientConfig, Security, parse_token};
use klamm_model::{Operation, Resource};
use klamm_transport::TlsFile;

use super::error::CliError;
use super::output::{Output, escape};
use super::profile::{Profile, read_password};

const DEFAULT_BOOTSTRAP: &str = "127.0.0.1:7070";
const PASSWORD_VARIABLE: &str = "KLAMM_PASSWORD";
const KEY_PASSWORD_VARIABLE: &str = "KLAMM_TLS_KEY_PASSWORD";
const CA_PASSWORD_VARIABLE: &str = "KLAMM_TLS_CA_PASSWORD";
const TOKEN_VARIABLE: &str = "KLAMM_TOKEN";

/// `--bootstrap` and the options of the connection, for every command that talks to a broker.
#[derive(Clone, Debug, clap::Args)]
pub struct Bootstrap {
    /// Address of any broker's native listener (default port 7070); several are tried in order [default: the profile's, or 127.0.0.1:7070]
    #[arg(short, long, env = "KLAMM_BOOTSTRAP", value_name = "HOST[:PORT][,…]")]
    bootstrap: Option<String>,
    #[command(flatten)]
    pub security: SecurityArgs,
}

impl Bootstrap {
    pub async fn connect(&self) -> Result<Client, CliError> {
        self.connect_with(self.addresses()?.into()).await
    }

    pub async fn connect_with(&self, config: ClientConfig) -> Result<Client, CliError> {
        let security = self.security.client()?;
        match Client::connect_with(config, security.clone()).await {
            Ok(client) => Ok(client),
            Err(error) => Err(wrong_port::explain(error, security).await),
        }
    }

    pub async fn admin(&self) -> Result<Admin, CliError> {
        Ok(self.connect().await?.admin())
    }

    /// Whether the ACLs deny this to a client that authenticates. Asking isn't counted as a denial.
    pub async fn is_denied(&self, admin: &Admin, action: Operation, on: Resource<'_>) -> bool {
        let authenticates = |it: &Profile| it.logs_in() || it.certificate_file.is_some();
        let answer = admin.explain_access(None, None, action, on);
        self.profile().is_ok_and(authenticates) && answer.await.is_ok_and(|it| !it.allowed)
    }

    /// Whether to ask about the cluster. Asking without the right would be logged as a denial.
    pub async fn may_describe_cluster(&self, admin: &Admin) -> bool {
        !(self.is_denied(admin, Operation::Describe, Resource::CLUSTER)).await
    }

    pub fn addresses(&self) -> Result<&str, CliError> {
        let of_profile = self.profile()?.bootstrap.as_deref();
        Ok(self
            .bootstrap
            .as_deref()
            .or(of_profile)
            .unwrap_or(DEFAULT_BOOTSTRAP))
    }

    pub fn profile(&self) -> Result<&Profile, CliError> {
        self.security.profile()
    }
}

/// The arguments of a command that lists something and has no filter.
#[derive(Debug, clap::Args)]
pub struct Listing {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    #[command(flatten)]
    pub output: Output,
}

/// The options for TLS and the login. They override the profile.
#[derive(Clone, Debug, clap::Args)]
pub struct SecurityArgs {
    /// Profile from `klamm user create`, or its directory: the cluster's addresses, certificates, and a password or token
    #[arg(
        long,
        env = "KLAMM_CLIENT_PROFILE",
        value_name = "FILE",
        help_heading = "Security"
    )]
    profile: Option<PathBuf>,
    /// Connect with TLS, and trust the system's CA certificates
    #[arg(long, help_heading = "Security")]
    tls: bool,
    /// Connect with TLS, and trust the CA certificates in this file: PEM, DER or PKCS#12
    #[arg(long, value_name = "FILE", help_heading = "Security")]
    tls_ca: Option<PathBuf>,
    /// File that contains only the password for --tls-ca. KLAMM_TLS_CA_PASSWORD can hold it instead
    #[arg(long, value_name = "FILE", help_heading = "Security")]
    tls_ca_password_file: Option<PathBuf>,
    /// Authenticate with the certificate in this file: PEM, DER or PKCS#12
    #[arg(long, value_name = "FILE", help_heading = "Security")]
    tls_cert: Option<PathBuf>,
    /// That certificate's private key, if it isn't in the same file
    #[arg(
        long,
        value_name = "FILE",
        requires = "tls_cert",
        help_heading = "Security"
    )]
    tls_key: Option<PathBuf>,
    /// File that contains only the password for the key. KLAMM_TLS_KEY_PASSWORD can hold it instead
    #[arg(long, value_name = "FILE", help_heading = "Security")]
    tls_key_password_file: Option<PathBuf>,
    /// Log in as this user. The password comes from --password-file, the profile, KLAMM_PASSWORD, or the terminal
    #[arg(
        long,
        env = "KLAMM_USERNAME",
        value_name = "NAME",
        help_heading = "Security"
    )]
    username: Option<String>,
    /// File that contains only the password
    #[arg(long, value_name = "FILE", help_heading = "Security")]
    password_file: Option<PathBuf>,
    /// SCRAM-SHA-256 (the default), SCRAM-SHA-512 or PLAIN
    #[arg(long, value_name = "NAME", help_heading = "Security")]
    sasl_mechanism: Option<String>,
    /// Allow sending the password in cleartext without TLS: with PLAIN, or to an http:// address
    #[arg(long, help_heading = "Security")]
    plain_without_tls: bool,
    /// Log in with the token in this file, which is read again for each login. KLAMM_TOKEN can hold a token instead
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["username", "password_file", "sasl_mechanism"],
        help_heading = "Security"
    )]
    token_file: Option<PathBuf>,
    /// A command asks for a password only once, and reads each file but a token's once.
    #[arg(skip)]
    loaded: OnceLock<Profile>,
    #[arg(skip)]
    client: OnceLock<Security>,
}

impl SecurityArgs {
    /// The profile with the options applied, and with a password if it has a user.
    pub fn profile(&self) -> Result<&Profile, CliError> {
        get_or_try_init(&self.loaded, || self.load())
    }

    pub fn client(&self) -> Result<&Security, CliError> {
        get_or_try_init(&self.client, || self.profile()?.security())
    }

    fn load(&self) -> Result<Profile, CliError> {
        let file = self.profile.as_deref().map(Profile::read).transpose()?;
        let file = file.unwrap_or_default();
        let is_other_user = self.username.is_some() && self.username != file.username;
        let mut profile = Profile {
            plain_without_tls: self.plain_without_tls || file.plain_without_tls,
            username: self.username.clone().or(file.username),
            password: file.password.filter(|_| !is_other_user),
            sasl_mechanism: self.sasl_mechanism.clone().or(file.sasl_mechanism),
            ..file
        };
        self.apply_tls(&mut profile)?;
        self.apply_token(&mut profile)?;
        profile.password = match (&profile.username, &self.password_file) {
            (None, None) => None,
            (None, Some(_)) => {
                return Err(CliError::Usage("--password-file needs --username".into()));
            }
            (Some(_), Some(file)) => Some(read_password(Some(file), "")?),
            (Some(user), None) => match profile
                .password
                .take()
                .or_else(|| std::env::var(PASSWORD_VARIABLE).ok())
            {
                Some(password) => Some(password),
                None => Some(read_password(
                    None,
                    &escape::line(&format!("Password for {user}: ")),
                )?),
            },
        };
        Ok(profile)
    }

    /// A file in an option replaces the profile's, with its key and its password.
    fn apply_tls(&self, profile: &mut Profile) -> Result<(), CliError> {
        if self.tls_ca.is_some() {
            (profile.ca_file, profile.ca_password) = (self.tls_ca.clone(), None);
        }
        if self.tls_cert.is_some() {
            profile.certificate_file = self.tls_cert.clone();
            (profile.key_file, profile.key_password) = (self.tls_key.clone(), None);
        }
        profile.tls |= self.tls || profile.ca_file.is_some() || profile.certificate_file.is_some();
        profile.ca_password = tls_password(
            profile.ca_file.iter(),
            self.tls_ca_password_file.as_deref(),
            profile.ca_password.take(),
            CA_PASSWORD_VARIABLE,
        )?;
        profile.key_password = tls_password(
            profile.certificate_file.iter().chain(&profile.key_file),
            self.tls_key_password_file.as_deref(),
            profile.key_password.take(),
            KEY_PASSWORD_VARIABLE,
        )?;
        Ok(())
    }

    /// A client has a user or a token. The options come first, then the variable, then the profile.
    fn apply_token(&self, profile: &mut Profile) -> Result<(), CliError> {
        if self.username.is_some() {
            profile.token_file = None;
        } else if let Some(file) = &self.token_file {
            profile.token_file = Some(file.clone());
        } else if let Some(text) = std::env::var_os(TOKEN_VARIABLE) {
            // An empty one is refused: the command would otherwise run with the profile's rights.
            let invalid = |error| CliError::failed(format!("{TOKEN_VARIABLE}: {error}"));
            let text = text.to_string_lossy();
            profile.token = Some(parse_token(&text).map_err(invalid)?.to_owned());
            profile.token_file = None;
        }
        if profile.has_token() {
            profile.username = None;
        }
        Ok(())
    }
}

/// The password of these files: from the option's file, the profile, the variable, or the terminal if one needs it.
fn tls_password<'a>(
    mut files: impl Iterator<Item = &'a PathBuf>,
    password_file: Option<&Path>,
    of_profile: Option<String>,
    variable: &str,
) -> Result<Option<String>, CliError> {
    if password_file.is_some() {
        return read_password(password_file, "").map(Some);
    }
    if let Some(password) = of_profile.or_else(|| std::env::var(variable).ok()) {
        return Ok(Some(password));
    }
    let ask = |file: &PathBuf| {
        let file = file.display();
        read_password(None, &format!("Password for {file}: ")).map_err(|error| {
            CliError::failed(format!(
                "{file} is password-protected, and {variable} isn't set: {error}"
            ))
        })
    };
    let locked = files.find(|it| TlsFile::read(it).is_ok_and(|it| it.needs_password()));
    locked.map(ask).transpose()
}

fn get_or_try_init<T>(
    cell: &OnceLock<T>,
    init: impl FnOnce() -> Result<T, CliError>,
) -> Result<&T, CliError> {
    match cell.get() {
        Some(value) => Ok(value),
        None => init().map(|value| cell.get_or_init(|| value)),
    }
}

/// Runs a command's future on the current thread.
pub fn block_on<T>(command: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    run_pinned(pin!(command))
}

/// Separate from [`block_on`], so that the scheduler isn't compiled again for each command.
fn run_pinned<T>(
    command: Pin<&mut dyn Future<Output = Result<T, CliError>>>,
) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| CliError::io("can't start the async runtime", error))?;
    let result = runtime.block_on(command);
    // Don't wait for remaining threads: one may be blocked reading from a terminal.
    runtime.shutdown_background();
    result
}
