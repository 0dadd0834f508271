//! `klamm topic reassign`: moves partitions to other brokers.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Serialize;

use klamm_admin::brokers;
use klamm_admin::placement::{self, Placement};
use klamm_admin::reassignment::{self, State, Throttles};
use klamm_client::{Admin, PartitionOutcome};
use klamm_config::text_file;
use klamm_model::{BrokerId, Collect, Pinning};

use super::choices::BrokerList;
use super::cluster::cordon::without_cordoned;
use super::connection::{Bootstrap, Listing};
use super::error::CliError;
use super::output::{Table, inform, joined, named, partitions, print, warn};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Print a plan that distributes partitions evenly over brokers
    Plan(Plan),
    /// Start moving partitions. The balancer then leaves them alone until `release`
    Execute(Execute),
    /// Show whether the partitions of a plan have moved; fails unless all have. Removes throttles
    /// once no partition is moving
    Verify(Verify),
    /// List the partitions that are moving
    #[command(visible_alias = "ls")]
    List(Listing),
    /// Cancel moves: the partitions keep the replicas that they had before
    Cancel(Cancel),
    /// Let the balancer move partitions again that were placed by hand
    Release(Release),
}

#[derive(Debug, clap::Args)]
pub struct Plan {
    /// Only these topics [default: all]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// The brokers to distribute the partitions over [default: all active brokers that aren't cordoned]
    #[arg(long, value_name = "ID,…")]
    brokers: Option<BrokerList>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Execute {
    /// Only these topics, with --brokers [default: all]
    #[arg(value_name = "TOPIC", conflicts_with = "file")]
    topics: Vec<String>,
    /// Distribute the partitions over these brokers, as 'plan' does
    #[arg(
        long,
        value_name = "ID,…",
        conflicts_with = "file",
        required_unless_present = "file"
    )]
    brokers: Option<BrokerList>,
    /// A file with a plan; '-' is stdin
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Wait until all partitions have moved
    #[arg(long)]
    wait: bool,
    /// Limit the replication traffic to and from each broker; 'verify' and --wait remove the limit afterwards
    #[arg(long, value_name = "BYTES/S", value_parser = clap::value_parser!(i64).range(1..))]
    throttle: Option<i64>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Verify {
    /// The file with the plan; '-' is stdin
    #[arg(long, value_name = "FILE")]
    file: PathBuf,
    /// Don't remove throttles
    #[arg(long)]
    preserve_throttles: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Cancel {
    /// Cancel only the moves of this plan; '-' is stdin [default: all moves]
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Don't remove throttles
    #[arg(long)]
    preserve_throttles: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Release {
    /// The topics whose partitions may move again
    #[arg(value_name = "TOPIC", required_unless_present = "all")]
    topics: Vec<String>,
    /// All topics
    #[arg(long, conflicts_with = "topics")]
    all: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Plan(args) => plan(args).await,
        Command::Execute(args) => execute(args).await,
        Command::Verify(args) => verify(args).await,
        Command::List(args) => list(args).await,
        Command::Cancel(args) => cancel(args).await,
        Command::Release(args) => release(args).await,
    }
}

async fn plan(args: Plan) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let plan = spread(&args.bootstrap, &admin, &args.topics, &args.brokers).await?;
    print(&reassignment::to_json(&plan))
}

/// Plans to spread the topics over the brokers of --brokers, or else over all that aren't cordoned.
async fn spread(
    bootstrap: &Bootstrap,
    admin: &Admin,
    topics: &[String],
    wanted: &Option<BrokerList>,
) -> Result<Vec<Placement>, CliError> {
    let mut active = brokers::active(admin).await?;
    if let Some(BrokerList(wanted)) = wanted {
        if let Some(missing) = wanted.iter().find(|id| !active.contains_key(id)) {
            let message = format!("broker {missing} doesn't exist or is offline");
            return Err(CliError::failed(message));
        }
        active.retain(|id, _| wanted.contains(id));
    } else {
        active = without_cordoned(bootstrap, admin, active).await;
    }
    Ok(reassignment::plan(admin, topics, &active).await?)
}

fn read_plan(file: &Path) -> Result<Vec<Placement>, CliError> {
    let (name, text) = match file == Path::new("-") {
        true => ("stdin".into(), text_file::read_from(std::io::stdin())),
        false => (file.to_string_lossy(), text_file::read(file)),
    };
    let plan = text.and_then(|text| reassignment::from_json(&text).map_err(|it| it.to_string()));
    plan.map_err(|reason| CliError::failed(format!("{name}: {reason}")))
}

async fn execute(args: Execute) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let plan = match &args.file {
        Some(file) => read_plan(file)?,
        None => spread(&args.bootstrap, &admin, &args.topics, &args.brokers).await?,
    };
    if let Some(rate) = args.throttle {
        let ids = reassignment::set_throttle(&admin, &plan, rate).await?;
        let brokers = named("broker", &ids);
        print(&format!(
            "replication is throttled to {rate} bytes per second on {brokers}"
        ))?;
    }
    start_moves(&admin, &plan, Pinning::Pin).await?;
    if args.wait {
        await_moves(&admin, &plan).await?;
        if args.throttle.is_some() {
            remove_throttles(&admin, plan.iter().map(|it| &*it.topic).collect()).await?;
        }
    }
    Ok(())
}

/// Changes a topic's replication factor, and waits for the moves.
pub async fn resize(
    bootstrap: &Bootstrap,
    admin: &Admin,
    topic: &str,
    factor: usize,
) -> Result<(), CliError> {
    let placed = reassignment::current_of(admin, &[topic.to_owned()]).await?;
    let brokers = without_cordoned(bootstrap, admin, brokers::active(admin).await?).await;
    let planned = placement::resize(&placed, factor, &brokers)?;
    move_and_wait(admin, &placed, &planned).await
}

/// Starts the moves from one placement of some partitions to another, and waits for them.
pub async fn move_and_wait(
    admin: &Admin,
    placed: &[Placement],
    planned: &[Placement],
) -> Result<(), CliError> {
    start_moves(
        admin,
        &placement::changed(placed, planned.to_vec()),
        Pinning::Keep,
    )
    .await?;
    let names = planned.iter().map(|it| &*it.topic).collect_set();
    let topics = admin.newest_topics().await?;
    let topics = topics.iter().filter(|it| names.contains(&*it.name));
    let described = topics.flat_map(|it| &it.partitions);
    if let count @ 1.. = described.filter(|it| it.leader.is_none()).count() {
        warn(&format!(
            "there is no leader to copy {} from; start the brokers that have the replicas",
            partitions(count)
        ));
    }
    // Also those that an earlier command has started.
    await_moves(admin, planned).await
}

async fn await_moves(admin: &Admin, plan: &[Placement]) -> Result<(), CliError> {
    let progress = |left| inform(&format!("{} still moving", partitions(left)));
    let states = reassignment::wait(admin, plan, progress).await?;
    let missed = states.iter().filter(|state| **state != State::Moved);
    fail_if(missed.count(), "another reassignment replaced the moves of")
}

/// Starts to move partitions, and prints them. If some are refused, the others still move.
pub async fn start_moves(
    admin: &Admin,
    plan: &[Placement],
    pinning: Pinning,
) -> Result<(), CliError> {
    if plan.is_empty() {
        return print("no partition has to move");
    }
    let mut outcomes = Vec::new();
    let sent =
        reassignment::start_with(admin, plan, pinning, |outcome| outcomes.push(outcome)).await;
    let accepted = accepted(&outcomes);
    for it in plan.iter().filter(|it| accepted.contains(&it.key())) {
        print(&format!("{it} moves to {}", broker_list(&it.replicas)))?;
    }
    sent?;
    fail_if(outcomes.len() - accepted.len(), "can't move")
}

/// Prints the refusals on stderr, and returns the other partitions.
fn accepted(outcomes: &[PartitionOutcome]) -> BTreeSet<(String, i32)> {
    let mut accepted = BTreeSet::new();
    for outcome in outcomes {
        match &outcome.result {
            Ok(()) => _ = accepted.insert((outcome.topic.clone(), outcome.partition)),
            Err(error) => warn(&error.to_string()),
        }
    }
    accepted
}

/// Unless `failed` is 0, fails with `message` and that number of partitions.
fn fail_if(failed: usize, message: &str) -> Result<(), CliError> {
    match failed {
        0 => Ok(()),
        _ => Err(CliError::failed(format!(
            "{message} {}",
            partitions(failed)
        ))),
    }
}

async fn remove_throttles(admin: &Admin, topics: BTreeSet<&str>) -> Result<(), CliError> {
    match reassignment::remove_throttles(admin, topics).await? {
        Throttles::Removed => return print("removed the throttles"),
        Throttles::InUse => warn(
            "the throttles stay while throttled partitions move; `klamm topic reassign verify` removes them afterwards",
        ),
        Throttles::Absent => {}
    }
    Ok(())
}

async fn verify(args: Verify) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let plan = read_plan(&args.file)?;
    let states = reassignment::states(&admin, &plan).await?;
    for (partition, state) in plan.iter().zip(&states) {
        let progress = match state {
            State::Moved => "has moved".to_owned(),
            State::Moving(moving) => format!(
                "is moving: adding {}, removing {}",
                broker_list(&moving.adding),
                broker_list(&moving.removing)
            ),
            State::NotMoving(on) => format!("is on {} and isn't moving", broker_list(on)),
            State::Missing => "doesn't exist".to_owned(),
        };
        print(&format!("{partition} {progress}"))?;
    }
    if !args.preserve_throttles {
        remove_throttles(&admin, plan.iter().map(|it| &*it.topic).collect()).await?;
    }
    let left = states.iter().filter(|state| **state != State::Moved);
    fail_if(left.count(), "the plan isn't complete for")
}

/// A row of `klamm topic reassign list`.
#[derive(Debug, Serialize)]
struct Listed {
    topic: String,
    partition: i32,
    replicas: Vec<BrokerId>,
    adding: Vec<BrokerId>,
    removing: Vec<BrokerId>,
}

async fn list(args: Listing) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let moving = admin.list_reassignments().await?.into_iter();
    let listed = moving.map(|moving| Listed {
        topic: moving.topic,
        partition: moving.partition,
        replicas: moving.replicas,
        adding: moving.adding,
        removing: moving.removing,
    });
    let listed: Vec<Listed> = listed.collect();
    args.output.print(&listed, || {
        Table::new(&listed)
            .left("TOPIC", |it| &it.topic)
            .right("PARTITION", |it| it.partition)
            .left("REPLICAS", |it| joined(&it.replicas))
            .left("ADDING", |it| joined(&it.adding))
            .left("REMOVING", |it| joined(&it.removing))
            .text()
    })
}

async fn cancel(args: Cancel) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let plan = args.file.as_deref().map(read_plan).transpose()?;
    let mut outcomes = Vec::new();
    let sent = reassignment::cancel(&admin, plan.as_deref(), |it| outcomes.push(it)).await;
    let accepted = accepted(&outcomes);
    for (topic, partition) in &accepted {
        print(&format!("{topic}-{partition}: cancelled the move"))?;
    }
    sent?;
    if outcomes.is_empty() {
        print("no partition is moving")?;
    }
    if !args.preserve_throttles {
        remove_throttles(&admin, outcomes.iter().map(|it| &*it.topic).collect()).await?;
    }
    fail_if(outcomes.len() - accepted.len(), "can't cancel the moves of")
}

async fn release(args: Release) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let placed = reassignment::current_of(&admin, &args.topics).await?;
    let mut outcomes = Vec::new();
    let report = |outcome| outcomes.push(outcome);
    reassignment::start_with(&admin, &placed, Pinning::Release, report).await?;
    let released = accepted(&outcomes).len();
    print(&format!("the balancer may move {}", partitions(released)))?;
    fail_if(outcomes.len() - released, "can't release")
}

fn broker_list(ids: &[BrokerId]) -> String {
    match ids.is_empty() {
        true => "no broker".to_owned(),
        false => joined(ids),
    }
}
