//! A profile: the file that tells the commands where a cluster is, and who they are.

use std::fmt;
use std::path::{Path, PathBuf};

use config::{File, FileFormat};
use serde::Deserialize;

use super::error::CliError;
use klamm_client::{ClientTls, Credentials, Security};
use klamm_config::text_file;
use klamm_protocol::sasl::Mechanism;
use klamm_rest::{Endpoint, Login};
use klamm_transport::TlsFile;

/// The name of the profile among a client's files.
pub const PROFILE_FILE: &str = "profile.toml";
const DEFAULT_HTTP_ADDRESS: &str = "127.0.0.1:8081";
/// A longer file is probably the wrong one, and a login has a limit too.
const PASSWORD_BYTES_MAX: usize = 1024;

#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Profile {
    pub bootstrap: Option<String>,
    /// Only for the files of Kafka's clients that `klamm user create` writes.
    pub kafka_bootstrap: Option<String>,
    /// The HTTP listener, for schemas and connectors.
    pub registry: Option<String>,
    pub tls: bool,
    pub ca_file: Option<PathBuf>,
    pub ca_password: Option<String>,
    pub certificate_file: Option<PathBuf>,
    /// Without it, the key is in `certificate_file`.
    pub key_file: Option<PathBuf>,
    /// The password of the key or key store.
    pub key_password: Option<String>,
    pub username: Option<String>,
    pub password: Option<String>,
    pub sasl_mechanism: Option<String>,
    pub plain_without_tls: bool,
    pub token_file: Option<PathBuf>,
    /// From the environment.
    #[serde(skip)]
    pub token: Option<String>,
}

impl Profile {
    /// `path` may also be the profile's directory, where its relative paths begin.
    pub fn read(path: &Path) -> Result<Profile, CliError> {
        let path = match path.is_dir() {
            true => path.join(PROFILE_FILE),
            false => path.to_owned(),
        };
        let failed =
            |reason: String| CliError::failed(format!("profile {}: {reason}", path.display()));
        let text = text_file::read(&path).map_err(failed)?;
        let source = File::from_str(&text, FileFormat::Toml);
        // The parser's further lines quote the text, which may be the password.
        let first_line = |error: config::ConfigError| error.to_string().lines().take(1).collect();
        let parsed = config::Config::builder().add_source(source).build();
        let parsed = parsed.and_then(config::Config::try_deserialize::<Profile>);
        let mut profile = parsed.map_err(first_line).map_err(failed)?;
        if profile.username.is_some() && profile.token_file.is_some() {
            return Err(failed("it has both username and token_file".into()));
        }
        let files = [
            &mut profile.ca_file,
            &mut profile.certificate_file,
            &mut profile.key_file,
            &mut profile.token_file,
        ];
        for file in files.into_iter().flatten() {
            *file = path.with_file_name(&*file);
        }
        Ok(profile)
    }

    /// The addresses, the authority and the mechanism for passwords, but nothing that identifies a client.
    pub fn without_identity(&self) -> Profile {
        Profile {
            certificate_file: None,
            key_file: None,
            key_password: None,
            username: None,
            password: None,
            token_file: None,
            token: None,
            ..self.clone()
        }
    }

    pub fn has_token(&self) -> bool {
        self.token_file.is_some() || self.token.is_some()
    }

    /// Whether it has a password or a token.
    pub fn logs_in(&self) -> bool {
        self.username.is_some() || self.has_token()
    }

    pub fn mechanism(&self) -> Result<Mechanism, CliError> {
        if self.has_token() {
            return Ok(Mechanism::OAuthBearer);
        }
        let named = self.sasl_mechanism.as_deref().map(str::parse).transpose();
        Ok(named.map_err(CliError::Usage)?.unwrap_or_default())
    }

    /// Reads the certificates.
    pub fn security(&self) -> Result<Security, CliError> {
        let mut security = Security::default();
        if self.tls {
            security = security.with_tls(self.client_tls()?);
        }
        if self.plain_without_tls {
            security = security.with_plain_without_tls();
        }
        if self.has_token() && !self.tls {
            return Err(needs_tls());
        }
        if let Some(file) = &self.token_file {
            security = security.with_token_file(file)?;
        } else if let Some(token) = &self.token {
            security = security.with_credentials(Credentials::token(token));
        } else if let Some((user, password)) = self.username.as_ref().zip(self.password.as_ref()) {
            security = security.with_credentials(match self.mechanism()? {
                Mechanism::Scram(mechanism) => Credentials::scram(mechanism, user, password),
                _ if self.tls || self.plain_without_tls => Credentials::plain(user, password),
                _ => {
                    return Err(CliError::Usage(
                        "PLAIN sends the password in cleartext, so it needs TLS, \
                         or --plain-without-tls"
                            .into(),
                    ));
                }
            });
        }
        Ok(security)
    }

    /// The HTTP listener at these addresses or the profile's, with the certificates and the password or token.
    pub fn http_endpoint(&self, addresses: Option<&str>) -> Result<Endpoint, CliError> {
        let addresses = addresses
            .or(self.registry.as_deref())
            .unwrap_or(DEFAULT_HTTP_ADDRESS);
        let is_plain = addresses
            .split(',')
            .all(|it| it.trim().starts_with("http://"));
        let password = self.username.clone().zip(self.password.clone());
        Ok(Endpoint {
            addresses: addresses.to_owned(),
            tls: (self.tls && !is_plain)
                .then(|| self.client_tls())
                .transpose()?,
            login: (self.token_file.clone().map(Login::TokenFile))
                .or(self.token.clone().map(Login::Token))
                .or(password.map(|(user, password)| Login::Password(user, password))),
            plain_without_tls: self.plain_without_tls,
        })
    }

    /// Trusts the profile's authorities, or else the system's, and shows the profile's certificate.
    pub fn client_tls(&self) -> Result<ClientTls, CliError> {
        let tls = match self.trust_store()? {
            Some(file) => ClientTls::trusting_file(&file)?,
            None => ClientTls::trusting_system()?,
        };
        let read = |file| read_tls_file(file, &self.key_password);
        match (&self.certificate_file, &self.key_file) {
            (Some(certificate), key) => {
                let key = key.as_ref().unwrap_or(certificate);
                Ok(tls.with_certificate_files(&read(certificate)?, &read(key)?)?)
            }
            (None, None) => Ok(tls),
            (None, Some(_)) => Err(CliError::failed(
                "a profile with key_file needs certificate_file",
            )),
        }
    }

    /// The contents of `ca_file`.
    pub fn trust_store(&self) -> Result<Option<TlsFile>, CliError> {
        let read = |file| read_tls_file(file, &self.ca_password);
        self.ca_file.as_deref().map(read).transpose()
    }
}

fn read_tls_file(path: &Path, password: &Option<String>) -> Result<TlsFile, CliError> {
    let file = TlsFile::read(path)?;
    Ok(match password {
        Some(password) => file.with_password(password),
        None => file,
    })
}

impl fmt::Debug for Profile {
    /// Leaves out the passwords and the token.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Profile")
            .field("username", &self.username)
            .finish_non_exhaustive()
    }
}

/// The error for a token without TLS.
pub fn needs_tls() -> CliError {
    let reason = "a token is enough to log in, so it needs TLS: use --tls, --tls-ca or a profile";
    CliError::Usage(reason.into())
}

/// The contents of a text file. An error names the file.
pub fn read_text(file: &Path) -> Result<String, CliError> {
    let failed = |reason| CliError::failed(format!("{}: {reason}", file.display()));
    text_file::read(file).map_err(failed)
}

/// The password in a file, without the line's end. Without a file it is asked for at the terminal.
pub fn read_password(file: Option<&Path>, prompt: &str) -> Result<String, CliError> {
    let text = match file {
        Some(file) => read_text(file)?,
        None => rpassword::prompt_password(prompt).map_err(|error| {
            CliError::failed(format!(
                "can't ask for a password ({error}): provide it in a file"
            ))
        })?,
    };
    let password = text.trim_end_matches(['\r', '\n']);
    if password.is_empty()
        || password.len() > PASSWORD_BYTES_MAX
        || password.contains(char::is_control)
    {
        let rule = format!(
            "a password must be one line of 1 to {PASSWORD_BYTES_MAX} bytes, without control characters"
        );
        return Err(CliError::failed(rule));
    }
    Ok(password.to_owned())
}
