//! `klamm queue list` and `describe`: the members of share groups, and what they have yet to do.

use std::fmt::Display;

use serde::Serialize;

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Table, Text, counted, or_dash, warn};
use klamm_client::{Admin, QueuePartition};
use klamm_inspect::dead_letters::DeadLetters;

/// List all share groups, with their unfinished records and dead letters
#[derive(Debug, clap::Args)]
pub struct List {
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

/// Show a share group's members, and what has become of its records
///
/// Each record is UNFINISHED, DONE, FAILED or LOST, counted from the group's last reset. LOCKED and DELAYED are parts of
/// UNFINISHED. A dash means unknown. Dead letters count until they are redriven.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The group's ID
    group: String,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

/// Values that are unknown are null.
#[derive(Serialize)]
struct Described {
    group: String,
    unfinished: Option<i64>,
    done: Option<i64>,
    failed: Option<i64>,
    lost: Option<i64>,
    dead_letter_topic: Option<String>,
    dead_letters: Option<u64>,
    may_have_more_dead_letters: bool,
    members: Vec<Member>,
    partitions: Vec<Partition>,
}

impl Described {
    /// Marks the number of dead letters if it is only a lower bound.
    fn qualified(&self, count: impl Display) -> String {
        match self.may_have_more_dead_letters {
            true => format!("at least {count}"),
            false => count.to_string(),
        }
    }
}

#[derive(Serialize)]
struct Member {
    member_id: String,
    client_id: String,
    host: String,
}

#[derive(Serialize)]
struct Partition {
    topic: String,
    partition: i32,
    start: Option<i64>,
    unfinished: Option<i64>,
    locked: Option<i64>,
    delayed: Option<i64>,
    done: Option<i64>,
    failed: Option<i64>,
    lost: Option<i64>,
    oldest_holder: Option<String>,
}

pub async fn list(args: List) -> Result<(), CliError> {
    let (admin, mut queues) = (args.bootstrap.admin().await?, Vec::new());
    for group in admin
        .list_groups()
        .await?
        .iter()
        .filter(|it| it.group_type == "share")
    {
        queues.extend(describe(&admin, &group.group_id).await?);
    }
    args.output.print(&queues, || {
        Table::new(&queues)
            .left("GROUP", |it| &it.group)
            .right("MEMBERS", |it| it.members.len())
            .right("UNFINISHED", |it| or_dash(it.unfinished))
            .right("DEAD", |it| it.qualified(or_dash(it.dead_letters)))
            .text()
    })
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let Some(queue) = describe(&args.bootstrap.admin().await?, &args.group).await? else {
        return Err(CliError::failed(format!(
            "there is no share group {}",
            args.group
        )));
    };
    args.output.print(&queue, || text(&queue))
}

async fn describe(admin: &Admin, group: &str) -> Result<Option<Described>, CliError> {
    let Some(queue) = admin.describe_queue(group).await? else {
        return Ok(None);
    };
    // They need further rights.
    let (dead, count) = match DeadLetters::of(admin, group).await {
        Ok(Some(dead)) => {
            let count = dead.count().await;
            (Some(dead), count.map(Some))
        }
        other => (None, other.map(|_| None)),
    };
    let count = count.unwrap_or_else(|error| {
        warn(&format!("can't count the dead letters of {group}: {error}"));
        None
    });
    let total =
        |count: fn(&QueuePartition) -> Option<i64>| queue.partitions.iter().map(count).sum();
    Ok(Some(Described {
        group: group.into(),
        unfinished: total(|partition| partition.lag),
        done: total(|partition| partition.accepted),
        failed: total(|partition| partition.failed),
        lost: total(|partition| partition.lost),
        dead_letters: count.map(|it| it.found),
        may_have_more_dead_letters: count.is_some_and(|it| it.is_partial),
        dead_letter_topic: dead.map(|it| it.topic),
        members: Vec::from_iter(queue.members.into_iter().map(|it| Member {
            member_id: it.member_id,
            client_id: it.client_id,
            host: it.host,
        })),
        partitions: Vec::from_iter(queue.partitions.into_iter().map(|it| Partition {
            topic: it.topic,
            partition: it.partition,
            start: it.start.map(|it| it.0),
            unfinished: it.lag,
            locked: it.locked,
            delayed: it.delayed,
            done: it.accepted,
            failed: it.failed,
            lost: it.lost,
            oldest_holder: it.oldest_holder,
        })),
    }))
}

fn text(queue: &Described) -> Text {
    let mut heading = format!(
        "{}: {}",
        queue.group,
        counted(queue.members.len() as u64, "member")
    );
    if let (Some(topic), Some(count)) = (&queue.dead_letter_topic, queue.dead_letters) {
        heading += &format!(
            ", {} in {topic}",
            queue.qualified(counted(count, "dead letter"))
        );
    }
    if let Some(lost @ 1..) = queue.lost {
        heading += &format!(
            ", up to {} lost to retention or deletion",
            counted(lost as u64, "record")
        );
    }
    let members = Table::new(&queue.members)
        .left("MEMBER", |it| &it.member_id)
        .left("CLIENT", |it| &it.client_id)
        .left("HOST", |it| &it.host);
    let partitions = Table::new(&queue.partitions)
        .left("TOPIC", |it| &it.topic)
        .right("PARTITION", |it| it.partition)
        .right("START", |it| or_dash(it.start))
        .right("UNFINISHED", |it| or_dash(it.unfinished))
        .right("LOCKED", |it| or_dash(it.locked))
        .right("DELAYED", |it| or_dash(it.delayed))
        .right("DONE", |partition| or_dash(partition.done))
        .right("FAILED", |partition| or_dash(partition.failed))
        .right("LOST", |partition| or_dash(partition.lost))
        .left("OLDEST HELD BY", |it| or_dash(it.oldest_holder.as_ref()));
    let mut text = Text::from(heading);
    text.push_paragraph(members.text_unless_empty());
    text.push_paragraph(partitions.text_unless_empty());
    text
}
