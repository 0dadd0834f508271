//! `[tls]` and `[security]`, and the keys with which a listener says who may connect.

mod oauth;

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::checks::{key, require};
use super::{Bind, Config, ConfigError, Secret};
use klamm_model::Principal;

pub use klamm_model::{Authentication, Authorization};
pub use oauth::OAuth;

/// Clients may log in again once a second at most, as in Kafka.
const SESSION_LIFETIME_MS_MIN: u64 = 2_000;
/// A year.
const SESSION_LIFETIME_MS_MAX: u64 = 365 * 24 * 60 * 60 * 1000;

section! {
    /// `[tls]`: this node's certificate. The files are PEM, DER, PKCS#12 or JKS, and are read again when they change.
    /// Relative paths begin in the directory of the config file.
    Tls {
        /// The certificate, followed by those of intermediate authorities.
        certificate_file: Option<PathBuf> = None,
        /// The certificate's private key, if it isn't in `certificate_file`.
        key_file: Option<PathBuf> = None,
        /// Kafka's `ssl.keystore.password` and `ssl.key.password`: the password of these two files.
        key_password: Option<Secret> = None,
        /// A file that contains only that password.
        key_password_file: Option<PathBuf> = None,
        /// The authorities whose client certificates are accepted, and client certificates that are accepted themselves.
        ca_file: Option<PathBuf> = None,
        /// Kafka's `ssl.truststore.password`: the password of `ca_file`.
        ca_password: Option<Secret> = None,
        /// A file that contains only that password.
        ca_password_file: Option<PathBuf> = None,
    }
}

section! {
    /// `[security]`: who callers are, and what they may do.
    Security {
        /// What ACLs do.
        authorization: Authorization = Authorization::Off,
        /// Kafka's `super.users`: principals that may do everything, separated by `;`.
        super_users: SuperUsers = SuperUsers::default(),
        /// Kafka's `allow.everyone.if.no.acl.found`.
        allow_everyone_if_no_acl_found: bool = false,
        /// Kafka's `ssl.principal.mapping.rules`: how a certificate's subject becomes a user's name.
        principal_mapping_rules: String = "DEFAULT".to_owned(),
        /// Kafka's `connections.max.reauth.ms`: the time after which a client must log in again; 0 for never.
        session_lifetime_ms: u64 = 0,
        /// An outside issuer of tokens.
        oauth: OAuth = OAuth::default(),
    }
}

impl Tls {
    /// Makes relative paths begin in this directory.
    pub(super) fn resolve_from(&mut self, dir: &Path) {
        let files = [
            &mut self.certificate_file,
            &mut self.key_file,
            &mut self.key_password_file,
            &mut self.ca_file,
            &mut self.ca_password_file,
        ];
        for file in files.into_iter().flatten() {
            *file = dir.join(&*file);
        }
    }

    fn validate(&self) -> Result<(), ConfigError> {
        let only_one = |key: &str, password: &Option<Secret>, file: &Option<PathBuf>| {
            let reason = format!("and {key}_file can't both be set");
            require(password.is_none() || file.is_none(), key, reason)
        };
        only_one(
            "tls.key_password",
            &self.key_password,
            &self.key_password_file,
        )?;
        only_one("tls.ca_password", &self.ca_password, &self.ca_password_file)
    }
}

/// Whether a listener's connections are encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// Plaintext only.
    #[default]
    Off,
    /// Both on one port, while clients or nodes move to TLS.
    Optional,
    /// TLS only.
    Required,
}

/// Principals, separated by `;`, since the name of a certificate has commas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SuperUsers(pub Vec<Principal>);

impl TryFrom<String> for SuperUsers {
    type Error = String;

    fn try_from(list: String) -> Result<SuperUsers, String> {
        let principals = list.split(';').map(str::trim).filter(|it| !it.is_empty());
        let principals: Result<_, _> = principals.map(str::parse).collect();
        principals.map(SuperUsers)
    }
}

impl From<SuperUsers> for String {
    fn from(users: SuperUsers) -> String {
        Vec::from_iter(users.0.iter().map(Principal::as_str)).join(";")
    }
}

/// The keys about security of an enabled listener for clients.
struct ListenerKeys<'a> {
    name: &'a str,
    bind: &'a Bind,
    tls: TlsMode,
    authentication: Option<Authentication>,
    plain_without_tls: bool,
}

impl Config {
    /// Fails for a listener that other machines can reach, if its section doesn't say who may connect.
    pub fn check_open_listeners(&self) -> Result<(), ConfigError> {
        self.listener_keys().try_for_each(|listener| {
            let ListenerKeys { name, bind, .. } = listener;
            require(
                listener.authentication.is_some() || bind.is_loopback(),
                &format!("listeners.{name}.authentication"),
                format!(
                    "must be set, since bind is {bind}: run \"klamm security init\", \
                     or set it to \"none\" to admit anyone who can reach the port"
                ),
            )
        })
    }

    /// Whether any key restricts who may connect or what they may do, or turns on TLS for clients.
    pub fn has_security(&self) -> bool {
        let restricts = |it: ListenerKeys<'_>| {
            it.authentication
                .is_some_and(|it| it != Authentication::NONE)
        };
        self.security.authorization != Authorization::Off
            || self.has_tls_listener()
            || self.listener_keys().any(restricts)
    }

    /// Whether a listener for clients uses the certificate.
    pub fn has_tls_listener(&self) -> bool {
        self.listener_keys().any(|it| it.tls != TlsMode::Off)
    }

    /// The names of the listeners that accept passwords in plaintext.
    pub fn plaintext_password_listeners(&self) -> impl Iterator<Item = &str> {
        let accepts = |it: &ListenerKeys<'_>| {
            let has_plain = it.authentication.is_some_and(|it| it.plain);
            has_plain && it.plain_without_tls && it.tls != TlsMode::Required
        };
        self.listener_keys().filter(accepts).map(|it| it.name)
    }

    /// Whether a listener accepts tokens.
    pub fn has_token_listener(&self) -> bool {
        let mut all = self.listener_keys();
        all.any(|it| it.authentication.is_some_and(|it| it.token))
    }

    fn listener_keys(&self) -> impl Iterator<Item = ListenerKeys<'_>> {
        let all = &self.listeners;
        let clients = all.for_clients().map(|(name, it)| ListenerKeys {
            name,
            bind: &it.bind,
            tls: it.tls,
            authentication: it.authentication,
            plain_without_tls: it.plain_without_tls,
        });
        clients.chain(all.http().map(|it| ListenerKeys {
            name: "http",
            bind: &it.bind,
            tls: it.tls,
            authentication: it.authentication,
            plain_without_tls: it.plain_without_tls,
        }))
    }
}

pub(super) fn validate(config: &Config) -> Result<(), ConfigError> {
    config.tls.validate()?;
    for listener in config.listener_keys() {
        validate_listener(&listener, &config.tls)?;
    }
    let security = &config.security;
    if security.session_lifetime_ms != 0 {
        key!(security.session_lifetime_ms)
            .between(SESSION_LIFETIME_MS_MIN, SESSION_LIFETIME_MS_MAX)?;
    }
    security.oauth.validate()
}

fn validate_listener(listener: &ListenerKeys<'_>, tls: &Tls) -> Result<(), ConfigError> {
    let name = listener.name;
    let has_tls = listener.tls != TlsMode::Off;
    require(
        !has_tls || tls.certificate_file.is_some(),
        "tls.certificate_file",
        format!("must be set, since listeners.{name}.tls isn't \"off\""),
    )?;
    let allowed = listener.authentication.unwrap_or(Authentication::NONE);
    let key = format!("listeners.{name}.authentication");
    require(
        has_tls || !allowed.plain || listener.plain_without_tls,
        &key,
        format!(
            "has \"plain\", which needs TLS, but listeners.{name}.tls is \"off\". If passwords may cross the \
             network unencrypted, set listeners.{name}.plain_without_tls = true"
        ),
    )?;
    for (method, is_allowed) in [
        ("token", allowed.token),
        ("certificate", allowed.certificate),
    ] {
        let reason =
            format!("has \"{method}\", which needs TLS, but listeners.{name}.tls is \"off\"");
        require(has_tls || !is_allowed, &key, reason)?;
    }
    require(
        !allowed.certificate || tls.ca_file.is_some(),
        "tls.ca_file",
        format!("must be set, since {key} has \"certificate\""),
    )?;
    require(
        name != "http" || !allowed.scram,
        &key,
        "can't have \"scram\", which HTTP doesn't support: \"plain\" accepts the same passwords",
    )
}
