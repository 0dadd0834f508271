//! A token in a file, which another program may replace before the token expires.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::ClientError;
use klamm_model::lock;
use klamm_protocol::sasl::Credentials;
use klamm_protocol::sasl::oauth::TOKEN_BYTES_MAX;

/// Leaves room for white space around the token.
const FILE_BYTES_MAX: usize = TOKEN_BYTES_MAX + 1024;
/// `{"` in base64.
const JWT_START: &str = "eyJ";

struct TokenFile {
    path: PathBuf,
    /// For the moments in which the file is missing or empty, since it is being replaced.
    last: Mutex<String>,
}

impl TokenFile {
    fn open(path: &Path) -> Result<TokenFile, ClientError> {
        Ok(TokenFile {
            last: Mutex::new(read_token(path)?),
            path: path.to_owned(),
        })
    }

    fn latest(&self) -> String {
        let mut last = lock(&self.last);
        match read_token(&self.path) {
            Ok(token) => *last = token,
            Err(error) => log::info!("using the previous token: {error}"),
        }
        last.clone()
    }
}

/// Fails if the file has no token now.
pub(crate) fn credentials(path: &Path) -> Result<Credentials, ClientError> {
    let file = TokenFile::open(path)?;
    Ok(Credentials::tokens_from(move || file.latest()))
}

/// The token in a file, without the white space around it.
pub fn read_token(path: impl AsRef<Path>) -> Result<String, ClientError> {
    let path = path.as_ref();
    if path.to_string_lossy().starts_with(JWT_START) && !path.exists() {
        let reason = "expected the path of a token file, but got a token";
        return Err(ClientError::Invalid(reason.into()));
    }
    let invalid = |reason: String| ClientError::Invalid(format!("{}: {reason}", path.display()));
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| (file.take(FILE_BYTES_MAX as u64 + 1)).read_to_end(&mut bytes))
        .map_err(|error| invalid(error.to_string()))?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(invalid("the file is too large for a token".into()));
    }
    // A token is ASCII, of which every second byte in UTF-16 is zero.
    if bytes.len() > 2 && bytes[2..].chunks(2).all(|unit| unit.contains(&0)) {
        return Err(invalid("it is UTF-16: save it as UTF-8".into()));
    }
    let text = String::from_utf8_lossy(&bytes);
    let token = parse_token(&text).map_err(|error| invalid(error.to_string()))?;
    Ok(token.to_owned())
}

/// The token in a text, without the white space around it. The error doesn't quote the text.
pub fn parse_token(text: &str) -> Result<&str, ClientError> {
    let token = text.trim_start_matches('\u{feff}').trim();
    let is_word = token.bytes().all(|it| it.is_ascii_graphic());
    match is_word && (1..=TOKEN_BYTES_MAX).contains(&token.len()) {
        true => Ok(token),
        false => Err(ClientError::Invalid(format!(
            "a token must be one word of 1 to {TOKEN_BYTES_MAX} ASCII characters"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_in_place_of_its_file_is_not_quoted() {
        let error = read_token("eyJhbGciOiJIUzI1NiJ9.e30.secret").unwrap_err();
        assert!(!error.to_string().contains("secret"), "{error}");
    }

    #[test]
    fn a_token_is_one_word() {
        assert_eq!(parse_token("\u{feff}a.b.c\r\n"), Ok("a.b.c"));
        let overlong = "t".repeat(TOKEN_BYTES_MAX + 1);
        for text in ["", "\n", "Bearer a.b.c", "a.b\x01c", "a\0.\0", &overlong] {
            assert!(parse_token(text).is_err(), "{text:?}");
        }
    }
}
