//! `klamm backup status`: what is in the bucket, and what a disaster would lose.

use std::collections::BTreeSet;

use serde::Serialize;

use super::check_objects;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Table, Text, age, counted, partitions, size, thousands};
use klamm_inspect::remote::{PointStatus, RemoteStatus, RemoteTopic, by_topic};
use klamm_model::Timestamp;
use klamm_remote::exact_time;

/// Show what is in the bucket, and what a disaster would lose at this moment
///
/// It has the brokers check that all objects exist, and exits with 3 if there are problems. Only the topics that this user
/// may describe count.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Don't check the objects, which takes requests to the store for each partition
    #[arg(long)]
    quick: bool,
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
    /// `None` if the cluster takes no restore points, or the user may not describe it.
    restore_point: Option<PointReport>,
    are_objects_checked: bool,
    /// What is yet to be uploaded.
    total: RemoteTopic,
    topics: Vec<RemoteTopic>,
    /// The partitions whose uploads have stopped at one.
    open_transactions: Vec<String>,
    /// The partitions that still need the objects from which they were restored.
    restoring_partitions: usize,
    problems: Vec<String>,
}

#[derive(Serialize)]
struct PointReport {
    /// `None` if there is no point, or the latest has to be replaced.
    time: Option<Timestamp>,
    has_settings: bool,
    /// How many offsets it lacks, if that is known.
    lacking_offsets: Option<u64>,
    /// What the next point is waiting for.
    delay: Option<String>,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let found = match args.quick {
        true => None,
        false => check_objects(&admin).await?,
    };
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
    let are_objects_checked = found.is_some();
    let known = BTreeSet::from_iter(status.problems.clone());
    (status.problems).extend(
        found
            .into_iter()
            .flatten()
            .filter(|problem| !known.contains(problem)),
    );
    let points = PointStatus::gather(&admin, &status.brokers, true).await;
    if status.backs_up && points.are_taken() && points.time().is_none() {
        let problem = "there is no restore point yet, or the latest may be damaged: \
            `klamm backup now` takes one";
        status.problems.push(problem.into());
    }
    let restore_point = points
        .latest()
        .filter(|_| points.are_taken())
        .map(|state| PointReport {
            time: points.time(),
            has_settings: state.has_settings,
            lacking_offsets: points.lacking_offsets(&status.partitions),
            delay: state.delay.clone(),
        });
    let blocked = status
        .partitions
        .iter()
        .filter(|it| it.uploaded_to == it.stable_end && it.stable_end < it.end);
    let report = Report {
        backs_up: status.backs_up,
        metadata_saved_at: status.metadata_saved_at,
        is_metadata_saved: status.is_metadata_saved,
        restore_point,
        are_objects_checked,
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
    if let Some(point) = &report.restore_point {
        if let Some(time) = point.time {
            let (time, age) = (exact_time(time), age((Timestamp::now() - time).max(0)));
            let settings = if point.has_settings {
                "has all"
            } else {
                "may lack"
            };
            text.push(format!(
                "The latest restore point is {time}, {age} ago. \
                 It {settings} current topics and settings."
            ));
        }
        if let Some(reason) = &point.delay {
            text.push(format!("The next restore point is delayed: {reason}."));
        }
    } else if let Some(at) = report.metadata_saved_at.filter(|_| report.backs_up) {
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
    text.push(
        match (report.are_objects_checked, report.problems.is_empty()) {
            (true, true) => {
                "All objects exist. Only `klamm backup verify` checks their contents.".into()
            }
            (true, false) => Text::default(),
            (false, _) => "The objects weren't checked.".into(),
        },
    );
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

fn verdict(report: &Report) -> String {
    let (total, point) = (&report.total, report.restore_point.as_ref());
    let has_settings = point.map_or(report.is_metadata_saved, |point| point.has_settings);
    let caveat = match (report.problems.is_empty(), has_settings) {
        (false, _) => ", apart from the problems below",
        (true, false) => ", apart from any new topics",
        (true, true) => "",
    };
    let period = |age_ms: i64| format!(", from the last {}", age(age_ms.max(0)));
    let (offsets, details) = match point {
        _ if !report.backs_up => {
            return "Backups are off, so the cluster can't be restored from its bucket: \
                set remote.backup_key_file."
                .into();
        }
        Some(PointReport { time: None, .. }) => {
            return "A disaster now could lose everything, for the reason below.".into();
        }
        Some(PointReport {
            time: Some(time),
            lacking_offsets,
            ..
        }) => match lacking_offsets {
            Some(offsets) => (*offsets, period(Timestamp::now() - *time)),
            None => {
                return format!(
                    "A disaster now would lose what was written since the latest \
                     restore point{caveat}."
                );
            }
        },
        None if report.metadata_saved_at.is_none() => {
            return "A disaster now could lose everything, \
                since the current metadata aren't backed up."
                .into();
        }
        None => {
            let period = total.backlog_age_ms.map(period).unwrap_or_default();
            (
                total.backlog_offsets,
                format!(" (about {}){period}", size(total.backlog_bytes)),
            )
        }
    };
    match offsets {
        0 => format!("A disaster now would lose no records{caveat}."),
        _ => format!(
            "A disaster now would lose up to {}{details}{caveat}.",
            counted(offsets, "record")
        ),
    }
}
