//! `klamm topic elect`: elects the preferred leaders of partitions, or with --unclean any replica.

mod choices;

use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{counted, inform, print, warn};
use klamm_client::{Admin, ClientError, Election, TopicMetadata};
use klamm_model::{BrokerId, ErrorCode};

/// A topic and a partition's number.
type Partition = (String, i32);

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only these topics [default: all]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// Only this partition of the topics
    #[arg(long, value_name = "N", requires = "topics")]
    partition: Option<i32>,
    /// For partitions without a leader, elect a replica that may lack committed records. Those records are lost
    #[arg(long)]
    unclean: bool,
    /// Only show which replica would win, and what the election of each replica would drop
    #[arg(long, requires = "unclean")]
    dry_run: bool,
    /// Elect the replica on this broker [default: the one with the most recent records, whose log needn't be the longest]
    #[arg(long, value_name = "BROKER", requires_all = ["unclean", "topics"], value_parser = clap::value_parser!(i32).range(0..))]
    replica: Option<i32>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let mut topics = Vec::new();
    for topic in &args.topics {
        topics.push(admin.describe_topic(topic).await?);
    }
    let named = args.select(&topics, |_| true);
    if let (Some(number), true) = (args.partition, named.is_empty()) {
        return Err(CliError::failed(format!("there is no partition {number}")));
    }
    if args.unclean {
        if topics.is_empty() {
            topics = admin.list_topics().await?;
        }
        let leaderless = args.select(&topics, |leader| leader.is_none());
        for partition in &leaderless {
            args.show_choices(&admin, partition).await?;
        }
        if args.dry_run {
            return print(match leaderless.is_empty() {
                true => "no partition needs an election",
                false => {
                    "Nothing was changed. Leave out --dry-run to elect the winner, or name another with --replica."
                }
            });
        }
    }
    let outcomes = args.elect(&admin, named).await?;
    if args.unclean && outcomes.iter().any(|(_, outcome)| outcome.is_ok()) {
        warn(
            "records that the new leaders lack are lost: the other replicas move them to their quarantine",
        );
    }
    report(&outcomes)
}

impl Args {
    /// The partitions that are asked for, and whose leader is as wanted.
    fn select(
        &self,
        topics: &[TopicMetadata],
        wanted: impl Fn(Option<BrokerId>) -> bool,
    ) -> Vec<Partition> {
        let mut selected = Vec::new();
        for topic in topics {
            let partitions = topic.partitions.iter().filter(|partition| {
                wanted(partition.leader)
                    && self.partition.is_none_or(|only| only == partition.index)
            });
            selected.extend(partitions.map(|partition| (topic.name.to_string(), partition.index)));
        }
        selected
    }

    /// Before an election, this goes to stderr, since scripts read the outcomes.
    async fn show_choices(
        &self,
        admin: &Admin,
        (topic, number): &Partition,
    ) -> Result<(), CliError> {
        let found = match admin.choose_leader(topic, *number, None).await {
            Ok(found) => found,
            Err(error) if error.code() == Some(ErrorCode::ElectionNotNeeded) => return Ok(()),
            Err(error) if self.dry_run => return Err(error.into()),
            Err(error) => {
                warn(&format!("can't show what the election drops: {error}"));
                return Ok(());
            }
        };
        let winner = self.replica.map_or(found.default_id, BrokerId);
        let text = choices::describe(&format!("{topic}-{number}"), &found, winner);
        match self.dry_run {
            true => text.lines().try_for_each(print)?,
            false => text.lines().for_each(inform),
        }
        let is_possible = found
            .choices
            .iter()
            .any(|choice| choice.broker_id == winner);
        if self.dry_run && !is_possible {
            let which = self
                .replica
                .map_or("no broker has a".into(), |id| format!("broker {id} has no"));
            return Err(CliError::failed(format!(
                "{which} running replica of {topic}-{number} whose log can be read"
            )));
        }
        Ok(())
    }

    async fn elect(
        &self,
        admin: &Admin,
        named: Vec<Partition>,
    ) -> Result<Vec<(Partition, Result<(), ClientError>)>, CliError> {
        if let Some(leader) = self.replica.map(BrokerId) {
            let mut outcomes = Vec::new();
            for (topic, number) in named {
                let outcome = admin.choose_leader(&topic, number, Some(leader)).await;
                outcomes.push(((topic, number), outcome.map(drop)));
            }
            return Ok(outcomes);
        }
        let election = match self.unclean {
            true => Election::Unclean,
            false => Election::Preferred,
        };
        let named = (!self.topics.is_empty()).then_some(named);
        let outcomes = admin
            .elect_leaders(election, named.as_deref())
            .await?
            .into_iter();
        Ok(Vec::from_iter(outcomes.map(|outcome| {
            ((outcome.topic, outcome.partition), outcome.result)
        })))
    }
}

fn report(outcomes: &[(Partition, Result<(), ClientError>)]) -> Result<(), CliError> {
    let mut failed = 0;
    for ((topic, partition), outcome) in outcomes {
        match outcome {
            Ok(()) => print(&format!("{topic}-{partition}: elected a new leader"))?,
            Err(error) if error.code() == Some(ErrorCode::ElectionNotNeeded) => {
                print(&format!("{topic}-{partition}: no election needed"))?;
            }
            Err(error) => {
                failed += 1;
                warn(&error.to_string());
            }
        }
    }
    if outcomes.is_empty() {
        print("no partition needs an election")?;
    }
    match failed {
        0 => Ok(()),
        _ => Err(CliError::failed(counted(failed, "election") + " failed")),
    }
}
