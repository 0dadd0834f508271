//! A user's new password, and the files with which its clients log in.

use std::path::{Component, Path, PathBuf};

use klamm_protocol::sasl::random_token;

use crate::client_files;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::profile::{Profile, read_password};

#[derive(Debug, clap::Args)]
pub struct LoginArgs {
    /// Read the user's password from this file [default: a random one]
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
    /// The directory for the client files, which contain the password [default: ./NAME]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

/// A password that isn't set yet, and a directory without client files.
pub struct Login {
    profile: Profile,
    dir: PathBuf,
}

impl LoginArgs {
    /// The user gets the addresses and the CA of the caller's profile, but nothing that identifies the caller.
    pub fn prepare(&self, user: &str, bootstrap: &Bootstrap) -> Result<Login, CliError> {
        let dir = match &self.out {
            Some(dir) => dir.clone(),
            None => default_dir(user)?,
        };
        client_files::check_free(&dir)?;
        let password = match self.new_password_file.as_deref() {
            Some(file) => read_password(Some(file), "New password: ")?,
            None => random_token(),
        };
        if password.trim() != password {
            return Err(CliError::failed(
                "the password begins or ends with a space, which kcat would drop",
            ));
        }
        let profile = Profile {
            bootstrap: Some(bootstrap.addresses()?.to_owned()),
            username: Some(user.to_owned()),
            password: Some(password),
            ..bootstrap.profile()?.without_identity()
        };
        Ok(Login { profile, dir })
    }
}

impl Login {
    pub fn password(&self) -> &str {
        self.profile.password.as_deref().unwrap_or_default()
    }

    pub fn write_files(&self) -> Result<(), CliError> {
        client_files::write(&self.dir, &self.profile)
    }
}

/// Fails for a name such as `..` or `a/b`, which would put the files somewhere else.
fn default_dir(user: &str) -> Result<PathBuf, CliError> {
    match Path::new(user).components().next() {
        Some(Component::Normal(first)) if first == user => Ok(user.into()),
        _ => Err(CliError::Usage(format!(
            "{user:?} can't be the name of a directory: choose one with --out"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_name_becomes_a_directory() {
        assert_eq!(default_dir("CN=shop.1").unwrap(), Path::new("CN=shop.1"));
        for name in [".", "..", "../a", "/a", "a/b", "a/"] {
            assert!(default_dir(name).is_err(), "{name}");
        }
    }
}
