//! `[security.oauth]`: an outside issuer of tokens.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::ConfigError;
use crate::checks::{Key, TIMEOUT_MS_MAX, require};

/// Those with public keys.
const ALGORITHMS: [&str; 9] = [
    "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA",
];
/// The keys are never loaded more often.
const REFRESH_MS_MIN: u64 = 3_000;

section! {
    /// `[security.oauth]`: an issuer whose tokens are accepted besides the cluster's own. Relative paths begin in the
    /// directory of the config file.
    OAuth {
        /// Kafka's `sasl.oauthbearer.expected.issuer`: the value of the claim `iss`.
        issuer: Option<String> = None,
        /// Kafka's `sasl.oauthbearer.expected.audience`: the audience must be one of these, separated by commas.
        audience: Option<String> = None,
        /// The claim with the audience.
        audience_claim: String = "aud".to_owned(),
        /// Whether a token without that claim is refused.
        require_audience: bool = true,
        /// The accepted signature algorithms, separated by commas.
        algorithms: Option<String> = None,
        /// Kafka's `sasl.oauthbearer.jwks.endpoint.url`: the address of the issuer's keys.
        jwks_url: Option<String> = None,
        /// The authorities that are trusted for `jwks_url`, instead of the system's.
        jwks_ca_file: Option<PathBuf> = None,
        /// A file with the issuer's keys, instead of `jwks_url`.
        jwks_file: Option<PathBuf> = None,
        /// Kafka's `sasl.oauthbearer.jwks.endpoint.refresh.ms`: how often the keys are loaded.
        jwks_refresh_ms: u64 = 3_600_000,
        /// Kafka's `sasl.oauthbearer.sub.claim.name`: the claim with the user's name.
        subject_claim: String = "sub".to_owned(),
        /// The claim with the names of roles.
        roles_claim: Option<String> = None,
    }
}

impl OAuth {
    /// The parts of `audience`.
    pub fn audiences(&self) -> Vec<String> {
        list(&self.audience)
    }

    /// The parts of `algorithms`.
    pub fn algorithm_names(&self) -> Vec<String> {
        list(&self.algorithms)
    }

    /// Whether `jwks_url` names this machine.
    pub fn is_on_loopback(&self) -> bool {
        let host = self.jwks_url.as_deref().and_then(host_of);
        let address = host.and_then(|it| it.parse::<IpAddr>().ok());
        host == Some("localhost") || address.is_some_and(|it| it.is_loopback())
    }

    /// Makes relative paths begin in this directory.
    pub(crate) fn resolve_from(&mut self, dir: &Path) {
        for file in [&mut self.jwks_ca_file, &mut self.jwks_file]
            .into_iter()
            .flatten()
        {
            *file = dir.join(&*file);
        }
    }

    /// The section is unused or complete.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        if *self == OAuth::default() {
            return Ok(());
        }
        let algorithms = self.algorithm_names();
        for (name, is_set) in [
            ("issuer", !self.issuer.as_deref().is_none_or(str::is_empty)),
            ("audience_claim", !self.audience_claim.is_empty()),
            ("algorithms", !algorithms.is_empty()),
            ("subject_claim", !self.subject_claim.is_empty()),
        ] {
            let reason = "must be set, since [security.oauth] is used";
            require(is_set, &key(name), reason)?;
        }
        require(
            !self.audiences().is_empty() || !self.require_audience,
            &key("audience"),
            "must be set, since [security.oauth] is used. If the tokens have no audience, set require_audience = false",
        )?;
        for name in &algorithms {
            let reason = format!("has {name:?}: choose from {}", ALGORITHMS.join(", "));
            require(ALGORITHMS.contains(&&**name), &key("algorithms"), reason)?;
        }
        require(
            self.roles_claim.as_deref() != Some(""),
            &key("roles_claim"),
            "can't be empty; leave it out for no roles",
        )?;
        Key(key("jwks_refresh_ms"), self.jwks_refresh_ms)
            .between(REFRESH_MS_MIN, TIMEOUT_MS_MAX)?;
        self.validate_source()
    }

    fn validate_source(&self) -> Result<(), ConfigError> {
        require(
            self.jwks_url.is_some() != self.jwks_file.is_some(),
            &key("jwks_url"),
            "or jwks_file must be set, but not both",
        )?;
        let url = self.jwks_url.as_deref();
        let is_https = url.is_some_and(|it| it.starts_with("https://"));
        require(
            url.is_none_or(|it| host_of(it).is_some() && (is_https || self.is_on_loopback())),
            &key("jwks_url"),
            "must be https://HOST/PATH, without a user; http:// is allowed on loopback only",
        )?;
        require(
            is_https || self.jwks_ca_file.is_none(),
            &key("jwks_ca_file"),
            "needs a jwks_url with https://",
        )
    }
}

fn key(name: &str) -> String {
    format!("security.oauth.{name}")
}

fn list(text: &Option<String>) -> Vec<String> {
    let parts = text.iter().flat_map(|it| it.split(',')).map(str::trim);
    Vec::from_iter(parts.filter(|it| !it.is_empty()).map(str::to_owned))
}

/// `None` unless it is a URL of HTTP with only a host and a port in front of its path.
fn host_of(url: &str) -> Option<&str> {
    let rest = url
        .strip_prefix("https://")
        .or(url.strip_prefix("http://"))?;
    let authority = rest.split(['/', '?', '#']).next()?;
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => authority,
    };
    if let Some(address) = host.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
        return address.parse::<IpAddr>().is_ok().then_some(address);
    }
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    (!host.is_empty() && host.chars().all(is_name)).then_some(host)
}

#[cfg(test)]
mod tests {
    use crate::Config;

    const COMPLETE: [(&str, &str); 4] = [
        ("issuer", "https://id.example"),
        ("audience", "klamm, kafka"),
        ("algorithms", "RS256,ES256"),
        ("jwks_url", "https://id.example/keys"),
    ];

    /// The error for the complete section with another value of this key, or without it.
    fn error(key: &str, value: Option<&str>) -> Option<String> {
        let others = COMPLETE.into_iter().filter(|(name, _)| *name != key);
        let keys = others.chain(value.map(|value| (key, value)));
        let lines = String::from_iter(keys.map(|(key, value)| format!("{key} = {value:?}\n")));
        let parsed = Config::parse(Some(&format!("[security.oauth]\n{lines}")), []);
        parsed.err().map(|error| error.to_string())
    }

    #[test]
    fn an_issuer_is_complete_and_its_keys_are_public_and_come_safely() {
        let missing = COMPLETE.map(|(key, _)| (key, None));
        let wrong = [
            ("issuer", ""),
            ("audience", " , "),
            ("audience_claim", ""),
            ("algorithms", "RS256,HS256"),
            ("algorithms", "none"),
            ("jwks_file", "keys.json"),
            ("jwks_refresh_ms", "10"),
            ("jwks_url", "id.example/keys"),
            ("jwks_url", "https:///keys"),
            ("jwks_url", "https://me:secret@id.example/keys"),
            ("jwks_url", "http://id.example/keys"),
            ("jwks_url", "http://127.0.0.1.example/keys"),
            ("jwks_url", "http://127.0.0.1:80@id.example/keys"),
        ];
        for (key, value) in missing.into_iter().chain(wrong.map(|(k, v)| (k, Some(v)))) {
            let error = error(key, value).unwrap_or_default();
            assert!(error.contains(key), "{key} = {value:?}: {error}");
        }
        for url in [
            "https://id.example:8443/keys?realm=a",
            "http://localhost/keys",
            "http://127.0.0.1:8080",
            "http://[::1]:8080/keys",
        ] {
            assert_eq!(error("jwks_url", Some(url)), None);
        }
    }
}
