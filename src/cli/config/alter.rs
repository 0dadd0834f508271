//! `klamm config set` and `reset`.

use klamm_client::ConfigChange;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;

use super::show::{find, settings_of};
use super::Owner;
use crate::choices::setting;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{joined, or_dash, print, warn};

#[derive(Debug, clap::Args)]
pub struct Set {
    /// The new values, as in log.retention.ms=30d or log.segment.bytes=64MiB
    #[arg(required = true, value_name = "NAME=VALUE", value_parser = setting)]
    settings: Vec<(String, String)>,
    #[command(flatten)]
    owner: Owner,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Reset {
    /// The settings to reset
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    owner: Owner,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn set(args: Set) -> Result<(), CliError> {
    let set = |(name, value)| (name, AlterConfigOp::Set, Some(value));
    let changes = Vec::from_iter(args.settings.into_iter().map(set));
    alter(&args.bootstrap, &args.owner, &changes).await
}

pub async fn reset(args: Reset) -> Result<(), CliError> {
    let reset = |name| (name, AlterConfigOp::Delete, None);
    let changes = Vec::from_iter(args.names.into_iter().map(reset));
    alter(&args.bootstrap, &args.owner, &changes).await
}

async fn alter(
    bootstrap: &Bootstrap,
    owner: &Owner,
    changes: &[ConfigChange],
) -> Result<(), CliError> {
    let admin = bootstrap.admin().await?;
    // They only improve the messages. The settings of a broker that is down can be changed too.
    let settings = settings_of(&admin, owner).await.unwrap_or_default();
    for (name, ..) in changes {
        if !settings.is_empty() && find(&settings, name)?.read_only {
            return Err(CliError::failed(format!(
                "{name} can't be changed at run time; `klamm config show` lists the settings that can"
            )));
        }
    }
    let scope = owner.scope();
    admin.alter_configs_of(&scope, changes).await?;
    for (name, _, value) in changes {
        print(&match value {
            Some(value) => format!("set {name}={value} for {scope}"),
            None => format!("reset {name} for {scope}"),
        })?;
        let overrides = settings
            .iter()
            .filter(|it| it.name == *name && it.source == "broker");
        for kept in overrides.filter(|_| owner.broker.is_none()) {
            let (value, brokers) = (or_dash(kept.value.as_ref()), joined(&kept.brokers));
            warn(&format!(
                "{name} stays {value} on broker {brokers}, until you reset it with --broker"
            ));
        }
    }
    Ok(())
}
