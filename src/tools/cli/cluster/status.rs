//! `klamm cluster status`: shows the state of brokers, partitions and metadata voters.

use std::collections::{HashMap, HashSet};

use serde::Serialize;

use super::offline::remove_offline_leaders;
use super::quorum::{self, NoQuorum, ShownQuorum};
use super::{certificates, cordon, findings};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Table, Text, age, counted, or_dash, partitions};
use klamm_admin::brokers::BROKER_TIMEOUT;
use klamm_client::{ClientError, PartitionMetadata};
use klamm_protocol::describe_integrity::{
    DAMAGED, DIVERGED, Finding, LEADERLESS, NO_BUCKET, SLOW, UNCHECKED,
};

const ACTIVE: &str = "active";
const FINDINGS_LISTED_MAX: usize = 20;

#[derive(Debug, clap::Args)]
pub struct Status {
    /// Exit with 1 unless the cluster is healthy: the metadata quorum has a majority, all brokers are active,
    /// reachable and not slow, and all partitions that this user may describe have a leader, all replicas in sync, no known damage,
    /// and if they are tiered, the bucket on all their brokers
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Serialize)]
struct Shown {
    cluster_id: String,
    /// Why the rest is only what a broker last knew; null if it is current.
    stale: Option<String>,
    controller: i32,
    brokers: Vec<ShownBroker>,
    topics: usize,
    partitions: usize,
    /// Partitions without a leader, or whose leader's log is offline.
    leaderless_partitions: usize,
    /// Partitions with a replica that isn't in sync.
    under_replicated_partitions: usize,
    /// Damaged logs, differing replicas, replicas without their bucket, and the reasons why partitions have no leader.
    findings: Vec<Finding>,
    /// The nodes that replicate the metadata; null while the quorum has no leader.
    quorum: Option<ShownQuorum>,
}

#[derive(Debug, Serialize)]
struct ShownBroker {
    id: i32,
    host: String,
    port: i32,
    rack: Option<String>,
    /// Registered, but unreachable for the controller.
    fenced: bool,
    /// Why it is much slower than its peers; null if it isn't.
    slow: Option<String>,
    /// Gets no new partitions. False if the broker doesn't tell.
    cordoned: bool,
    /// Number of partitions with a replica here; of these, how many are in sync and led here.
    replicas: usize,
    in_sync: usize,
    leads: usize,
    /// Null if the broker doesn't answer, as are the two fields below.
    process_id: Option<u32>,
    uptime_ms: Option<i64>,
    version: Option<String>,
    /// Time until its certificate expires. Null without TLS.
    certificate_expires_in_ms: Option<i64>,
}

impl ShownBroker {
    /// The metadata alone can't be trusted: without a quorum nobody fences a dead broker.
    fn state(&self) -> &'static str {
        match (self.fenced, self.process_id) {
            (true, _) => "fenced",
            _ if self.slow.is_some() => SLOW,
            (false, None) => "unreachable",
            (false, Some(_)) => ACTIVE,
        }
    }
}

impl Shown {
    /// What `--check` fails for.
    fn problems(&self) -> Vec<String> {
        let mut problems = Vec::from_iter(self.stale.clone());
        for broker in self.brokers.iter().filter(|it| it.state() != ACTIVE) {
            problems.push(format!("broker {} is {}", broker.id, broker.state()));
        }
        for voter in self.quorum.iter().flat_map(ShownQuorum::voters) {
            if self.brokers.iter().all(|broker| broker.id != voter) {
                problems.push(format!("voter {voter} isn't registered"));
            }
        }
        let partitions_with = |kinds: &[&str]| {
            let found = self
                .findings
                .iter()
                .filter(|finding| kinds.contains(&&*finding.kind));
            HashSet::<_>::from_iter(found.map(|finding| (&finding.topic, finding.partition))).len()
        };
        for (count, fault) in [
            (self.leaderless_partitions, "without a leader"),
            (self.under_replicated_partitions, "under-replicated"),
            (
                partitions_with(&[DAMAGED, DIVERGED, UNCHECKED]),
                "with damaged or differing replicas",
            ),
            (
                partitions_with(&[NO_BUCKET]),
                "with a replica that lacks the bucket",
            ),
        ] {
            problems.extend((count > 0).then(|| format!("{} {fault}", partitions(count))));
        }
        problems
    }
}

pub async fn status(args: Status) -> Result<(), CliError> {
    let shown = match gather(&args.bootstrap).await {
        // A broker closes its connections at the moment at which it turns out to be slow.
        Err(CliError::Client(ClientError::ConnectionLost { .. })) => {
            gather(&args.bootstrap).await?
        }
        shown => shown?,
    };
    args.output.print(&shown, || text(&shown))?;
    let problems = shown.problems();
    match args.check && !problems.is_empty() {
        true => Err(CliError::failed(problems.join("; "))),
        false => Ok(()),
    }
}

async fn gather(bootstrap: &Bootstrap) -> Result<Shown, CliError> {
    let admin = bootstrap.admin().await?;
    let mut quorum = quorum::confirmed(&admin).await;
    let cluster = admin.describe_brokers(BROKER_TIMEOUT).await?;
    if let Ok(quorum) = &mut quorum {
        quorum.forget_removed(|id| cluster.brokers.iter().any(|it| it.broker_id.0 == id));
    }
    let mut topics = match quorum {
        Ok(_) => admin.newest_topics().await?,
        Err(_) => admin.list_topics().await?,
    };
    let answering = cluster.brokers.iter().filter(|it| it.process_id != 0);
    let answering = Vec::from_iter(answering.map(|it| it.broker_id));
    let mut findings = Vec::new();
    if bootstrap.may_describe_cluster(&admin).await {
        remove_offline_leaders(&admin, &answering, &mut topics).await;
        findings = findings::gather(&admin, &answering).await;
    }
    let slow = findings.extract_if(.., |finding| finding.kind == SLOW);
    let mut slow: HashMap<_, _> = slow
        .map(|finding| (finding.broker_id, finding.text))
        .collect();
    let cordoned = cordon::cordoned(bootstrap, &admin, answering).await;
    let partitions: Vec<_> = topics.iter().flat_map(|topic| &topic.partitions).collect();
    let times_left = match bootstrap.security.client()?.tls() {
        Some(tls) => certificates::times_left(tls, &cluster.brokers).await,
        None => HashMap::new(),
    };
    Ok(Shown {
        cluster_id: cluster.cluster_id,
        stale: quorum.as_ref().err().map(NoQuorum::to_string),
        controller: cluster.controller_id.0,
        brokers: cluster
            .brokers
            .into_iter()
            .map(|broker| {
                let id = broker.broker_id;
                let answers = broker.process_id != 0;
                let count = |is: &dyn Fn(&PartitionMetadata) -> bool| {
                    partitions.iter().filter(|partition| is(partition)).count()
                };
                ShownBroker {
                    id: id.0,
                    host: broker.host,
                    port: broker.port,
                    rack: broker.rack,
                    fenced: broker.is_fenced,
                    slow: slow.remove(&id),
                    cordoned: cordoned.contains(&id),
                    replicas: count(&|partition| partition.replicas.contains(&id)),
                    in_sync: count(&|partition| partition.in_sync.contains(&id)),
                    leads: count(&|partition| partition.leader == Some(id)),
                    process_id: answers.then_some(broker.process_id),
                    uptime_ms: answers.then_some(broker.uptime_ms),
                    version: answers.then_some(broker.software_version),
                    certificate_expires_in_ms: times_left.get(&id).copied(),
                }
            })
            .collect(),
        topics: topics.len(),
        partitions: partitions.len(),
        leaderless_partitions: partitions.iter().filter(|p| p.leader.is_none()).count(),
        under_replicated_partitions: partitions
            .iter()
            .filter(|partition| partition.in_sync.len() < partition.replicas.len())
            .count(),
        findings,
        quorum: match quorum {
            Ok(quorum) | Err(NoQuorum::NoMajority(quorum)) => Some(quorum),
            Err(_) => None,
        },
    })
}

fn text(shown: &Shown) -> Text {
    let cordon = |it: &ShownBroker| if it.cordoned { ", cordoned" } else { "" };
    let role = |id| (id == shown.controller).then_some("controller");
    let brokers = Table::new(&shown.brokers)
        .right("BROKER", |it| it.id)
        .left("ADDRESS", |it| format!("{}:{}", it.host, it.port))
        .left("RACK", |it| or_dash(it.rack.as_ref()))
        .left("STATE", |it| it.state().to_owned() + cordon(it))
        .right("REPLICAS", |it| it.replicas)
        .right("IN SYNC", |it| it.in_sync)
        .right("LEADS", |it| it.leads)
        .right("PROCESS", |it| or_dash(it.process_id))
        .right("UP FOR", |it| or_dash(it.uptime_ms.map(age)))
        .left("VERSION", |it| or_dash(it.version.as_ref()))
        .left("ROLE", |it| role(it.id).unwrap_or_default());
    let warning = |it: &ShownBroker| certificates::warning(it.id, it.certificate_expires_in_ms?);
    let mut text = Text::from(format!("cluster {}", shown.cluster_id));
    if let Some(reason) = &shown.stale {
        text.push_paragraph(format!("THIS VIEW MAY BE STALE: {reason}"));
    }
    text.push_paragraph(brokers.text());
    text.push(Text::from_iter(shown.brokers.iter().filter_map(warning)));
    let slowness = |broker: &ShownBroker| {
        let (id, cause) = (broker.id, broker.slow.as_ref()?);
        Some(match broker.fenced {
            true => format!("Broker {id} was slow before it was fenced: {cause}."),
            false => format!("Broker {id} is slow: {cause}."),
        })
    };
    text.push_paragraph(Text::from_iter(shown.brokers.iter().filter_map(slowness)));
    text.push_paragraph(shown.quorum.as_ref().map(quorum::text).unwrap_or_default());
    let (listed, more) = shown
        .findings
        .split_at(shown.findings.len().min(FINDINGS_LISTED_MAX));
    text.push_paragraph(findings::table(listed));
    if !more.is_empty() {
        text.push(format!("`--output json` lists {} more.", more.len()));
    }
    if shown.findings.iter().any(|it| it.kind == LEADERLESS) {
        let command = "klamm topic elect TOPIC --unclean --dry-run";
        text.push(format!(
            "`{command}` shows what the election of each replica would drop."
        ));
    }
    text.push_paragraph(format!(
        "{}{}, {}: {} without a leader, {} under-replicated",
        if shown.stale.is_some() {
            "last known, may be stale: "
        } else {
            ""
        },
        counted(shown.topics as u64, "topic"),
        partitions(shown.partitions),
        shown.leaderless_partitions,
        shown.under_replicated_partitions
    ));
    text
}
