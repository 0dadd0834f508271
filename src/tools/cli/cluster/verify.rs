//! `klamm cluster verify`: reads all replicas from their disks, and compares them.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde::Serialize;
use tokio::time::sleep;

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Text, counted, inform, partitions, size};
use klamm_admin::patience::patiently;
use klamm_client::{Admin, ClientError, PartitionMetadata};
use klamm_model::{BrokerId, Collect, ErrorCode, Offset};
use klamm_protocol::describe_integrity::{DAMAGED, Finding, UNCHECKED};
use klamm_protocol::verify_log::{Request, Response};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// How long a replica that can't be checked is asked again. It may just be waking up or falling asleep.
const RETRY_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(20);

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The topics to verify [default: all that this user may describe]
    topics: Vec<String>,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Default, Serialize)]
struct Report {
    partitions: usize,
    /// The sum over all replicas.
    bytes: u64,
    /// The first of each kind for each replica.
    findings: Vec<Finding>,
}

struct Verification {
    admin: Admin,
    report: Report,
    total: usize,
    last_progress: Instant,
    /// The brokers that were waited for in vain.
    unavailable: BTreeSet<BrokerId>,
}

pub async fn verify(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let mut topics = match args.topics.is_empty() {
        true => admin.list_topics().await?,
        false => Vec::new(),
    };
    for name in &args.topics {
        topics.push(admin.describe_topic(name).await?);
    }
    let total = topics.iter().map(|it| it.partitions.len()).sum();
    inform(&format!("verifying {}", partitions(total)));
    let mut verification = Verification {
        admin,
        report: Report::default(),
        total,
        last_progress: Instant::now(),
        unavailable: BTreeSet::new(),
    };
    for topic in &topics {
        for partition in &topic.partitions {
            verification.verify(&topic.name, partition).await?;
        }
    }
    let report = verification.report;
    args.output.print(&report, || text(&report))?;
    match report.findings.len() {
        0 => Ok(()),
        count => Err(CliError::Negative(format!(
            "found {}",
            counted(count as u64, "problem")
        ))),
    }
}

impl Verification {
    /// Verifies a partition as far as it reached at the beginning.
    async fn verify(&mut self, topic: &str, partition: &PartitionMetadata) -> Result<(), CliError> {
        let mut request = Request {
            topic: topic.to_owned(),
            partition: partition.index,
            from_offset: Offset::ZERO,
        };
        let (mut broker, mut end, mut findings) = (partition.leader, None, Vec::<Finding>::new());
        while request.from_offset != Offset::NONE && end.is_none_or(|end| request.from_offset < end)
        {
            let part = match self.verify_part(broker, &request).await {
                Ok(part) => part,
                // The leader may have stopped since.
                Err(_) if broker.take().is_some() => continue,
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                    inform(&format!(
                        "skipping {topic}-{}, which was deleted",
                        partition.index
                    ));
                    return Ok(());
                }
                Err(error) => return Err(error.into()),
            };
            end = end.or(Some(part.end_offset).filter(|it| *it != Offset::NONE));
            request.from_offset = part.next_offset;
            self.report.bytes += part.bytes;
            for new in part.findings {
                if !findings
                    .iter()
                    .any(|it| it.broker_id == new.broker_id && it.kind == new.kind)
                {
                    findings.push(new);
                }
            }
            self.show_progress();
        }
        self.report.partitions += 1;
        self.report.findings.extend(findings);
        Ok(())
    }

    async fn verify_part(
        &mut self,
        broker: Option<BrokerId>,
        request: &Request,
    ) -> Result<Response, ClientError> {
        let began = Instant::now();
        loop {
            let verify = || self.admin.verify_log(broker, request);
            let part = match broker {
                Some(_) => verify().await?,
                None => patiently(verify).await?,
            };
            let unchecked = part.findings.iter().filter(|it| it.kind == UNCHECKED);
            let unchecked = unchecked.map(|it| it.broker_id).collect_set();
            // Damage may be repaired before the next attempt, and would then go unreported.
            let has_other_findings = part.findings.len() > unchecked.len();
            if has_other_findings || unchecked.is_subset(&self.unavailable) {
                return Ok(part);
            }
            if began.elapsed() >= RETRY_TIMEOUT {
                self.unavailable.extend(unchecked);
                return Ok(part);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    fn show_progress(&mut self) {
        if self.last_progress.elapsed() >= PROGRESS_INTERVAL {
            self.last_progress = Instant::now();
            let (done, read) = (self.report.partitions, size(self.report.bytes));
            inform(&format!(
                "{done} of {} verified, {read} read",
                partitions(self.total)
            ));
        }
    }
}

fn text(report: &Report) -> Text {
    let mut text = super::findings::table(&report.findings);
    let outcome = if report.findings.is_empty() {
        " All replicas are intact and agree."
    } else if report.findings.iter().any(|it| it.kind == DAMAGED) {
        " Brokers copy damaged records from another replica, if one has them: verify again to see what is left."
    } else {
        ""
    };
    text.push_paragraph(format!(
        "Read {} in {}.{outcome}",
        size(report.bytes),
        partitions(report.partitions)
    ));
    text
}
