//! `klamm config`: examines a broker's config without starting the broker.

use klamm_config::without_defaults;

use super::error::CliError;
use super::output::{start_logging, Output, Text};
use super::server::ConfigFile;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Check the config file and the environment as a start would, and print the effective settings. Secrets are
    /// hidden
    Check(Check),
}

#[derive(Debug, clap::Args)]
pub struct Check {
    #[command(flatten)]
    file: ConfigFile,
    /// Print only the settings that differ from their defaults
    #[arg(long)]
    changed: bool,
    #[command(flatten)]
    output: Output,
}

pub fn run(Command::Check(args): Command) -> Result<(), CliError> {
    start_logging("warn");
    let mut config = args.file.load()?;
    klamm_node::check(&config).map_err(|error| CliError::failed(error.to_string()))?;
    config.connect.hide_secrets();
    let shown = match config.settings()? {
        all if args.changed => without_defaults(all),
        all => all,
    };
    let line = |(key, value)| format!("{key} = {value}");
    args.output
        .print(&shown, || Text::from_iter(shown.iter().map(line)))
}
