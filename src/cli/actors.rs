//! `klamm actors`: lists the actors of a running broker.

use std::time::Duration;

use klamm_client::Admin;
use klamm_model::BrokerId;
use klamm_protocol::describe_actors::ActorDescription;

use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{age, print_with, thousands, Format, Output, Table, Text};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only actors of this kind: connection, http_connection, peer_connection, peer_link, partition_leader,
    /// partition_follower, group_coordinator, transaction_coordinator, controller, guardian, service, connector,
    /// connector_task
    #[arg(long)]
    kind: Option<String>,
    /// The broker's ID [default: the broker that --bootstrap connects to]
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Refresh until Ctrl-C
    #[arg(long)]
    watch: bool,
    /// Time between two refreshes
    #[arg(
        long,
        default_value_t = 1.0,
        value_name = "SECONDS",
        requires = "watch"
    )]
    interval: f64,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let interval = Duration::try_from_secs_f64(args.interval)
        .map_err(|_| CliError::Usage("--interval must be a number of seconds, 0 or more".into()))?;
    let admin = args.bootstrap.admin().await?;
    if !args.watch {
        let actors = describe(&args, &admin).await?;
        return args.output.print(&actors, || text(&actors));
    }
    loop {
        print_refresh(&args, &describe(&args, &admin).await?)?;
        tokio::time::sleep(interval).await;
    }
}

async fn describe(args: &Args, admin: &Admin) -> Result<Vec<ActorDescription>, CliError> {
    let broker = args.broker.map(BrokerId);
    let actors = admin.describe_actors(broker, args.kind.as_deref()).await?;
    // The response has no place for an error, but every broker has some actors.
    if actors.is_empty() && admin.describe_actors(broker, None).await?.is_empty() {
        return Err(CliError::failed("this user may not describe the cluster"));
    }
    Ok(actors)
}

/// With --watch: a fresh screen on a terminal, else a line of JSON or another table.
fn print_refresh(args: &Args, actors: &[ActorDescription]) -> Result<(), CliError> {
    print_with(|out| match args.output.output {
        Format::Json => out.json(&actors),
        Format::Table => out.clear_screen().and_then(|()| out.text(&text(actors))),
    })
}

fn text(actors: &[ActorDescription]) -> Text {
    Table::new(actors)
        .left("KIND", |it| &it.kind)
        .left("NAME", |it| &it.name)
        .left("STATE", |it| &it.state)
        .right("MAILBOX", |it| it.mailbox_depth)
        .right("HANDLED", |it| thousands(it.messages_handled))
        .right("RESTARTS", |it| it.restarts)
        .right("AGE", |it| age(it.age_ms))
        .left("DETAIL", |it| &it.detail)
        .text()
}
