//! `klamm queue`: topics as queues of jobs, which share groups work through.

mod dead_letters;
mod describe;
mod work;

use crate::error::CliError;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    Work(work::Args),
    #[command(visible_alias = "ls")]
    List(describe::List),
    Describe(describe::Args),
    Redrive(dead_letters::Args),
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Work(args) => work::run(args).await,
        Command::List(args) => describe::list(args).await,
        Command::Describe(args) => describe::run(args).await,
        Command::Redrive(args) => dead_letters::redrive(args).await,
    }
}
