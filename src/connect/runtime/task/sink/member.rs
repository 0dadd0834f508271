//! A sink task's place in its group.
//!
//! It is a static member (KIP-345), so its successor gets its partitions at once, and fences it. A group doesn't rebalance
//! when a static member returns with other topics. So the instance id contains a fingerprint of the subscription, and a task
//! removes the members that have become obsolete.

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::Duration;

use tokio::time::sleep;

use klamm_client::{
    Assignor, Commits, Consumer, ConsumerConfig, GroupConfig, OffsetReset, RebalanceListener,
    TopicPartition,
};
use klamm_connect::Result;
use klamm_model::{Backoff, Offset};

use super::subscription::Subscription;
use crate::config::SinkConfig;
use crate::task::{Attempt, client_error};

/// How long the partitions of a task that has failed or was paused stay its own.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// How soon a task learns of a rebalance.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(300);
/// The size of the records that are fetched ahead of the sink.
const BUFFER_BYTES: usize = 8 * 1024 * 1024;
/// The size of the records that are converted between two looks at the group and the topics.
const POLL_BYTES_MAX: usize = 1024 * 1024;
/// The pause before a task looks at its group again.
const LOOK_BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));

/// A change of the assignment.
pub enum Change {
    Assigned(Vec<TopicPartition>),
    Removed(Vec<TopicPartition>),
}

struct Listener(mpsc::Sender<Change>);

impl RebalanceListener for Listener {
    fn on_assigned(&mut self, partitions: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        let _ = self.0.send(Change::Assigned(partitions.to_vec()));
        BTreeMap::new()
    }

    fn on_revoked(&mut self, partitions: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        self.on_lost(partitions);
        BTreeMap::new()
    }

    fn on_lost(&mut self, partitions: &[TopicPartition]) {
        let _ = self.0.send(Change::Removed(partitions.to_vec()));
    }
}

/// The task's instance id in its group. `None` while there is no topic to read.
pub(super) fn instance_id(attempt: &Attempt<'_>, subscription: &Subscription) -> Option<String> {
    let (connector, number) = (&attempt.task.config.name, attempt.task.number);
    (subscription.topics().len() > 0)
        .then(|| format!("{connector}-{number}-{:08x}", subscription.fingerprint()))
}

/// The number of the task with this instance id, if it is one of this connector.
pub fn task_of_member(connector: &str, instance_id: &str) -> Option<usize> {
    let rest = instance_id.strip_prefix(connector)?.strip_prefix('-')?;
    let (number, fingerprint) = rest.split_once('-')?;
    u32::from_str_radix(fingerprint, 16).ok()?;
    number.parse().ok()
}

/// Returns a consumer, which joins the group if there is anything to read, and the changes of its assignment.
pub(super) fn join(
    attempt: &Attempt<'_>,
    config: &SinkConfig,
    subscription: &Subscription,
) -> Result<(Consumer, mpsc::Receiver<Change>)> {
    let fetching = ConsumerConfig {
        // The task decides, so that it never skips records unnoticed.
        offset_reset: OffsetReset::Error,
        buffer_bytes: BUFFER_BYTES,
        poll_bytes_max: POLL_BYTES_MAX,
        ..ConsumerConfig::default()
    };
    let mut consumer = attempt
        .client
        .consumer_with_isolation(fetching, config.isolation);
    let (listener, changes) = mpsc::channel();
    if let Some(instance_id) = instance_id(attempt, subscription) {
        let host = &attempt.task.host;
        let shortest = host
            .setting("group.min.session.timeout.ms")
            .unwrap_or_default();
        let longest = host
            .setting("group.max.session.timeout.ms")
            .unwrap_or(Duration::MAX);
        let session_timeout = config
            .session_timeout
            .unwrap_or(SESSION_TIMEOUT.max(shortest).min(longest));
        let group = GroupConfig {
            instance_id: Some(instance_id),
            session_timeout,
            heartbeat_interval: HEARTBEAT_INTERVAL.min(session_timeout / 3),
            // However slow the other system is, another task wouldn't be faster.
            max_poll_interval: Duration::MAX,
            // Cooperatively, a partition moves in two rebalances, and its old owner starts the second. The successor of
            // a static member wouldn't know that, so a restart between the two would leave the partition to nobody.
            assignors: vec![Assignor::RoundRobin],
            commits: Commits::Explicit,
            ..GroupConfig::from(&*config.group)
        };
        consumer
            .subscribe_with(subscription.topics(), group, Listener(listener))
            .map_err(client_error)?;
    }
    Ok((consumer, changes))
}

/// Removes this task's members for other subscriptions, and those of tasks that the connector no longer has. It waits until
/// the task has joined, since a group that has become empty delays its next rebalance.
pub(super) async fn remove_obsolete(attempt: &Attempt<'_>, group: &str, own: Option<String>) {
    let mut backoff = LOOK_BACKOFF;
    // If it fails for long, the sessions of those members end anyway.
    while !try_remove_obsolete(attempt, group, own.as_deref())
        .await
        .unwrap_or(false)
    {
        sleep(backoff.next_delay()).await;
    }
}

/// Returns whether it is done.
async fn try_remove_obsolete(
    attempt: &Attempt<'_>,
    group: &str,
    own: Option<&str>,
) -> Result<bool> {
    let (task, admin) = (attempt.task, attempt.client.admin());
    let described = admin.group_members(group).await.map_err(client_error)?;
    let members = described.into_iter().flat_map(|group| group.members);
    let instances: Vec<String> = members.filter_map(|member| member.instance_id).collect();
    if own.is_some_and(|own| !instances.iter().any(|instance| instance == own)) {
        return Ok(false);
    }
    for instance in instances
        .iter()
        .filter(|instance| Some(instance.as_str()) != own)
    {
        let number = task_of_member(&task.config.name, instance);
        if number.is_some_and(|number| number == task.number || number >= task.config.tasks) {
            admin
                .remove_static_member(group, instance)
                .await
                .map_err(client_error)?;
        }
    }
    Ok(true)
}
