//! `klamm queue`: topics as queues of jobs, which share groups work through.

mod describe;
mod redrive;
mod work;

use crate::error::CliError;
use crate::group::reset;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    Work(work::Args),
    #[command(visible_alias = "ls")]
    List(describe::List),
    Describe(describe::Args),
    Redrive(redrive::Args),
    /// Reset the start offsets of a share group that has no members. Without --execute, only show the changes
    ///
    /// All records from there on are delivered as if for the first time, including those that were finished.
    /// A group that doesn't exist is created, without the configs that `klamm queue work` would give it.
    /// To delete one, use `klamm group delete`.
    Reset(reset::Args),
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Work(args) => work::run(args).await,
        Command::List(args) => describe::list(args).await,
        Command::Describe(args) => describe::run(args).await,
        Command::Redrive(args) => redrive::run(args).await,
        Command::Reset(args) => reset::share_group(args).await,
    }
}
