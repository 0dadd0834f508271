//! The SASL mechanisms, for both sides. They exchange messages as bytes, and do no I/O.

mod client;
pub mod node;
pub mod oauth;
pub mod plain;
pub mod scram;

#[cfg(test)]
mod tests;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use thiserror::Error;

use klamm_model::ScramMechanism;

pub use client::{ClientExchange, Credentials};

/// A broker refuses two renewals of a session within this time, as Kafka does.
pub const RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// A way to log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// The client proves that it knows the password (RFC 5802).
    Scram(ScramMechanism),
    /// The client sends the password (RFC 4616).
    Plain,
    /// The client sends a token (RFC 7628).
    OAuthBearer,
    /// Klamm's own, for a node that is a client of its cluster.
    Node,
}

impl Mechanism {
    /// The mechanisms with a user and a password.
    pub const WITH_PASSWORD: [Mechanism; 3] = [
        Mechanism::Scram(ScramMechanism::Sha256),
        Mechanism::Scram(ScramMechanism::Sha512),
        Mechanism::Plain,
    ];

    /// The name in SaslHandshake.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Scram(mechanism) => mechanism.name(),
            Mechanism::Plain => "PLAIN",
            Mechanism::OAuthBearer => "OAUTHBEARER",
            Mechanism::Node => "KLAMM-NODE",
        }
    }
}

impl Default for Mechanism {
    fn default() -> Mechanism {
        Mechanism::Scram(ScramMechanism::Sha256)
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name().fmt(f)
    }
}

impl FromStr for Mechanism {
    type Err = String;

    /// One of [`Mechanism::WITH_PASSWORD`], in any letter case.
    fn from_str(name: &str) -> Result<Mechanism, String> {
        let mut all = Mechanism::WITH_PASSWORD.into_iter();
        all.find(|it| it.name().eq_ignore_ascii_case(name))
            .ok_or_else(|| {
                format!(
                    "{name:?} is not a supported mechanism: choose from SCRAM-SHA-256, \
                     SCRAM-SHA-512, PLAIN"
                )
            })
    }
}

/// Why an exchange has failed. No message quotes what the other side has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum SaslError {
    /// A message doesn't follow the mechanism's grammar.
    #[error("invalid SASL message: {0}")]
    Malformed(&'static str),
    /// The client's proof is wrong, or there is no such user.
    #[error("invalid user name or password")]
    WrongCredentials,
    /// The server doesn't accept the client's token, for this reason.
    #[error("{0}")]
    InvalidToken(&'static str),
    /// The client asks to act as another user.
    #[error("the authorization id differs from the user name")]
    OtherIdentity,
    /// The server's proof is wrong.
    #[error("the broker's signature is invalid: it doesn't know this client's credentials")]
    WrongServer,
}

/// 192 random bits as text that needs no escaping: for nonces, salts and passwords.
pub fn random_token() -> String {
    let mut bytes = [0; 24];
    getrandom::fill(&mut bytes).expect("the operating system has random numbers");
    token(&bytes)
}

fn token(bytes: &[u8; 24]) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

fn text(message: &[u8]) -> Result<&str, SaslError> {
    str::from_utf8(message).map_err(|_| SaslError::Malformed("it isn't UTF-8"))
}
