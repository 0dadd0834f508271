//! `klamm config`: the config file, and the settings that can be changed while brokers run.

mod alter;
mod check;
mod import;
mod log_level;
mod show;

use klamm_client::{Admin, ConfigScope};
use klamm_model::BrokerId;

use super::block_on;
use super::error::CliError;
use super::output::warn;

pub use show::source_name;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Check the config file and the environment as a start would, and print their settings. Secrets are hidden
    Check(check::Args),
    /// Print the TOML that stands for Kafka's server.properties, or for the variables of its images
    Import(import::Args),
    /// Show the settings of brokers or of a group that can be changed at run time
    #[command(visible_aliases = ["get", "ls"], aliases = ["list", "describe"])]
    Show(show::Args),
    /// Change settings of all brokers, of one, of a group, or of a subscription to client metrics
    ///
    /// They take effect without a restart, last, and override the config files. The defaults of topics also apply to
    /// existing topics that have no value of their own.
    Set(alter::Set),
    /// Remove what `set` has set
    Reset(alter::Reset),
    /// Show the brokers' log levels, or change them until the brokers restart
    LogLevel(log_level::Args),
}

/// Whose settings are meant.
#[derive(Debug, clap::Args)]
struct Owner {
    /// Only this broker [default: all brokers]
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// This consumer group instead of the brokers. Members of the classic protocol choose their own timeouts
    #[arg(short, long, conflicts_with = "broker")]
    group: Option<String>,
    /// This subscription to the metrics of clients instead of the brokers
    #[arg(long, value_name = "SUBSCRIPTION", conflicts_with_all = ["broker", "group"])]
    client_metrics: Option<String>,
}

impl Owner {
    fn scope(&self) -> ConfigScope {
        match (&self.group, &self.client_metrics, self.broker) {
            (Some(group), ..) => ConfigScope::Group(group.clone()),
            (_, Some(name), _) => ConfigScope::ClientMetrics(name.clone()),
            (.., Some(id)) => ConfigScope::Broker(BrokerId(id)),
            _ => ConfigScope::AllBrokers,
        }
    }

    fn is_brokers(&self) -> bool {
        self.group.is_none() && self.client_metrics.is_none()
    }
}

pub fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Check(args) => check::run(args),
        Command::Import(args) => import::run(args),
        Command::Show(args) => block_on(show::run(args)),
        Command::Set(args) => block_on(alter::set(args)),
        Command::Reset(args) => block_on(alter::reset(args)),
        Command::LogLevel(args) => block_on(log_level::run(args)),
    }
}

/// The broker that was asked for, or all that run.
async fn chosen_brokers(admin: &Admin, broker: Option<i32>) -> Result<Vec<BrokerId>, CliError> {
    if let Some(id) = broker {
        return Ok(vec![BrokerId(id)]);
    }
    let mut running = Vec::new();
    for broker in admin.describe_cluster().await?.brokers {
        let id = broker.broker_id;
        match broker.is_fenced {
            true => warn(&format!(
                "broker {id} isn't running, so its own settings are unknown"
            )),
            false => running.push(id),
        }
    }
    Ok(running)
}
