//! `klamm man`: writes the manual pages.

use std::fs;
use std::path::PathBuf;

use clap::CommandFactory;

use crate::error::CliError;

/// Write a manual page for each command into a directory
///
/// The packages install them. To read one without that: klamm man pages && man -l pages/klamm-consume.1
#[derive(Debug, clap::Args)]
pub struct Args {
    /// It is created if it doesn't exist
    directory: PathBuf,
}

pub fn run(Args { directory }: Args) -> Result<(), CliError> {
    let written = fs::create_dir_all(&directory)
        .and_then(|()| clap_mangen::generate_to(crate::Cli::command(), &directory));
    written.map_err(|error| CliError::io(directory.display().to_string(), error))
}
