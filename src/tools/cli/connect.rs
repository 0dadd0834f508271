//! `klamm connect`: the connectors of a cluster, or of any worker with Kafka Connect's REST API.

mod apply;
mod client;
mod definition;
mod import;
mod java_topics;
mod offsets;
mod status;
mod verify;

use klamm_rest::Method;

use self::client::ConnectClient;
use super::connection::SecurityArgs;
use super::error::CliError;
use super::output::{Output, Table, print, print_with};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List the connectors with their states
    #[command(visible_alias = "ls")]
    List(Listing),
    Apply(apply::Args),
    /// Show a connector's tasks, and why they have failed. Exits with 1 if one has
    Status(status::Args),
    /// Print a connector's config, without its passwords
    Show(Named),
    /// Pause a connector
    Pause(Named),
    /// Stop a connector, so that its offsets can be changed
    Stop(Named),
    /// Resume a paused or stopped connector
    Resume(Named),
    /// Restart a connector and its tasks
    Restart(Restart),
    /// Delete a connector. Its offsets stay, and a new connector of that name continues at them
    #[command(visible_alias = "rm")]
    Delete(Named),
    Offsets(offsets::Args),
    Verify(verify::Args),
    /// List the classes of connectors, transforms and converters, or the config keys of one
    Plugins(Plugins),
    Import(Box<import::Args>),
}

/// The address of the REST API.
#[derive(Debug, clap::Args)]
struct Url {
    /// Address of any broker's HTTP listener. If you give several, separated by commas, the first that answers is used
    /// [default: the profile's, or http://127.0.0.1:8081; https:// with TLS]
    #[arg(long, env = "KLAMM_CONNECT_URL", value_name = "URL")]
    url: Option<String>,
}

impl Url {
    fn client(&self, security: &SecurityArgs) -> Result<ConnectClient, CliError> {
        Ok(ConnectClient(
            security.profile()?.http_endpoint(self.url.as_deref())?,
        ))
    }
}

/// The REST API, and how to log in there.
#[derive(Debug, clap::Args)]
struct Target {
    #[command(flatten)]
    url: Url,
    #[command(flatten)]
    security: SecurityArgs,
}

impl Target {
    fn client(&self) -> Result<ConnectClient, CliError> {
        self.url.client(&self.security)
    }
}

#[derive(Debug, clap::Args)]
pub struct Listing {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, clap::Args)]
pub struct Named {
    /// The connector's name
    name: String,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, clap::Args)]
pub struct Restart {
    #[command(flatten)]
    connector: Named,
    /// Restart only what has failed
    #[arg(long, conflicts_with = "task")]
    only_failed: bool,
    /// Restart only this task
    #[arg(long, value_name = "NUMBER")]
    task: Option<u32>,
}

#[derive(Debug, clap::Args)]
pub struct Plugins {
    /// List the config keys of this class
    class: Option<String>,
    #[command(flatten)]
    listing: Listing,
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::List(args) => status::list(&args).await,
        Command::Apply(args) => apply::run(&args).await,
        Command::Status(args) => status::run(&args).await,
        Command::Show(args) => {
            let config = args.target.client()?.config(&args.name).await?;
            print_with(|out| out.pretty_json(&config))
        }
        Command::Pause(args) => change_state(&args, "pause", "PAUSED").await,
        Command::Stop(args) => change_state(&args, "stop", "STOPPED").await,
        Command::Resume(args) => change_state(&args, "resume", "RUNNING").await,
        Command::Restart(args) => restart(&args).await,
        Command::Delete(args) => {
            args.target
                .client()?
                .act(Method::DELETE, &args.name, &[], "")
                .await?;
            print(&format!(
                "deleted connector {}; a new one of this name would continue at its offsets",
                args.name
            ))
        }
        Command::Offsets(args) => offsets::run(&args).await,
        Command::Verify(args) => verify::run(&args).await,
        Command::Plugins(args) => plugins(&args).await,
        Command::Import(args) => import::run(&args).await,
    }
}

async fn change_state(args: &Named, action: &str, state: &str) -> Result<(), CliError> {
    let client = args.target.client()?;
    client.act(Method::PUT, &args.name, &[action], "").await?;
    status::wait_for(&client, &args.name, &[state]).await
}

async fn restart(args: &Restart) -> Result<(), CliError> {
    let (client, name) = (args.connector.target.client()?, &args.connector.name);
    match args.task {
        Some(task) => {
            client
                .act(
                    Method::POST,
                    name,
                    &["tasks", &task.to_string(), "restart"],
                    "",
                )
                .await?
        }
        None => {
            let query = format!("includeTasks=true&onlyFailed={}", args.only_failed);
            client.act(Method::POST, name, &["restart"], &query).await?
        }
    }
    status::wait_for(&client, name, status::SETTLED).await
}

async fn plugins(args: &Plugins) -> Result<(), CliError> {
    let (client, output) = (args.listing.target.client()?, args.listing.output);
    let Some(class) = &args.class else {
        let plugins = client.plugins().await?;
        return output.print(&plugins, || {
            Table::new(&plugins)
                .left("TYPE", |it| &it.kind)
                .left("CLASS", |it| &it.class)
                .text()
        });
    };
    let keys = client.plugin_keys(class).await?;
    output.print(&keys, || {
        Table::new(&keys)
            .left("KEY", |it| &it.name)
            .left("DEFAULT", |it| match it.required {
                true => "(required)",
                false => it.default_value.as_deref().unwrap_or("-"),
            })
            .left("DESCRIPTION", |it| {
                it.documentation.as_deref().unwrap_or_default()
            })
            .text()
    })
}
