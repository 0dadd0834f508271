//! `klamm server`: runs a broker in this process.

use std::path::PathBuf;

use klamm_config::{Config, DirectIo, FlushPolicy};
use klamm_node::{self as node, NodeError, StoppedNode, Versions};
use klamm_platform::platform;

use super::error::CliError;
use super::output::start_logging;

#[derive(Debug, Default, clap::Args)]
pub struct ConfigFile {
    /// Configuration file in TOML; config/klamm.toml documents every key. Environment variables
    /// named KLAMM__SECTION__KEY override it. Without a file the defaults apply: data in ./data,
    /// clients connect to 127.0.0.1:7070
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl ConfigFile {
    /// Reads the file and the environment, and warns of probable mistakes.
    pub fn load(&self) -> Result<Config, CliError> {
        let config = Config::load(self.config.as_deref())?;
        for (name, _) in std::env::vars_os() {
            let name = name.to_string_lossy();
            if let Some(intended) = Config::intended_variable(&name) {
                log::warn!("ignoring the environment variable {name}: did you mean {intended}?");
            }
        }
        let data_dir = config.node.data_dir.to_string_lossy();
        if data_dir.contains(",/") {
            log::warn!(
                "node.data_dir looks like a list, but it is used as a single directory: \"{data_dir}\""
            );
        }
        warn_of_disk_settings(&config);
        Ok(config)
    }

    /// Opens the data directory that the config names.
    pub fn stopped_node(&self) -> Result<StoppedNode, CliError> {
        start_logging("warn");
        StoppedNode::open(self.load()?).map_err(failed)
    }
}

pub fn failed(error: NodeError) -> CliError {
    CliError::failed(error.to_string())
}

#[derive(Debug, Default, clap::Args)]
pub struct Args {
    #[command(flatten)]
    file: ConfigFile,
    /// Highest metadata version to support, to imitate an earlier build
    #[cfg(feature = "chaos")]
    #[arg(long, env = "KLAMM_METADATA_VERSION_MAX", value_name = "VERSION")]
    metadata_version_max: Option<u16>,
    /// Highest version of the peer protocol to support, to imitate another build
    #[cfg(feature = "chaos")]
    #[arg(long, env = "KLAMM_LINK_VERSION_MAX", value_name = "VERSION")]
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

fn warn_of_disk_settings(Config { log, .. }: &Config) {
    if log.direct_io == DirectIo::Always && log.flush == FlushPolicy::Os {
        log::warn!(r#"log.direct_io = "always" has no effect with log.flush = "os""#);
    }
    let cache_bytes = log.tail_cache_bytes as u64;
    if let Some(memory) = platform().memory_bytes().filter(|it| cache_bytes > it / 2) {
        log::warn!(
            "log.tail_cache_bytes is more than half of the {} MiB of memory",
            memory >> 20
        );
    }
}
