//! `klamm config import`: prints the TOML that stands for the settings of a Kafka broker.

use std::path::PathBuf;

use klamm_config::{Config, ConfigError, SECRET_BYTES_MIN, environment, to_toml};

use crate::config_file::{KAFKA_ENV_VARIABLE, read_properties, translate};
use crate::error::CliError;
use crate::output::{Text, print_text, warn};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Kafka's server.properties
    #[arg(required_unless_present = "kafka_env")]
    file: Option<PathBuf>,
    /// Also read the variables of Kafka's container images, such as KAFKA_LISTENERS
    #[arg(long, env = KAFKA_ENV_VARIABLE, value_parser = clap::builder::BoolishValueParser::new())]
    kafka_env: bool,
}

pub fn run(args: Args) -> Result<(), CliError> {
    let of_file = args.file.as_deref().map(read_properties).transpose()?;
    let translation = translate(of_file, &environment().collect(), args.kafka_env)?;
    translation.notices.iter().for_each(|notice| warn(notice));
    let toml = to_toml(&translation.settings);
    print_text(&Text::from_iter(toml.lines().map(str::to_owned)))?;
    let is_secret = |key: &String| {
        key.ends_with("_password") || key.starts_with("listeners.") && key.ends_with(".users")
    };
    if translation.settings.keys().any(is_secret) {
        warn("this config has passwords, so keep it private");
    }
    let mut checked = Config::parse(Some(&toml), environment());
    if let Err(error @ ConfigError::Value { key, .. }) = &checked
        && key == "cluster.secret"
    {
        warn(&translation.explain(error));
        checked = Config::parse(
            Some(&toml),
            environment().chain([(Config::variable(key), "x".repeat(SECRET_BYTES_MIN))]),
        );
    }
    let config = checked.map_err(|error| CliError::failed(translation.explain(&error)))?;
    klamm_node::check_defaults(&config).map_err(crate::server::failed)
}
