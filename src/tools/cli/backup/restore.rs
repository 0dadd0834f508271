//! `klamm cluster restore` and `klamm topic restore`. The brokers do the work, so an interrupted command loses nothing.

use super::{Patience, Progress};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{counted, inform, partitions, print, warn};
use klamm_client::Admin;
use klamm_inspect::remote::RemoteStatus;
use klamm_inspect::{brokers, units};
use klamm_model::Timestamp;
use klamm_protocol::restore::Request;

/// Fill a new cluster from the backup in its bucket
///
/// Its nodes need the bucket and the backup key of the original ones. If the command is interrupted, run it again with the same options.
#[derive(Debug, clap::Args)]
pub struct ClusterArgs {
    /// Leave out this topic; may be repeated
    #[arg(long, value_name = "TOPIC")]
    skip: Vec<String>,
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
    /// End each partition before its first batch with a later timestamp, such as 2027-01-31T09:30:00Z
    #[arg(long, value_name = "TIME", value_parser = units::time)]
    until: Option<Timestamp>,
    /// Give the topics unlimited retention, so that the records of an old backup don't expire at once
    #[arg(long)]
    keep_expired: bool,
    #[command(flatten)]
    patience: Patience,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn cluster(args: ClusterArgs) -> Result<(), CliError> {
    restore(
        Request {
            skipped_topics: args.skip,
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

async fn restore(mut request: Request, args: Common) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let broker = brokers::active(&admin)
        .await?
        .pop()
        .ok_or_else(|| CliError::failed("no broker is active"))?;
    (request.cluster_id, request.until) = (args.cluster, args.until.unwrap_or(Timestamp::NONE));
    request.keep_expired = args.keep_expired;
    let mut newest = Timestamp::NONE;
    let mut response = loop {
        let response = admin.restore(broker, &request).await?;
        newest = newest.max(response.newest_timestamp);
        response.warnings.iter().for_each(|it| warn(it));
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
        inform("keep the original's objects until `klamm backup status` no longer mentions them");
    }
    if newest == Timestamp::NONE && topic.is_some() {
        warn("the restored topic has no records");
    } else if newest != Timestamp::NONE {
        let age = units::age((Timestamp::now() - newest).max(0));
        inform(&format!(
            "only uploaded records can be restored; the newest one is {age} old"
        ));
    }
    let restored = topic.unwrap_or_else(|| partitions(status.partitions.len()));
    print(&format!(
        "restored {restored} from cluster {}",
        response.cluster_id
    ))
}

async fn await_readable(
    admin: &Admin,
    topic: Option<&str>,
    patience: Patience,
) -> Result<RemoteStatus, CliError> {
    let (mut topics, mut progress) = (admin.newest_topics().await?, Progress::new(patience));
    topics.retain(|it| topic.is_none_or(|name| *it.name == *name));
    loop {
        let status = RemoteStatus::gather(admin, topic).await?;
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
        progress.wait(left, &status.problems).await?;
    }
}
