//! `klamm config`: examines a broker's config without starting the broker.

use std::collections::BTreeMap;

use serde_json::Value;

use klamm_config::Config;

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

/// The keys that have a value, by their full paths.
type Settings = BTreeMap<String, Value>;

pub fn run(Command::Check(args): Command) -> Result<(), CliError> {
    start_logging("warn");
    let mut config = args.file.load()?;
    klamm_node::check(&config).map_err(|error| CliError::failed(error.to_string()))?;
    config.connect.hide_secrets();
    let mut shown = settings(&config)?;
    if args.changed {
        let defaults = settings(&Config::default())?;
        shown.retain(|key, value| defaults.get(key) != Some(value));
    }
    let line = |(key, value)| format!("{key} = {value}");
    args.output
        .print(&shown, || Text::from_iter(shown.iter().map(line)))
}

fn settings(config: &Config) -> Result<Settings, CliError> {
    let tree = serde_json::to_value(config).map_err(|error| CliError::failed(error.to_string()))?;
    let mut settings = Settings::new();
    flatten(&mut Vec::new(), tree, &mut settings);
    Ok(settings)
}

fn flatten(path: &mut Vec<String>, value: Value, settings: &mut Settings) {
    match value {
        Value::Null => {}
        Value::Object(section) => {
            for (name, value) in section {
                path.push(name);
                flatten(path, value, settings);
                path.pop();
            }
        }
        value => drop(settings.insert(path.join("."), value)),
    }
}
