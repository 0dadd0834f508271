//! PLAIN (RFC 4616): one message with the user's name and password.

use super::{SaslError, text};

/// The client's message.
pub fn message(user: &str, password: &str) -> Vec<u8> {
    format!("\0{user}\0{password}").into_bytes()
}

/// The user's name and password.
pub fn parse(message: &[u8]) -> Result<(&str, &str), SaslError> {
    let fields: Vec<&str> = text(message)?.splitn(4, '\0').collect();
    match fields[..] {
        [_, "", _] | [_, _, ""] => Err(SaslError::Malformed("the name or the password is empty")),
        [identity, user, password] if identity.is_empty() || identity == user => {
            Ok((user, password))
        }
        [_, _, _] => Err(SaslError::OtherIdentity),
        _ => Err(SaslError::Malformed("PLAIN needs three fields")),
    }
}
