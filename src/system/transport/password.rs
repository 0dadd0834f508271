//! The passwords of a server's files.

use std::path::{Path, PathBuf};

use super::file::read_bytes;
use super::{TlsError, TlsFile};

/// The password of a PKCS#12 file or an encrypted key.
#[derive(Clone)]
#[non_exhaustive]
pub enum Password {
    /// The password itself.
    Text(String),
    /// A file that contains only the password. It is read together with the file that it protects.
    File(PathBuf),
}

impl Password {
    fn text(&self) -> Result<String, TlsError> {
        match self {
            Password::Text(text) => Ok(text.clone()),
            Password::File(path) => match String::from_utf8(read_bytes(path)?) {
                Ok(text) => Ok(text.trim_end_matches(['\r', '\n']).to_owned()),
                Err(_) => Err(TlsError::in_file(path, "it isn't UTF-8")),
            },
        }
    }
}

/// The passwords of [`ServerFiles`](super::ServerFiles). By default there are none.
#[derive(Clone, Default)]
pub struct ServerPasswords {
    /// The password of the certificate and its key.
    pub key: Option<Password>,
    /// The password of the CA file for client certificates.
    pub client_authorities: Option<Password>,
}

pub(crate) fn read_with(path: &Path, password: &Option<Password>) -> Result<TlsFile, TlsError> {
    let file = TlsFile::read(path)?;
    match password {
        Some(password) => Ok(file.with_password(password.text()?)),
        None => Ok(file),
    }
}
