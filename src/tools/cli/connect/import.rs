//! `klamm connect import`: takes over a stopped connector from Java's workers, at its position.

use std::path::PathBuf;

use klamm_rest::{Endpoint, Method};

use super::client::{Config, ConnectClient, Offsets};
use super::definition::{Definition, Overrides, parse_properties, read_input};
use super::{Url, apply, java_topics, status};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{print_with, warn};

/// A connector that doesn't name one of these uses its worker's, with the worker's settings for it.
const CONVERTERS: [&str; 3] = ["key.converter", "value.converter", "header.converter"];

/// Take over a stopped connector from Java's workers, at its position
///
/// It reads the connector's config and offsets from a running worker (--from), or else from the workers' topics in this
/// cluster. The connector must be stopped there, or all workers shut down, and it must stay so.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The connector's name
    pub name: String,
    /// The workers' .properties file, which names their default converters and their topics
    #[arg(long, value_name = "FILE")]
    worker_config: PathBuf,
    /// Address of a worker's REST API
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// Confirm that all workers are shut down, if their topics were mirrored and the connector wasn't stopped
    #[arg(long, conflicts_with = "from")]
    pub workers_down: bool,
    #[command(flatten)]
    overrides: Overrides,
    /// Only check the config, and print the offsets
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    url: Url,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

/// What Java's workers know about a connector.
pub struct Exported {
    pub config: Config,
    /// `None` for a sink whose consumer group is in this cluster.
    pub offsets: Option<Offsets>,
    pub is_sink: bool,
}

pub async fn run(args: &Args) -> Result<(), CliError> {
    let worker = parse_properties(&read_input(&args.worker_config)?);
    let worker = worker.map_err(|reason| {
        CliError::failed(format!("{}: {reason}", args.worker_config.display()))
    })?;
    let mut exported = match &args.from {
        Some(address) => ask_worker(address, &args.name).await?,
        None => java_topics::export(&args.bootstrap.connect().await?, &worker, args).await?,
    };
    inherit_converters(&mut exported.config, &worker);
    exported.config.remove("offsets.storage.topic");
    args.overrides.apply(&mut exported.config);
    exported
        .config
        .insert("name".into(), Some(args.name.clone()));

    let client = args.url.client(&args.bootstrap.security)?;
    let definition = Definition {
        config: exported.config.clone(),
        initial_state: None,
    };
    apply::validate(&client, &definition).await?;
    if args.dry_run {
        return print_with(|out| out.pretty_json(&exported.offsets));
    }
    client
        .create(&args.name, &exported.config, "STOPPED")
        .await?;
    if let Err(error) = take_position(&client, &args.name, &exported).await {
        // Resumed by hand, it would start at the wrong position.
        if let Err(error) = client.act(Method::DELETE, &args.name, &[], "").await {
            warn(&format!(
                "delete the incomplete connector {}: {error}",
                args.name
            ));
        }
        return Err(error);
    }
    client.act(Method::PUT, &args.name, &["resume"], "").await?;
    status::wait_for(&client, &args.name, &["RUNNING"]).await
}

async fn ask_worker(address: &str, name: &str) -> Result<Exported, CliError> {
    // This cluster's password and certificates aren't meant for it.
    let worker = ConnectClient(Endpoint {
        addresses: address.into(),
        ..Endpoint::default()
    });
    let status = worker.status(name).await?;
    if status.connector.state != "STOPPED" || !status.tasks.is_empty() {
        return Err(CliError::failed(format!(
            "connector {name} isn't stopped at {address}; stop it with `klamm connect stop --url {address}`"
        )));
    }
    Ok(Exported {
        config: worker.config(name).await?,
        offsets: Some(worker.offsets(name).await?),
        is_sink: status.kind == "sink",
    })
}

fn inherit_converters(config: &mut Config, worker: &Config) {
    for converter in CONVERTERS {
        if config.get(converter).is_none_or(Option::is_none) {
            let is_its_key =
                |key: &str| key == converter || key.starts_with(&format!("{converter}."));
            config.retain(|key, _| !is_its_key(key));
            config.extend(
                worker
                    .clone()
                    .into_iter()
                    .filter(|(key, _)| is_its_key(key)),
            );
        }
    }
}

async fn take_position(
    client: &ConnectClient,
    name: &str,
    exported: &Exported,
) -> Result<(), CliError> {
    let Some(wanted) = &exported.offsets else {
        let has_offsets = !client.offsets(name).await?.offsets.is_empty();
        return has_offsets.then_some(()).ok_or_else(|| {
            CliError::failed(format!(
                "the consumer group of connector {name} has no offsets in this cluster; \
                 copy it with `klamm mirror`, or start from the beginning with `klamm \
                 connect apply`"
            ))
        });
    };
    if exported.is_sink {
        // Offsets of another cluster would skip or repeat records, so they are only compared.
        let here = client.offsets(name).await?.offsets;
        let is_same =
            here.len() == wanted.offsets.len() && here.iter().all(|it| wanted.offsets.contains(it));
        return is_same.then_some(()).ok_or_else(|| {
            CliError::failed(format!(
                "the consumer group of connector {name} has other offsets in this cluster; \
                 copy its topics and its group with `klamm mirror` first"
            ))
        });
    }
    // An earlier connector of this name may have left some.
    client.act(Method::DELETE, name, &["offsets"], "").await?;
    if !wanted.offsets.is_empty() {
        client.alter_offsets(name, wanted).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_converter_comes_with_the_settings_of_whoever_names_it() {
        let worker = "key.converter=A\nkey.converter.x=1\nvalue.converter=B\nvalue.converter.x=2\ngroup.id=g";
        let mut config = parse_properties("key.converter.y=3\nvalue.converter=C").unwrap();
        inherit_converters(&mut config, &parse_properties(worker).unwrap());
        assert_eq!(
            config,
            parse_properties("key.converter=A\nkey.converter.x=1\nvalue.converter=C").unwrap()
        );
    }
}
