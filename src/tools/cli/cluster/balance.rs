//! `klamm cluster balance`: shows how evenly the brokers are loaded, and turns self-balancing on or off.

use serde::Serialize;

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Table, Text, counted, joined, or_dash, partitions, print, size};
use klamm_protocol::describe_balance::{BrokerLoad, PlannedMove};
use klamm_protocol::incremental_alter_configs::AlterConfigOp;

/// The dynamic config of all brokers.
const MODE: &str = "balance.mode";

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Turn self-balancing on or off. Moves in progress are completed either way
    #[arg(value_enum, ignore_case = true, conflicts_with_all = ["dry_run", "output"])]
    mode: Option<Mode>,
    /// Also list the moves that the controller would make now, each with its reason. Nothing is changed
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Mode {
    On,
    Off,
}

#[derive(Serialize)]
struct Shown {
    on: bool,
    /// Partitions that are being reassigned.
    moving: u64,
    brokers: Vec<BrokerLoad>,
    moves: Vec<PlannedMove>,
    obstacles: Vec<String>,
}

pub async fn balance(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    if let Some(mode) = args.mode {
        let mode = match mode {
            Mode::On => "on",
            Mode::Off => "off",
        };
        let change = (MODE.to_owned(), AlterConfigOp::Set, Some(mode.to_owned()));
        admin.alter_configs_of_all_brokers(&[change]).await?;
        return print(&format!("self-balancing is {mode}"));
    }
    let plan = admin.describe_balance().await?;
    let shown = Shown {
        on: plan.is_on,
        moving: plan.moving,
        brokers: plan.brokers,
        moves: plan.moves,
        obstacles: plan.obstacles,
    };
    args.output.print(&shown, || text(&shown, args.dry_run))
}

fn text(shown: &Shown, lists_moves: bool) -> Text {
    let percent =
        |it: &BrokerLoad| (it.disk_percent >= 0).then(|| format!("{} %", it.disk_percent));
    let mut text = Table::new(&shown.brokers)
        .left("BROKER", |it| it.broker_id)
        .left("STATE", |it| &it.state)
        .right("REPLICAS", |it| it.replicas)
        .right("LEADERS", |it| it.leaders)
        .right("SIZE", |it| size(it.size_bytes))
        .right("TRAFFIC", |it| size(it.traffic_bytes_per_second) + "/s")
        .right("DISK", |it| or_dash(percent(it)))
        .text();
    if lists_moves {
        let moves = Table::new(&shown.moves)
            .left("PARTITION", |it| format!("{}-{}", it.topic, it.partition))
            .left("FROM", |it| joined(&it.from))
            .left("TO", |it| joined(&it.to))
            .right("COPIES", |it| size(it.copied_bytes))
            .left("BECAUSE", |it| &it.reason);
        text.push_paragraph(moves.text_unless_empty());
    }
    text.push_paragraph(summary(shown, lists_moves));
    text.push(Text::from_iter(shown.obstacles.iter().cloned()));
    text
}

fn summary(shown: &Shown, lists_moves: bool) -> Text {
    let mut text = Text::from(String::from(match shown.on {
        true => "self-balancing is on",
        false => {
            "self-balancing is off; `klamm cluster balance on` lets the controller make its moves"
        }
    }));
    if shown.moving > 0 {
        text.push(format!(
            "{} on the move; the loads are those after the moves",
            partitions(shown.moving as usize)
        ));
    }
    let copied = size(shown.moves.iter().map(|it| it.copied_bytes).sum());
    let hint = if lists_moves {
        ""
    } else {
        "; --dry-run lists them"
    };
    text.push(match shown.moves.len() as u64 {
        0 => "no moves are planned".to_owned(),
        count => format!(
            "planned: {} with {copied} to copy{hint}",
            counted(count, "move")
        ),
    });
    text
}
