//! `klamm dev`: a temporary broker or cluster, whose nodes are child processes.

mod cluster;
mod control;
mod directory;
mod fixed;
mod lifetime;
mod node;
mod port;
mod settings;

use std::convert::Infallible;
use std::env;
use std::ffi::OsString;
use std::process::{Command, ExitCode};

use klamm_dev::{Addresses, LOGIN_VARIABLES};
use klamm_model::plural;

use crate::error::CliError;
use crate::output::{Format, Output, Text, print_text, print_with};
use cluster::Cluster;
use control::Control;
use lifetime::{Exit, Lifetime};

/// Run a temporary broker or cluster on free ports, for tests and experiments
///
/// It prints its addresses, and runs until Ctrl-C or until its parent process ends. Then all its data is removed.
///
/// `klamm dev -- COMMAND` instead runs the command with the addresses in KAFKA_BOOTSTRAP_SERVERS, SCHEMA_REGISTRY_URL and
/// KLAMM_BOOTSTRAP, and exits with its code. The actions work on the running cluster that KLAMM_DEV names.
#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_value_name = "ACTION",
    subcommand_help_heading = "Actions"
)]
pub struct Args {
    #[command(subcommand)]
    action: Option<control::Action>,
    /// Number of nodes, up to 9
    #[arg(short, long, default_value_t = 1, value_name = "COUNT", value_parser = clap::value_parser!(i32).range(1..=9))]
    nodes: i32,
    /// Set a key of the config file on all nodes, such as topics.num_partitions=3; repeatable
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = settings::parse)]
    set: Vec<(String, String)>,
    #[command(flatten)]
    fixed: fixed::FixedAddress,
    #[command(flatten)]
    output: Output,
    #[arg(hide = true, value_name = "ACTION", value_parser = not_an_action)]
    misplaced_command: Vec<Infallible>,
    /// The command to run, and its arguments. It has stdout to itself, so --output doesn't apply
    #[arg(last = true, conflicts_with = "output")]
    command: Vec<OsString>,
}

fn not_an_action(_: &str) -> Result<Infallible, &'static str> {
    Err("to run a command, put -- before it, as in `klamm dev -- pytest`")
}

pub async fn run(args: Args) -> Result<ExitCode, CliError> {
    match &args.action {
        Some(action) => control::request(action).await.map(|()| ExitCode::SUCCESS),
        None => run_cluster(&args).await.map(Exit::finish),
    }
}

/// The cluster is gone when this returns.
async fn run_cluster(args: &Args) -> Result<Exit, CliError> {
    let fixed = args.fixed.listeners(args.nodes as u16)?;
    let mut lifetime = Lifetime::new()?;
    let control = Control::bind().await.map_err(port::unavailable)?;
    let mut cluster = tokio::select! {
        cluster = Cluster::start(args.nodes, &args.set, &fixed) => cluster?,
        received = lifetime.next_signal() => return Ok(Exit::Signal(received.signal.as_raw())),
    };
    let addresses = cluster.addresses(control.address);
    let session = async {
        if let [program, arguments @ ..] = &args.command[..] {
            let mut command = Command::new(program);
            command
                .args(arguments)
                .envs(path_with_klamm().map(|it| ("PATH", it)));
            return lifetime.run(addresses.apply_to(&mut command)).await;
        }
        match args.output.output {
            Format::Table => print_text(&shell_script(&addresses))?,
            // On one line, so that a program knows when it has all of it.
            Format::Json => print_with(|out| out.json(&addresses))?,
        }
        lifetime.next_signal().await;
        Ok(Exit::Code(0))
    };
    tokio::select! {
        outcome = session => outcome,
        never = control.serve(&mut cluster) => match never {},
    }
}

/// Lets the command find `klamm` even if that was started by its path.
fn path_with_klamm() -> Option<OsString> {
    let own = env::current_exe().ok()?.parent()?.to_owned();
    env::join_paths(env::split_paths(&env::var_os("PATH")?).chain([own])).ok()
}

/// For pasting into another terminal. The comment is its last line.
fn shell_script(addresses: &Addresses) -> Text {
    let export =
        |(name, value): (_, &String)| format!("export {name}='{}'", value.replace('\'', r"'\''"));
    let mut text = Text::from_iter(addresses.environment.iter().map(export));
    text.push(format!("unset {}", LOGIN_VARIABLES.join(" ")));
    text.push(format!(
        "# Running {} until Ctrl-C. The console is at {}/console/",
        plural(addresses.nodes.len(), "node"),
        addresses.registry_url
    ));
    text
}
