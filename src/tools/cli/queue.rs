//! `klamm queue`: topics as queues of jobs, which share groups work through.

mod describe;
mod redrive;
mod work;

use crate::error::CliError;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    Work(work::Args),
    #[command(visible_alias = "ls")]
    List(describe::List),
    Describe(describe::Args),
    Redrive(redrive::Args),
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Work(args) => work::run(args).await,
        Command::List(args) => describe::list(args).await,
        Command::Describe(args) => describe::run(args).await,
        Command::Redrive(args) => redrive::run(args).await,
    }
}
