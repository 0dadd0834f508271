//! `klamm server`: runs a broker in this process.

use std::path::PathBuf;

use klamm_node::{self as node, NodeError, Versions};

use super::config_file::ConfigFile;
use super::error::CliError;
use super::output::start_logging;

pub fn failed(error: NodeError) -> CliError {
    CliError::failed(error.to_string())
}

#[derive(Debug, Default, clap::Args)]
pub struct Args {
    #[command(flatten)]
    file: ConfigFile,
    /// Highest metadata version to support, to imitate an earlier build
    #[cfg(feature = "chaos")]
    #[arg(
        long,
        env = "KLAMM_METADATA_VERSION_MAX",
        value_name = "VERSION",
        hide = true
    )]
    metadata_version_max: Option<u16>,
    /// Highest version of the peer protocol to support, to imitate another build
    #[cfg(feature = "chaos")]
    #[arg(
        long,
        env = "KLAMM_LINK_VERSION_MAX",
        value_name = "VERSION",
        hide = true
    )]
    link_version_max: Option<u16>,
}

impl Args {
    #[cfg(not(feature = "chaos"))]
    fn versions(&self) -> Versions {
        Versions::default()
    }

    #[cfg(feature = "chaos")]
    fn versions(&self) -> Versions {
        let Versions {
            metadata_max,
            links,
        } = Versions::default();
        let link_max = self.link_version_max.unwrap_or(*links.end());
        Versions {
            metadata_max: self.metadata_version_max.unwrap_or(metadata_max),
            links: *links.start()..=link_max,
        }
    }
}

/// Runs until SIGTERM or SIGINT, which `node::run` handles.
pub fn run(args: Args) -> Result<(), CliError> {
    // sled and async-raft log internals at `info`.
    start_logging("info,sled=warn,async_raft=warn");
    let config = args.file.load()?;
    node::run(config, args.versions()).map_err(failed)
}

/// Like `klamm server --config FILE`.
pub fn run_with(file: PathBuf) -> Result<(), CliError> {
    let mut args = Args::default();
    args.file.config = Some(file);
    run(args)
}
