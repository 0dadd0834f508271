//! The command line: one file for each subcommand.
//!
//! Commands print results to stdout and everything else to stderr; an error is a single line there.
//! Exit codes: 0 for success, 1 for a failure, 2 for wrong usage, 3 when a check has found a
//! reason to say no, and 130 when Ctrl-C ended the command early.

mod acl;
mod actors;
mod apply;
mod audit;
mod backup;
mod choices;
mod client_files;
mod cluster;
mod completions;
mod config;
mod config_file;
mod connect;
mod consume;
mod dev;
mod elect;
#[cfg(feature = "chaos")]
mod fault;
mod group;
mod health;
mod keyboard;
mod lines;
mod log;
mod man;
mod mirror;
mod perf;
mod produce;
mod queue;
mod quota;
mod reassign;
mod role;
mod schema;
mod secret_file;
mod security;
mod server;
mod sql;
mod suggest;
mod token;
mod top;
mod topic;
mod txn;
mod user;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use klamm_command::{connection, error, output, parse_arguments, profile, signals};

use connection::block_on;
use error::CliError;

/// A distributed, partitioned, replicated log broker built as a system of actors.
#[derive(Debug, Parser)]
#[command(
    name = "klamm",
    version,
    propagate_version = true,
    max_term_width = 100
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

// A doc comment on a variant would replace the longer description on its arguments.
#[derive(Debug, Subcommand)]
enum Command {
    /// Run a broker
    Server(server::Args),
    Dev(dev::Args),
    /// Check a config file, and change the settings of running brokers and of groups
    #[command(subcommand)]
    Config(config::Command),
    Health(health::Args),
    /// Create, list, describe, alter and delete topics
    #[command(subcommand)]
    Topic(topic::Command),
    Apply(apply::Apply),
    Export(apply::Export),
    Produce(produce::Args),
    Consume(consume::Args),
    Sql(sql::Args),
    /// List, describe, reset and delete consumer groups
    #[command(subcommand)]
    Group(group::Command),
    /// Work through a topic as a queue of jobs, show its progress, and retry dead letters
    #[command(subcommand)]
    Queue(queue::Command),
    /// List, describe and abort transactions, and find hanging ones
    #[command(subcommand)]
    Txn(txn::Command),
    /// List, show, register, check and delete schemas
    #[command(subcommand)]
    Schema(schema::Command),
    /// Create, list, pause, restart and delete connectors
    #[command(subcommand)]
    Connect(connect::Command),
    /// Copy an Apache Kafka cluster into this one at the same offsets, and cut over
    #[command(subcommand)]
    Mirror(mirror::Command),
    /// Create, list and delete users, and change their passwords
    #[command(subcommand)]
    User(user::Command),
    /// Add, remove and list the members of roles
    #[command(subcommand)]
    Role(role::Command),
    /// Create and revoke short-lived tokens
    #[command(subcommand)]
    Token(token::Command),
    /// List, add, remove, explain and suggest ACLs
    #[command(subcommand)]
    Acl(acl::Command),
    /// Set, list and remove quotas of users, client IDs and addresses
    #[command(subcommand)]
    Quota(quota::Command),
    Audit(audit::Args),
    /// Create certificates and configs for a secure cluster
    #[command(subcommand)]
    Security(security::Command),
    /// Benchmark this machine, or a broker under load
    #[command(subcommand)]
    Perf(perf::Command),
    /// Show the cluster's state and manage its brokers
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Back up now, show what a disaster would lose, and verify the bucket
    #[command(subcommand)]
    Backup(backup::Command),
    Top(top::Args),
    /// List the actors of a running broker
    Actors(actors::Args),
    /// Inspect a partition's files without a broker
    #[command(subcommand)]
    Log(log::Command),
    Completions(completions::Args),
    Man(man::Args),
    /// Inject faults into a broker (only in builds for chaos tests)
    #[cfg(feature = "chaos")]
    #[command(subcommand)]
    Fault(fault::Command),
}

/// Parses the process's arguments, runs the command and returns its exit code.
pub fn main() -> ExitCode {
    run(parse_arguments::<Cli>().command).unwrap_or_else(CliError::report)
}

fn run(command: Command) -> Result<ExitCode, CliError> {
    match command {
        Command::Server(args) => server::run(args),
        Command::Dev(args) => return block_on(dev::run(args)),
        Command::Config(command) => config::run(command),
        Command::Health(args) => block_on(health::run(args)),
        Command::Topic(command) => block_on(topic::run(command)),
        Command::Apply(args) => block_on(apply::apply(args)),
        Command::Export(args) => block_on(apply::export(args)),
        Command::Produce(args) => block_on(produce::run(args)),
        Command::Consume(args) => block_on(consume::run(args)),
        Command::Sql(args) => sql::run(args),
        Command::Group(command) => block_on(group::run(command)),
        Command::Queue(command) => block_on(queue::run(command)),
        Command::Txn(command) => block_on(txn::run(command)),
        Command::Schema(command) => block_on(schema::run(command)),
        Command::Connect(command) => block_on(connect::run(command)),
        Command::Mirror(command) => block_on(mirror::run(command)),
        Command::User(command) => block_on(user::run(command)),
        Command::Role(command) => block_on(role::run(command)),
        Command::Token(command) => block_on(token::run(command)),
        Command::Acl(command) => block_on(acl::run(command)),
        Command::Quota(command) => block_on(quota::run(command)),
        Command::Audit(args) => block_on(audit::run(args)),
        Command::Security(command) => security::run(command),
        Command::Perf(command) => perf::run(command),
        Command::Cluster(command) => cluster::run(command),
        Command::Backup(command) => block_on(backup::run(command)),
        Command::Top(args) => block_on(top::run(args)),
        Command::Actors(args) => block_on(actors::run(args)),
        Command::Log(command) => log::run(command),
        Command::Completions(args) => completions::run(args),
        Command::Man(args) => man::run(args),
        #[cfg(feature = "chaos")]
        Command::Fault(command) => block_on(fault::run(command)),
    }?;
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::{CommandFactory, Parser};
    use klamm_command::reference;

    use super::Cli;

    #[test]
    fn command_definitions_are_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn help_shows_a_commands_long_description() {
        let help = Cli::try_parse_from(["klamm", "txn", "hanging", "--help"]).unwrap_err();
        assert!(help.to_string().contains("no timeout ends it"), "{help}");
    }

    #[test]
    fn the_manual_has_every_command_and_option() {
        let page = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../docs/reference/commands.md"
        );
        let cli = Cli::command();
        // `klamm-sql` describes itself, and only builds for chaos tests have `fault`.
        let commands = (cli.get_subcommands())
            .filter(|command| !["sql", "fault"].contains(&command.get_name()));
        let sections = commands
            .map(|command| reference::sections(&format!("klamm {}", command.get_name()), command));
        reference::check(
            page,
            "klamm",
            &(reference::connection_options() + &String::from_iter(sections)),
        );
    }

    #[test]
    fn just_bench_runs_the_documented_commands_and_they_parse() {
        let page = include_str!("../../../docs/reference/performance.md");
        let (_, table) = page.split_once("Command: `klamm perf`").unwrap();
        let rows = table.lines().skip(1).take_while(|row| row.starts_with('|'));
        let commands = rows.filter_map(|row| row.rsplit('|').nth(1));
        let commands = commands.flat_map(|cell| cell.split('`').skip(1).step_by(2));
        let documented: BTreeSet<&str> = commands.collect();

        let recipe = include_str!("../../../justfile").lines();
        let commands = recipe.filter_map(|line| line.split_once("-- perf "));
        let recipe: BTreeSet<&str> = commands
            .filter_map(|(_, command)| command.strip_suffix(" {{ARGS}}"))
            .collect();
        assert_eq!(documented, recipe);
        for command in documented {
            let line = format!("klamm perf {command} --bootstrap 127.0.0.1:1");
            let parsed = Cli::try_parse_from(line.split(' '));
            assert!(parsed.is_ok(), "{line}: {:?}", parsed.err());
        }
    }
}
