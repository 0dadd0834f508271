//! Sets and removes replication throttles for moves, as kafka-reassign-partitions does.

use std::collections::{BTreeMap, BTreeSet};

use crate::placement::Placement;
use klamm_client::{Admin, ClientError, ConfigChange, Reassigning, Resource};
use klamm_model::{BrokerId, Collect, ErrorCode};
use klamm_protocol::describe_configs::ConfigSource;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;

const RATES: [&str; 2] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];
const LEADERS: &str = "leader.replication.throttled.replicas";
const FOLLOWERS: &str = "follower.replication.throttled.replicas";
const TOPIC_SOURCE: i8 = ConfigSource::DynamicTopicConfig as i8;

/// A partition that is copied to other brokers.
#[derive(Debug, PartialEq)]
struct Move {
    topic: String,
    partition: i32,
    /// The current replicas. Any of them may become the leader, and so the source of the copy.
    from: Vec<BrokerId>,
    /// The new replicas.
    to: Vec<BrokerId>,
}

/// Limits the copying of planned and running moves to `rate` bytes per second on each involved broker, in each
/// direction. Returns those brokers.
pub async fn set_throttle(
    admin: &Admin,
    planned: &[Placement],
    rate: i64,
) -> Result<Vec<BrokerId>, ClientError> {
    let moving = admin.list_reassignments().await?;
    let mut current = BTreeMap::new();
    for topic in admin.newest_topics().await? {
        for partition in &topic.partitions {
            let key = (topic.name.to_string(), partition.index);
            current.insert(key, partition.replicas.clone());
        }
    }
    let moves = moves(planned, &moving, &current);
    let involved = moves.iter().flat_map(|one| one.from.iter().chain(&one.to));
    let involved = involved.copied().collect_set();
    for broker in &involved {
        let rates = RATES.map(|name| set_config(name, rate.to_string()));
        admin
            .alter_configs(&Resource::Broker(*broker), &rates)
            .await?;
    }
    let mut topics: BTreeMap<&str, (Vec<String>, Vec<String>)> = BTreeMap::new();
    for one in &moves {
        let (leaders, followers) = topics.entry(&one.topic).or_default();
        let replica = |id: &BrokerId| format!("{}:{id}", one.partition);
        leaders.extend(one.from.iter().map(replica));
        followers.extend(one.to.iter().map(replica));
    }
    for (topic, (leaders, followers)) in topics {
        let lists = [
            set_config(LEADERS, leaders.join(",")),
            set_config(FOLLOWERS, followers.join(",")),
        ];
        admin
            .alter_configs(&Resource::Topic(topic.into()), &lists)
            .await?;
    }
    Ok(Vec::from_iter(involved))
}

/// The outcome of [`remove_throttles`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Throttles {
    /// None of the topics had any.
    Absent,
    /// They stay, because a move that is throttled continues.
    InUse,
    /// Those of the topics and of all brokers are gone.
    Removed,
}

/// Removes the throttles of these topics and of all brokers.
pub async fn remove_throttles(
    admin: &Admin,
    topics: BTreeSet<&str>,
) -> Result<Throttles, ClientError> {
    let mut throttled = Vec::new();
    for topic in topics {
        if !throttled_replicas(admin, topic).await?.is_empty() {
            throttled.push(Resource::Topic(topic.into()));
        }
    }
    if throttled.is_empty() {
        return Ok(Throttles::Absent);
    }
    // The balancer may have started other moves, which aren't throttled.
    for moving in admin
        .list_reassignments()
        .await?
        .chunk_by(|a, b| a.topic == b.topic)
    {
        let replicas = throttled_replicas(admin, &moving[0].topic).await?;
        let partitions = replicas
            .iter()
            .filter_map(|it| it.split(':').next())
            .collect_set();
        let is_throttled = |it: &Reassigning| partitions.contains(&*it.partition.to_string());
        if partitions.contains("*") || moving.iter().any(is_throttled) {
            return Ok(Throttles::InUse);
        }
    }
    for topic in &throttled {
        let lists = [LEADERS, FOLLOWERS].map(reset_config);
        admin.alter_configs(topic, &lists).await?;
    }
    for broker in admin.describe_cluster().await?.brokers {
        let rates = RATES.map(reset_config);
        admin
            .alter_configs(&Resource::Broker(broker.broker_id), &rates)
            .await?;
    }
    Ok(Throttles::Removed)
}

/// The entries of both lists that the topic has set: `PARTITION:BROKER` or `*`. An empty list counts as one entry.
async fn throttled_replicas(admin: &Admin, topic: &str) -> Result<Vec<String>, ClientError> {
    let configs = match admin.describe_configs(&Resource::Topic(topic.into())).await {
        Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => Vec::new(),
        configs => configs?,
    };
    let own = configs.iter().filter(|it| it.config_source == TOPIC_SOURCE);
    let lists = own.filter(|it| [LEADERS, FOLLOWERS].contains(&&*it.name));
    let entries = lists.flat_map(|it| it.value.as_deref().unwrap_or_default().split(','));
    Ok(entries.map(|entry| entry.trim().to_owned()).collect())
}

fn set_config(name: &str, value: String) -> ConfigChange {
    (name.to_owned(), AlterConfigOp::Set, Some(value))
}

fn reset_config(name: &str) -> ConfigChange {
    (name.to_owned(), AlterConfigOp::Delete, None)
}

/// The copies made for the plan and for the moves in progress.
fn moves(
    planned: &[Placement],
    moving: &[Reassigning],
    current: &BTreeMap<(String, i32), Vec<BrokerId>>,
) -> Vec<Move> {
    let mut targets: BTreeMap<(String, i32), &[BrokerId]> = BTreeMap::new();
    let mut adding: BTreeMap<(String, i32), &[BrokerId]> = BTreeMap::new();
    for moving in moving {
        let key = (moving.topic.clone(), moving.partition);
        targets.insert(key.clone(), &moving.replicas);
        adding.insert(key, &moving.adding);
    }
    targets.extend(
        planned
            .iter()
            .map(|placed| (placed.key(), &placed.replicas[..])),
    );
    let one = |(key, target): ((String, i32), &[BrokerId])| {
        let adding = adding.get(&key).copied().unwrap_or_default();
        let is_complete = |id: &&BrokerId| !adding.contains(id);
        let from = current.get(&key)?.iter().filter(is_complete);
        let from: Vec<BrokerId> = from.copied().collect();
        let is_new = |id: &&BrokerId| !from.contains(id);
        let to = target.iter().filter(is_new).copied().collect();
        let (topic, partition) = key;
        Some(Move {
            topic,
            partition,
            from,
            to,
        })
    };
    targets.into_iter().filter_map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_model::join;

    fn ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().copied().map(BrokerId).collect()
    }

    #[test]
    fn planned_and_running_moves_copy_from_complete_replicas() {
        let planned = ["a", "b"].map(|topic| Placement {
            topic: topic.into(),
            partition: 0,
            replicas: ids(&[2, 3]),
        });
        let under_way = |topic: &str| Reassigning {
            topic: topic.into(),
            partition: 0,
            replicas: ids(&[3, 2, 1]),
            adding: ids(&[3]),
            removing: ids(&[1]),
        };
        let now = BTreeMap::from([
            (("a".into(), 0), ids(&[1, 2])),
            // Already moving to broker 3.
            (("b".into(), 0), ids(&[3, 2, 1])),
            (("c".into(), 0), ids(&[3, 2, 1])),
        ]);
        let moves = moves(&planned, &[under_way("b"), under_way("c")], &now);
        let copies = moves.iter().map(|one| {
            format!(
                "{}: {} to {}",
                one.topic,
                join(&one.from, ","),
                join(&one.to, ",")
            )
        });
        let copies: Vec<String> = copies.collect();
        assert_eq!(copies, ["a: 1,2 to 3", "b: 2,1 to 3", "c: 2,1 to 3"]);
    }
}
