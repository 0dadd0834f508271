//! `klamm backup status`: what is in the bucket, and what a disaster would lose.

use serde::Serialize;

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Table, Text, age, counted, partitions, size, thousands};
use klamm_inspect::remote::{RemoteStatus, RemoteTopic, by_topic};
use klamm_model::Timestamp;

/// Show what is in the bucket, and what a disaster would lose at this moment
///
/// It exits with 3 if there are problems. Only the topics that this user may describe count.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Report {
    backs_up: bool,
    metadata_saved_at: Option<Timestamp>,
    is_metadata_saved: bool,
    total: RemoteTopic,
    topics: Vec<RemoteTopic>,
    /// The partitions whose uploads have stopped at one.
    open_transactions: Vec<String>,
    /// The partitions that still need the objects from which they were restored.
    restoring_partitions: usize,
    problems: Vec<String>,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let mut status = RemoteStatus::gather(&admin, None).await?;
    if !status.has_bucket && status.problems.is_empty() {
        return Err(CliError::Negative(
            "the cluster has no bucket: set remote.url and remote.backup_key_file".into(),
        ));
    }
    if let (true, all @ [first, ..]) = (
        status.backs_up,
        &status.unreported(&admin.list_topics().await?)[..],
    ) {
        status.problems.push(format!(
            "no leader reports a backup of {}, such as {first}",
            partitions(all.len())
        ));
    }
    let blocked = status
        .partitions
        .iter()
        .filter(|it| it.uploaded_to == it.stable_end && it.stable_end < it.end);
    let report = Report {
        backs_up: status.backs_up,
        metadata_saved_at: status.metadata_saved_at,
        is_metadata_saved: status.is_metadata_saved,
        total: RemoteTopic::of("", &Vec::from_iter(&status.partitions)),
        topics: by_topic(&status.partitions),
        open_transactions: blocked
            .map(|it| format!("{}-{}", it.topic, it.partition))
            .collect(),
        restoring_partitions: status
            .partitions
            .iter()
            .filter(|it| it.borrowed_offsets > 0)
            .count(),
        problems: status.problems,
    };
    args.output.print(&report, || text(&report))?;
    match report.problems.len() {
        0 => Ok(()),
        count => Err(CliError::Negative(format!(
            "found {}",
            counted(count as u64, "problem")
        ))),
    }
}

/// How old the records that the bucket lacks may be.
pub fn behind(topic: &RemoteTopic) -> String {
    match topic.backlog_offsets {
        0 => "-".into(),
        _ => topic.backlog_age_ms.map_or("unknown".into(), age),
    }
}

fn text(report: &Report) -> Text {
    let mut text = Text::from(verdict(report));
    if let Some(at) = report.metadata_saved_at.filter(|_| report.backs_up) {
        let state = if report.is_metadata_saved {
            "haven't changed since"
        } else {
            "may have changed since"
        };
        text.push(format!(
            "Topics and settings were backed up {} ago, and {state}.",
            age(Timestamp::now() - at)
        ));
    }
    if let all @ [first, ..] = &report.open_transactions[..] {
        text.push(format!(
            "Uploads wait for open transactions in {}, such as {first}.",
            partitions(all.len())
        ));
    }
    if report.restoring_partitions > 0 {
        text.push(format!(
            "The restore of {} still needs the original's objects.",
            partitions(report.restoring_partitions)
        ));
    }
    let topics = Table::new(&report.topics)
        .left("TOPIC", |it| &it.name)
        .left("TIERED", |it| if it.is_tiered { "yes" } else { "no" })
        .right("LOCAL", |it| size(it.local_bytes))
        .right("REMOTE", |it| size(it.remote_bytes))
        .right("BACKLOG", |it| size(it.backlog_bytes))
        .right("OFFSETS", |it| thousands(it.backlog_offsets))
        .right("BEHIND", behind);
    text.push_paragraph(topics.text_unless_empty());
    text.push_paragraph(Text::from_iter(report.problems.iter().cloned()));
    text
}

fn verdict(
    Report {
        total,
        backs_up,
        metadata_saved_at,
        is_metadata_saved,
        problems,
        ..
    }: &Report,
) -> String {
    let caveat = match (problems.is_empty(), is_metadata_saved) {
        (false, _) => ", apart from the problems below",
        (true, false) => ", apart from any new topics",
        (true, true) => "",
    };
    let period = String::from_iter(
        total
            .backlog_age_ms
            .map(|it| format!(", from the last {}", age(it))),
    );
    match (backs_up, metadata_saved_at, total.backlog_offsets) {
        (false, ..) => String::from(
            "Backups are off, so the cluster can't be restored from its bucket: \
             set remote.backup_key_file.",
        ),
        (_, None, _) => String::from(
            "A disaster now could lose everything, since the current metadata aren't backed up.",
        ),
        (.., 0) => format!("A disaster now would lose no records{caveat}."),
        (.., offsets) => format!(
            "A disaster now would lose up to {} (about {}){period}{caveat}.",
            counted(offsets, "record"),
            size(total.backlog_bytes)
        ),
    }
}
