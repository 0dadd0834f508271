//! `klamm actors`: lists the actors of a running broker.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::Duration;

use klamm_client::Admin;
use klamm_model::BrokerId;
use klamm_protocol::describe_actors::ActorDescription;

use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{Format, Output, Table, Text, age, print_with, thousands};

/// The messages that each actor had handled at the previous refresh, by its kind and name.
type Handled = HashMap<(String, String), u64>;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only actors of this kind: connection, http_connection, peer_connection, peer_link, partition_leader,
    /// partition_follower, group_coordinator, transaction_coordinator, share_coordinator, share_partition,
    /// controller, guardian, service, archiver, connector, connector_task
    #[arg(long)]
    kind: Option<String>,
    /// The broker's ID [default: the broker that --bootstrap connects to]
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Refresh until Ctrl-C. A terminal shows as many actors as fit, the busiest first
    #[arg(short, long)]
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
    let mut handled = Handled::new();
    loop {
        print_refresh(&args, describe(&args, &admin).await?, &mut handled)?;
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
fn print_refresh(
    args: &Args,
    mut actors: Vec<ActorDescription>,
    handled: &mut Handled,
) -> Result<(), CliError> {
    print_with(|out| match (args.output.output, out.screen_size()) {
        (Format::Json, _) => out.json(&actors),
        (Format::Table, None) => out.text(&text(&actors)),
        (Format::Table, Some((rows, _))) => {
            sort_busiest_first(&mut actors, handled);
            // The heading, the note and the cursor need a row each.
            let hidden = actors.len().saturating_sub(rows.saturating_sub(3));
            let mut text = text(&actors[..actors.len() - hidden]);
            if hidden > 0 {
                text.push(format!("and {} more", thousands(hidden as u64)));
            }
            out.screen(&text)
        }
    })
}

fn sort_busiest_first(actors: &mut [ActorDescription], handled: &mut Handled) {
    let key = |it: &ActorDescription| (it.kind.clone(), it.name.clone());
    actors.sort_by_cached_key(|actor| {
        let before = handled.get(&key(actor)).copied().unwrap_or(0);
        Reverse((
            actor.mailbox_depth,
            actor.messages_handled.saturating_sub(before),
        ))
    });
    *handled = actors
        .iter()
        .map(|it| (key(it), it.messages_handled))
        .collect();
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
