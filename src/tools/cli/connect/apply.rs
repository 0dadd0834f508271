//! `klamm connect apply`: creates connectors, or replaces their configs.

use std::path::PathBuf;

use klamm_model::plural;
use klamm_rest::RestError;

use super::client::ConnectClient;
use super::definition::{Definition, Overrides};
use super::{Target, status};
use crate::error::CliError;
use crate::output::{print, warn};

/// Create connectors, or replace their configs, and wait until they run
///
/// A file has the JSON that Kafka Connect takes, with or without the outer "name" and "config", or the properties of a
/// standalone worker's connector. Nothing is changed unless all configs are valid.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// One file for each connector; - is stdin. Without a file, the config consists of the --set options
    #[arg(value_name = "FILE", required_unless_present = "set")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    overrides: Overrides,
    /// Only check the configs
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

pub async fn run(args: &Args) -> Result<(), CliError> {
    let mut definitions = args
        .files
        .iter()
        .map(|file| Definition::read(file))
        .collect::<Result<Vec<_>, _>>()?;
    if definitions.is_empty() {
        definitions.push(Definition::default());
    }
    let client = args.target.client()?;
    for (index, definition) in definitions.iter_mut().enumerate() {
        args.overrides.apply(&mut definition.config);
        match (validate(&client, definition).await, args.files.get(index)) {
            (Err(CliError::Usage(reason)), Some(file)) => {
                return Err(CliError::Usage(format!("{}: {reason}", file.display())));
            }
            (validated, _) => validated?,
        }
    }
    for definition in &definitions {
        let name = definition.required("name")?;
        match args.dry_run {
            true => print(&format!("the config of connector {name} is valid"))?,
            false => store(&client, name, definition).await?,
        }
    }
    for definition in definitions.iter().filter(|_| !args.dry_run) {
        status::wait_for(&client, definition.required("name")?, status::SETTLED).await?;
    }
    Ok(())
}

/// Prints each error of the config on a line of its own.
pub async fn validate(client: &ConnectClient, definition: &Definition) -> Result<(), CliError> {
    let (name, class) = (
        definition.required("name")?,
        definition.required("connector.class")?,
    );
    let errors = client.validate(class, &definition.config).await?;
    errors.iter().for_each(|error| warn(error));
    match errors.len() {
        0 => Ok(()),
        count => Err(CliError::failed(format!(
            "the config of connector {name} has {}",
            plural(count, "error")
        ))),
    }
}

async fn store(
    client: &ConnectClient,
    name: &str,
    definition: &Definition,
) -> Result<(), RestError> {
    if let Some(state) = &definition.initial_state {
        match client.create(name, &definition.config, state).await {
            Err(RestError::Refused(409, _)) => {}
            created => return created,
        }
    }
    client.put_config(name, &definition.config).await
}
