//! `klamm cluster restore` and `klamm topic restore`. The brokers do the work, so an interrupted command loses nothing.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::{Patience, Progress, any_broker};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{counted, inform, partitions, print, warn};
use klamm_admin::patience::patiently;
use klamm_client::Admin;
use klamm_inspect::remote::{PointStatus, RemoteStatus};
use klamm_inspect::units;
use klamm_model::Timestamp;
use klamm_protocol::restore_backup::Request;

/// Longer than a broker pauses between two attempts.
const DAMAGE_PATIENCE: Duration = Duration::from_secs(12);

/// Fill a new cluster from the backup in its bucket
///
/// It takes the latest restore point. The nodes need the bucket and the backup key of the original ones. If the command is
/// interrupted, run it again with the same options.
#[derive(Debug, clap::Args)]
pub struct ClusterArgs {
    /// Leave out this topic; may be repeated
    #[arg(long, value_name = "TOPIC")]
    skip: Vec<String>,
    /// Take each partition's latest upload instead of a restore point. That can split transactions
    #[arg(long, conflicts_with = "at")]
    latest: bool,
    #[command(flatten)]
    common: Common,
}

/// Create a topic from the bucket: a deleted one, an earlier state, or one of another cluster
#[derive(Debug, clap::Args)]
pub struct TopicArgs {
    /// The original topic's name or ID
    name: String,
    /// The name of the new topic [default: the original's]
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<String>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, clap::Args)]
struct Common {
    /// The ID of the original cluster, if the bucket has several
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    cluster: Option<String>,
    /// Take the last restore point at or before this time, as in `klamm backup list`
    #[arg(long, value_name = "TIME", value_parser = units::time)]
    at: Option<Timestamp>,
    /// End each partition before its first batch with a later timestamp, such as 2027-01-31T09:30:00Z
    #[arg(long, value_name = "TIME", value_parser = units::time)]
    until: Option<Timestamp>,
    /// Give the topics unlimited retention, so that the records of an old backup don't expire at once
    #[arg(long)]
    keep_expired: bool,
    /// Let retention delete restored records at once
    #[arg(long, conflicts_with_all = ["keep_expired", "include_removed"])]
    drop_expired: bool,
    /// Also restore what retention or delete-records has removed, with unlimited retention
    #[arg(long)]
    include_removed: bool,
    /// Restore what is left if objects are missing or damaged, and name each gap
    #[arg(long)]
    partial: bool,
    #[command(flatten)]
    patience: Patience,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn cluster(args: ClusterArgs) -> Result<(), CliError> {
    restore(
        Request {
            skipped_topics: args.skip,
            latest: args.latest,
            ..Request::default()
        },
        args.common,
    )
    .await
}

pub async fn topic(args: TopicArgs) -> Result<(), CliError> {
    restore(
        Request {
            topic: Some(args.name),
            new_name: args.new_name,
            ..Request::default()
        },
        args.common,
    )
    .await
}

async fn restore(request: Request, args: Common) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let broker = any_broker(&admin).await?;
    let mut request = Request {
        cluster_id: args.cluster,
        at: args.at.unwrap_or(Timestamp::NONE),
        until: args.until.unwrap_or(Timestamp::NONE),
        keep_expired: args.keep_expired,
        drop_expired: args.drop_expired,
        include_removed: args.include_removed,
        partial: args.partial,
        ..request
    };
    let (mut newest, mut gaps, mut warned) = (Timestamp::NONE, BTreeSet::new(), BTreeSet::new());
    let mut response = loop {
        let response = admin.restore_backup(broker, &request).await?;
        newest = newest.max(response.newest_timestamp);
        let mut new_gaps = response
            .gaps
            .iter()
            .filter(|gap| gaps.insert(String::clone(gap)));
        new_gaps.try_for_each(|gap| print(gap))?;
        let warnings = response.warnings.iter();
        warnings
            .filter(|text| warned.insert(String::clone(text)))
            .for_each(|text| warn(text));
        if response.remaining_topics == 0 {
            break response;
        }
        inform(&format!(
            "created {}, {} to go",
            counted(response.topics.len() as u64, "topic"),
            response.remaining_topics
        ));
        request.cluster_id = Some(response.cluster_id);
    };
    let topic = request.topic.and(response.topics.pop());
    let status = await_readable(&admin, topic.as_deref(), args.patience).await?;
    if status.partitions.iter().any(|it| it.borrowed_offsets > 0) {
        inform(
            "the brokers are still copying the original's objects: `klamm backup now` waits for that",
        );
    }
    let age = |time: Timestamp| units::age((Timestamp::now() - time).max(0));
    let mut details = String::new();
    if response.point_time != Timestamp::NONE {
        let time = response.point_time;
        details = format!(
            " as of {} ({} ago)",
            klamm_remote::exact_time(time),
            age(time)
        );
    } else if newest != Timestamp::NONE {
        inform(&format!(
            "the newest restored record is {} old",
            age(newest)
        ));
    }
    if newest == Timestamp::NONE && topic.is_some() {
        warn("the restored topic has no records");
    }
    if !gaps.is_empty() {
        details += &format!(", with {}", counted(gaps.len() as u64, "gap"));
    }
    let restored = topic.unwrap_or_else(|| partitions(status.partitions.len()));
    print(&format!(
        "restored {restored} from cluster {}{details}",
        response.cluster_id
    ))
}

async fn await_readable(
    admin: &Admin,
    topic: Option<&str>,
    patience: Patience,
) -> Result<RemoteStatus, CliError> {
    let (mut topics, mut progress) = (admin.newest_topics().await?, Progress::new(patience));
    let mut damaged_since = None;
    topics.retain(|it| topic.is_none_or(|name| *it.name == *name));
    loop {
        let status = patiently(|| RemoteStatus::gather(admin, topic)).await?;
        let offsets = Vec::from_iter(
            status
                .partitions
                .iter()
                .map(|it| it.unreadable_offsets as u64)
                .filter(|it| *it > 0),
        );
        let left = match offsets.len() + status.unreported(&topics).len() {
            0 => return Ok(status),
            count => format!(
                "waiting for {}, with {} to download",
                partitions(count),
                counted(offsets.iter().sum(), "offset")
            ),
        };
        let answers = PointStatus::gather(admin, &status.brokers, false)
            .await
            .answers;
        let mut stopped = answers
            .given
            .into_values()
            .flat_map(|state| state.stopped_restores);
        let is_awaited = |problem: &String| {
            let name = problem
                .split(':')
                .next()
                .and_then(|partition| partition.rsplit_once('-'));
            topic.is_none() || name.map(|(name, _)| name) == topic
        };
        if let Some(problem) = stopped.find(is_awaited) {
            // After the object is put back, the next attempt takes a while.
            if damaged_since.get_or_insert_with(Instant::now).elapsed() > DAMAGE_PATIENCE {
                let undo = topic.map_or("start again with empty disks", |_| "delete the topic");
                return Err(CliError::failed(format!(
                    "{problem}; put that object back, or {undo} and restore with --partial"
                )));
            }
        }
        progress.wait(left, &status.problems).await?;
    }
}
