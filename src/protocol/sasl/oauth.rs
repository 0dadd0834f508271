//! OAUTHBEARER (RFC 7628, KIP-255): one message with a bearer token. `^A` is the byte 1.
//!
//! ```text
//! client: n,,^Aauth=Bearer token^A^A
//! server: nothing, if it accepts the token
//! ```
//!
//! Otherwise the server sends [`REFUSAL`] without an error code, the client answers [`ACKNOWLEDGEMENT`], and only then
//! does the login fail.

use super::scram::unescape;
use super::{SaslError, text};

/// The server's answer to a token that it doesn't accept.
pub const REFUSAL: &[u8] = br#"{"status":"invalid_token"}"#;
/// The client's answer to a refusal.
pub const ACKNOWLEDGEMENT: &[u8] = b"\x01";
/// The maximum size of a token.
pub const TOKEN_BYTES_MAX: usize = 15 * 1024;
/// The most roles of a token.
pub const TOKEN_ROLES_MAX: usize = 256;

const SEPARATOR: char = '\x01';

/// The client's first message.
pub fn client_message(token: &str) -> Vec<u8> {
    format!("n,,{SEPARATOR}auth=Bearer {token}{SEPARATOR}{SEPARATOR}").into_bytes()
}

/// The client's first message as the server reads it. It has no `Debug`, since the token is a secret.
pub struct ClientMessage<'a> {
    /// The authorization id: the user that the client expects to be.
    pub identity: Option<String>,
    /// Not verified yet.
    pub token: &'a str,
}

impl ClientMessage<'_> {
    /// Extensions (KIP-342) are ignored.
    pub fn parse(message: &[u8]) -> Result<ClientMessage<'_>, SaslError> {
        let parts: Vec<&str> = text(message)?.splitn(3, ',').collect();
        let ["n" | "y", identity, pairs] = parts[..] else {
            return Err(SaslError::Malformed("it must begin with \"n,\""));
        };
        let identity = match identity.strip_prefix("a=") {
            // Kafka's clients don't escape it.
            Some(name) => Some(unescape(name).unwrap_or_else(|_| name.to_owned())),
            None if identity.is_empty() => None,
            None => return Err(SaslError::Malformed("the authorization id lacks \"a=\"")),
        };
        let pairs = pairs.strip_prefix(SEPARATOR);
        let pairs = pairs.and_then(|pairs| pairs.strip_suffix("\x01\x01"));
        let pairs = pairs.ok_or(SaslError::Malformed("a separator is missing"))?;
        let mut values = pairs
            .split(SEPARATOR)
            .filter_map(|it| it.strip_prefix("auth="));
        let token = match (values.next(), values.next()) {
            (Some(value), None) => bearer_token(value),
            _ => None,
        };
        Ok(ClientMessage {
            identity: identity.filter(|name| !name.is_empty()),
            token: token.ok_or(SaslError::Malformed("it needs one \"auth=Bearer TOKEN\""))?,
        })
    }
}

/// The token in `Bearer TOKEN` (RFC 6750), which is also the value of HTTP's header Authorization.
pub fn bearer_token(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim_matches(' ');
    (scheme.eq_ignore_ascii_case("Bearer") && !token.is_empty()).then_some(token)
}
