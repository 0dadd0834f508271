//! [`Authentication`]: whether a sender knows the shared secret. Comparisons take constant time.

use base64::prelude::{BASE64_STANDARD, Engine};
use hmac::{Hmac, KeyInit, Mac};
use http::header::{AUTHORIZATION, ORIGIN};
use http::{HeaderMap, HeaderName, StatusCode};
use klamm_connect::{ConfigError, Settings};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use super::{Refusal, header_name};

pub enum Authentication {
    None,
    /// Digests are compared, so that the time doesn't tell the secret's length either.
    Token {
        header: HeaderName,
        digest: [u8; 32],
    },
    Hmac {
        header: HeaderName,
        key: Box<Hmac<Sha256>>,
    },
}

/// What remains to be checked when the body has arrived.
pub struct Signature<'a> {
    key: &'a Hmac<Sha256>,
    claimed: Vec<u8>,
}

impl Authentication {
    pub fn new(settings: &Settings) -> Result<Authentication, ConfigError> {
        let header = |default| {
            header_name(
                "auth.header",
                settings.get("auth.header").unwrap_or(default),
            )
        };
        // A secret from a file often ends with a line break.
        match (
            settings.text("auth.type"),
            settings.text("auth.secret").trim_end_matches(['\r', '\n']),
        ) {
            ("none", "") if settings.get("auth.header").is_none() => Ok(Authentication::None),
            ("none", _) => Err(ConfigError::new(
                "auth.type",
                "must be token or hmac if auth.secret or auth.header is set",
            )),
            (kind, "") => Err(ConfigError::new(
                "auth.secret",
                format!("auth.type {kind} requires this key"),
            )),
            ("token", secret) => Ok(Authentication::Token {
                header: header("authorization")?,
                digest: Sha256::digest(secret).into(),
            }),
            (_, secret) => Ok(Authentication::Hmac {
                header: header("x-hub-signature-256")?,
                key: Box::new(
                    Hmac::new_from_slice(secret.as_bytes()).expect("HMAC takes keys of any length"),
                ),
            }),
        }
    }

    /// The header that must not be stored.
    pub fn secret_header(&self) -> Option<&HeaderName> {
        match self {
            Authentication::Token { header, .. } => Some(header),
            _ => None,
        }
    }

    /// Checks as much as the headers allow.
    pub fn check(&self, headers: &HeaderMap) -> Result<Option<Signature<'_>>, Refusal> {
        let value = |name| {
            headers
                .get(name)
                .map(|it| it.as_bytes())
                .ok_or_else(|| unauthorized(format!("the header {name} is missing")))
        };
        match self {
            // Otherwise any web page could write through its visitor's browser, even to loopback.
            Authentication::None if headers.contains_key(ORIGIN) => Err(Refusal::new(
                StatusCode::FORBIDDEN,
                "requests from web pages need an auth.type",
            )),
            Authentication::None => Ok(None),
            Authentication::Token { header, digest } => {
                let token = if header == AUTHORIZATION {
                    without_prefix(value(header)?, "bearer ")
                } else {
                    value(header)?
                };
                match bool::from(Sha256::digest(token)[..].ct_eq(digest)) {
                    true => Ok(None),
                    false => Err(unauthorized(format!("the token in {header} is wrong"))),
                }
            }
            Authentication::Hmac { header, key } => {
                let text = without_prefix(value(header)?, "sha256=");
                match hex::decode(text)
                    .ok()
                    .or_else(|| BASE64_STANDARD.decode(text).ok())
                {
                    Some(claimed) if claimed.len() == Sha256::output_size() => {
                        Ok(Some(Signature { key, claimed }))
                    }
                    _ => Err(unauthorized(format!(
                        "{header} must be an HMAC-SHA256 in hexadecimal or base64"
                    ))),
                }
            }
        }
    }
}

impl Signature<'_> {
    /// `body` is as it was sent, before decompression.
    pub fn verify(self, body: &[u8]) -> Result<(), Refusal> {
        let verified = self
            .key
            .clone()
            .chain_update(body)
            .verify_slice(&self.claimed);
        verified.map_err(|_| unauthorized("the signature doesn't match the body".into()))
    }
}

fn unauthorized(cause: String) -> Refusal {
    Refusal::new(StatusCode::UNAUTHORIZED, cause)
}

/// The prefix may be missing, or in any letter case.
fn without_prefix<'a>(value: &'a [u8], prefix: &str) -> &'a [u8] {
    match value.split_at_checked(prefix.len()) {
        Some((start, rest)) if start.eq_ignore_ascii_case(prefix.as_bytes()) => {
            rest.trim_ascii_start()
        }
        _ => value,
    }
}
