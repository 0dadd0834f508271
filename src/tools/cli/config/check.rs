//! `klamm config check`: examines a broker's config without starting the broker.

use klamm_config::without_defaults;

use crate::config_file::ConfigFile;
use crate::error::CliError;
use crate::output::{Output, Text, start_logging};

#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    file: ConfigFile,
    /// Print only the settings that differ from their defaults
    #[arg(long)]
    changed: bool,
    #[command(flatten)]
    output: Output,
}

pub fn run(args: Args) -> Result<(), CliError> {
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
