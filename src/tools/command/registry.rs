//! `--registry`, for every command that talks to a schema registry.

use klamm_serdes::RegistryClient;

use crate::error::CliError;
use crate::profile::Profile;

#[derive(Clone, Debug, clap::Args)]
pub struct RegistryAddress {
    /// Address of a schema registry; every broker has one. If you give several, separated by commas, the first that
    /// answers is used [default: the profile's, or http://127.0.0.1:8081; https:// with TLS]
    #[arg(long, env = "KLAMM_REGISTRY", value_name = "URL")]
    registry: Option<String>,
}

impl RegistryAddress {
    /// A client with this profile's certificates, and its password or token.
    pub fn client(&self, profile: &Profile) -> Result<RegistryClient, CliError> {
        Ok(profile.http_endpoint(self.registry.as_deref())?.into())
    }
}
