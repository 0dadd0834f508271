//! `klamm cluster recover`: continues with one stopped node when a majority of the voters is lost for good.

use std::collections::BTreeMap;
use std::io::stdin;

use crate::config_file::ConfigFile;
use crate::connection::block_on;
use crate::error::CliError;
use crate::output::{inform, named, partitions, print};
use crate::server::failed;
use klamm_model::BrokerId;
use klamm_node::{Branch, OfflineCopy, Remains, StoppedNode};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The nodes that are gone for good, as 1,2. By default all other voters
    #[arg(long, value_name = "IDS", value_delimiter = ',')]
    lost: Vec<i32>,
    /// Only show what may be lost
    #[arg(long)]
    dry_run: bool,
    /// Don't ask
    #[arg(long, conflicts_with = "dry_run")]
    yes: bool,
    /// On each further survivor: take the metadata of the recovered node, which has printed this number
    #[arg(long, value_name = "BRANCH", conflicts_with = "lost")]
    follow: Option<Branch>,
    #[command(flatten)]
    file: ConfigFile,
}

pub fn recover(args: &Args) -> Result<(), CliError> {
    let node = args.file.stopped_node()?;
    let id = node.id();
    if let Some(branch) = args.follow {
        return follow(node, branch, args);
    }
    let copy = node.metadata().map_err(failed)?;
    let lost = lost_nodes(args, id, &copy)?;
    let brokers = copy.image.brokers().map(|it| it.id);
    let others = Vec::from_iter(brokers.filter(|it| *it != id && !lost.contains(it)));
    show_metadata(id, &copy, &lost, &others)?;
    show_partitions(&copy, &lost)?;
    if args.dry_run {
        return Ok(());
    }
    if !args.yes {
        confirm("If those nodes are gone for good")?;
    }
    let branch = block_on(async { node.recover(copy, &lost).await.map_err(failed) })?;
    print(&format!(
        "recovered: node {id} is the only voter. Start it."
    ))?;
    if !others.is_empty() {
        let others = named("node", &others);
        print(&format!(
            "Stop {others}, and before the next start run there: klamm cluster recover --config FILE --follow {branch}"
        ))?;
    }
    print(&format!(
        "If a lost node still has the logs of partitions without a leader, run there before any unclean election: \
         klamm cluster recover --config FILE --follow {branch}"
    ))?;
    print(&format!(
        "Otherwise start {} with empty disks. Partitions with fewer than min.insync.replicas in sync refuse writes with \
         acks=all, and may refuse reads. To use them before that, run `klamm config set min.insync.replicas=1`, and \
         alter topics that have a value of their own.",
        named("node", &lost)
    ))
}

fn follow(node: StoppedNode, branch: Branch, args: &Args) -> Result<(), CliError> {
    let id = node.id();
    print(&format!(
        "This gives up the metadata of node {id} in {}. RECORDS THAT THE RECOVERED CLUSTER LACKS MAY BE CUT from its \
         logs, and kept only in the quarantine.",
        node.directory().display()
    ))?;
    if let Ok((term, index)) = node.metadata().map(|copy| copy.last_entry) {
        print(&format!(
            "Its metadata ends in term {term} at entry {index}. If that is later than what the recovered node has \
             printed, recover this node instead, and let the other follow."
        ))?;
    }
    if args.dry_run {
        return Ok(());
    }
    if !args.yes {
        confirm("To follow the recovered node")?;
    }
    node.follow(branch).map_err(failed)?;
    print(&format!(
        "node {id} now belongs to the recovered cluster: start it"
    ))
}

fn lost_nodes(args: &Args, own: BrokerId, copy: &OfflineCopy) -> Result<Vec<BrokerId>, CliError> {
    let mut lost = match args.lost.is_empty() {
        true => Vec::from_iter(copy.voters.iter().copied().filter(|id| *id != own)),
        false => Vec::from_iter(args.lost.iter().copied().map(BrokerId)),
    };
    lost.sort_unstable();
    lost.dedup();
    let is_known = |id: BrokerId| copy.voters.contains(&id) || copy.image.broker(id).is_some();
    match lost.iter().find(|id| **id == own || !is_known(**id)) {
        Some(id) => Err(CliError::Usage(format!(
            "--lost names {id}, which isn't another node of this cluster"
        ))),
        None if lost.is_empty() => Err(CliError::failed(format!(
            "node {own} knows no other voter: name the nodes that are gone with --lost"
        ))),
        None => Ok(lost),
    }
}

fn show_metadata(
    id: BrokerId,
    copy: &OfflineCopy,
    lost: &[BrokerId],
    others: &[BrokerId],
) -> Result<(), CliError> {
    let (term, index) = copy.last_entry;
    print(&format!(
        "This makes node {id} the only voter, and unregisters and locks out {}.",
        named("node", lost)
    ))?;
    print(&format!(
        "Its metadata ends in term {term} at entry {index}. If the cluster continued without this node, later topics, \
         configs, users and records are lost, which the following can't show."
    ))?;
    if !others.is_empty() {
        print(&format!(
            "Compare that with --dry-run on {}: recover the node with the highest term, and then the highest entry.",
            named("node", others)
        ))?;
    }
    Ok(())
}

fn show_partitions(copy: &OfflineCopy, lost: &[BrokerId]) -> Result<(), CliError> {
    let mut groups: BTreeMap<Remains, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    for topic in copy.image.topics() {
        for (number, partition) in topic.partitions.numbered() {
            let topics = groups.entry(Remains::of(partition, lost)).or_default();
            topics.entry(topic.name.as_str()).or_default().push(number);
        }
    }
    for (remains, topics) in groups {
        let heading = match remains {
            Remains::Everything => "A replica that was in sync remains",
            Remains::Part => {
                "MAY LOSE RECORDS, and need `klamm topic elect --unclean` if they get no leader"
            }
            Remains::Nothing => "LOSE ALL RECORDS, since no replica remains",
        };
        print(&format!(
            "{heading}: {}",
            partitions(topics.values().map(Vec::len).sum())
        ))?;
        for (topic, numbers) in topics.iter().filter(|_| remains != Remains::Everything) {
            print(&format!("  {topic}: {}", named("partition", numbers)))?;
        }
    }
    Ok(())
}

fn confirm(condition: &str) -> Result<(), CliError> {
    inform(&format!("this can't be undone. {condition}, type yes:"));
    let mut answer = String::new();
    stdin()
        .read_line(&mut answer)
        .map_err(|error| CliError::io("stdin", error))?;
    match answer.trim().eq_ignore_ascii_case("yes") {
        true => Ok(()),
        false => Err(CliError::failed(
            "nothing was changed: answer yes, or use --yes",
        )),
    }
}
