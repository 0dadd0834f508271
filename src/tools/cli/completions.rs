//! `klamm completions`: prints a completion script for a shell.

use clap::CommandFactory;
use clap_complete::Shell;

use crate::error::CliError;
use crate::output::print_document;

/// Print a shell completion script
///
/// For bash: klamm completions bash > /etc/bash_completion.d/klamm
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The shell to print the script for
    shell: Shell,
}

pub fn run(args: Args) -> Result<(), CliError> {
    // Into memory first: `generate` panics when a write fails, as it does into a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut crate::Cli::command(), "klamm", &mut script);
    print_document(&String::from_utf8_lossy(&script))
}
