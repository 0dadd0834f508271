//! `--registry`, for every command that talks to a schema registry.

use std::path::Path;

use klamm_serdes::{RegistryClient, SchemaType};

use crate::error::CliError;
use crate::profile::Profile;

/// What a subject's new versions can be required to be compatible with.
pub const LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];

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

/// The format of the schema in a file, by its extension.
pub fn type_of_file(file: &Path) -> SchemaType {
    let extension = file.extension().map(|text| text.to_ascii_lowercase());
    match extension.as_ref().and_then(|text| text.to_str()) {
        Some("proto") => SchemaType::Protobuf,
        Some("json") => SchemaType::Json,
        _ => SchemaType::Avro,
    }
}
