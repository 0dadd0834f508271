//! `klamm config log-level`: shows and changes what running brokers log.

use klamm_client::{Admin, ClientError, ConfigChange, ConfigScope};
use klamm_config::log_levels::{self, ROOT};
use klamm_inspect::brokers;
use klamm_model::BrokerId;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;

use super::chosen_brokers;
use super::show::settings_of_brokers;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Table, joined, or_dash};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// trace, debug, info, warn, error or off: for everything, or for a logger or a module in it, as in
    /// klamm_actors::peer=debug
    #[arg(value_name = "[LOGGER=]LEVEL", value_delimiter = ',')]
    levels: Vec<String>,
    /// Return to the levels with which the brokers have started
    #[arg(long, conflicts_with = "levels")]
    reset: bool,
    /// Only this broker [default: all that run]
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let ids = chosen_brokers(&admin, args.broker).await?;
    if args.reset || !args.levels.is_empty() {
        let failed = brokers::ask(&ids, |id| alter(&admin, id, &args))
            .await
            .missing;
        if let Some(reason) = failed.values().next() {
            let ids = joined(&Vec::from_iter(failed.keys()));
            return Err(CliError::failed(format!(
                "can't change the levels of broker {ids}: {reason}"
            )));
        }
    }
    let levels = settings_of_brokers(&admin, &ids, ConfigScope::Loggers).await?;
    args.output.print(&levels, || {
        Table::new(&levels)
            .left("LOGGER", |it| &it.name)
            .left("LEVEL", |it| or_dash(it.value.as_ref()))
            .left("BROKERS", |it| joined(&it.brokers))
            .text()
    })
}

async fn alter(admin: &Admin, broker: BrokerId, args: &Args) -> Result<(), ClientError> {
    let scope = ConfigScope::Loggers(broker);
    let mut changes = Vec::from_iter(args.levels.iter().map(|it| new_level(it)));
    if args.reset {
        let loggers = admin.describe_configs_of(&scope).await?.into_iter();
        changes.extend(loggers.map(|it| (it.name, AlterConfigOp::Delete, None)));
    }
    admin.alter_configs_of(&scope, &changes).await
}

fn new_level(text: &str) -> ConfigChange {
    let (logger, level) = text.split_once('=').unwrap_or((ROOT, text));
    (
        log_levels::by_crate(logger.trim()),
        AlterConfigOp::Set,
        Some(level.to_owned()),
    )
}
