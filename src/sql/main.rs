//! `klamm sql`: queries over topics, once or continuously. `docs/guides/sql.md` is the manual.
//!
//! This crate is the command line and its shell. `src/README.md` describes the crates below it.

mod shell;
mod terminal;

use std::io::{IsTerminal, stdin};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, anyhow, bail};
use klamm_command::connection::Bootstrap;
use klamm_command::output::start_logging;
use klamm_command::profile::read_text;
use klamm_command::registry::RegistryAddress;
use klamm_config::text_file;
use klamm_sql_output::{Format, explain};
use klamm_sql_postgres::{Server, ServerArgs};
use klamm_sql_queries::{WorkerArgs, serve};
use klamm_sql_read::Schemas;
use klamm_sql_session::{Session, Settings};
use klamm_sql_tables::Cluster;

use terminal::Terminal;

/// Continuous queries allocate several small blocks for each row.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Workers plan queries on these threads, which needs as much as the main thread has.
const STACK_BYTES: usize = 8 << 20;

/// Query topics with SQL, once or continuously
#[derive(clap::Parser)]
#[command(
    name = "klamm-sql",
    bin_name = "klamm sql",
    version,
    max_term_width = 100
)]
#[command(mut_args = share_with_worker)]
struct Args {
    /// Statements, separated by semicolons. Without any, they are read from stdin, or a shell starts
    statements: Option<String>,
    /// Read the statements from this file
    #[arg(long, short, conflicts_with = "statements")]
    file: Option<PathBuf>,
    /// Output format
    #[arg(
        long,
        value_enum,
        ignore_case = true,
        default_value = "table",
        value_name = "FORMAT"
    )]
    output: Format,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    registry: RegistryAddress,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Run this user's continuous queries, together with any other workers, and optionally serve PostgreSQL's clients
    Serve {
        #[command(flatten)]
        worker: WorkerArgs,
        #[command(flatten)]
        postgres: ServerArgs,
    },
}

/// Lets the options for connecting and querying stand before or after `serve`.
fn share_with_worker(option: clap::Arg) -> clap::Arg {
    let is_shared = option.get_help_heading().is_some()
        || [
            "bootstrap",
            "registry",
            "memory",
            "sample",
            "skip_malformed",
        ]
        .contains(&option.get_id().as_str());
    option.global(is_shared)
}

fn main() -> ExitCode {
    let args = klamm_command::parse_arguments();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_stack_size(STACK_BYTES)
        .build();
    let outcome = runtime
        .context("can't start the async runtime")
        .and_then(|it| it.block_on(run(args)));
    outcome.map_or_else(|error| explain(error).report(), |()| ExitCode::SUCCESS)
}

async fn run(args: Args) -> Result<()> {
    let schemas = Schemas::new(args.registry.client(args.bootstrap.profile()?)?);
    let cluster = Cluster {
        client: args.bootstrap.connect().await?,
        schemas,
    };
    let session = Session::new(cluster, args.settings)?;
    if let Some(Command::Serve { worker, postgres }) = args.command {
        start_logging("warn,klamm_sql=info,klamm_streams=info");
        Server::start(postgres, &session, &args.bootstrap, args.registry).await?;
        return serve(worker, session.cluster, &args.bootstrap).await;
    }
    let terminal = Terminal {
        session,
        format: args.output,
    };
    let script = match (args.statements, args.file) {
        (Some(file), _) if Path::new(&file).is_file() => bail!("{file} is a file: use --file"),
        (Some(statements), _) => statements,
        (_, Some(file)) if file != *"-" => read_text(&file)?,
        _ if stdin().is_terminal() => return shell::run(&terminal).await,
        _ => text_file::read_from(stdin()).map_err(|reason| anyhow!("stdin: {reason}"))?,
    };
    terminal.run_script(&script).await
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::Args;

    #[test]
    fn options_for_connecting_stand_before_or_after_serve() {
        for line in [
            "sql --bootstrap here serve --cache 1MiB",
            "sql serve --bootstrap here --tls",
        ] {
            let args = Args::parse_from(line.split(' '));
            assert!(args.command.is_some());
            assert_eq!(args.bootstrap.addresses().unwrap(), "here");
        }
    }
}

#[test]
fn the_manual_has_every_option() {
    use klamm_command::reference;

    let page = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/reference/commands.md"
    );
    let command = <Args as clap::CommandFactory>::command();
    reference::check(
        page,
        "klamm sql",
        &reference::sections("klamm sql", &command),
    );
}
