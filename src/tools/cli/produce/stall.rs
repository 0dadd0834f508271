//! Says why nothing is acknowledged, while the producer keeps retrying.

use std::future::Future;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use super::Args;
use crate::cluster::findings::slow_brokers;
use crate::cluster::quorum;
use crate::output::{joined, warn};
use klamm_admin::brokers::BROKER_TIMEOUT;
use klamm_client::{Client, ClientError, PartitionMetadata};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A fail-over takes less.
const FIRST_WARNING_AFTER: Duration = Duration::from_secs(3);
const WARNING_INTERVAL: Duration = Duration::from_secs(30);
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs `work`, and warns while it makes no progress. `answered` is the number of records that have their outcome, or
/// `None` while the command only waits for its input.
pub async fn watched<T>(
    args: &Args,
    client: &Client,
    answered: impl Fn() -> Option<u64>,
    work: impl Future<Output = T>,
) -> T {
    let watch = async {
        let (mut seen, mut since, mut warn_after) =
            (answered(), Instant::now(), FIRST_WARNING_AFTER);
        loop {
            sleep(CHECK_INTERVAL).await;
            if seen.is_none() || answered() != seen {
                (seen, since, warn_after) = (answered(), Instant::now(), FIRST_WARNING_AFTER);
            } else if since.elapsed() >= warn_after {
                let causes = match timeout(DIAGNOSIS_TIMEOUT, causes(args, client)).await {
                    Ok(Ok(causes)) => causes.join("; "),
                    Ok(Err(error)) => error.to_string(),
                    Err(_) => "the brokers aren't responding".to_owned(),
                };
                let waited = since.elapsed();
                if answered() == seen {
                    warn(&format!(
                        "no acknowledgement for {} s, still trying: {causes}",
                        waited.as_secs()
                    ));
                }
                warn_after = waited + WARNING_INTERVAL;
            }
        }
    };
    tokio::select! {
        done = work => done,
        never = watch => never,
    }
}

/// What is wrong with the cluster or the topic.
async fn causes(args: &Args, client: &Client) -> Result<Vec<String>, ClientError> {
    let admin = client.admin();
    let mut causes = Vec::new();
    let brokers = admin.describe_brokers(BROKER_TIMEOUT).await?.brokers;
    for broker in brokers.iter().filter(|it| it.process_id == 0) {
        causes.push(format!(
            "broker {} is unreachable at {}:{}",
            broker.broker_id, broker.host, broker.port
        ));
    }
    if args.bootstrap.may_describe_cluster(&admin).await {
        let answering = brokers.iter().filter(|broker| broker.process_id != 0);
        let answering = Vec::from_iter(answering.map(|broker| broker.broker_id));
        let slow = slow_brokers(&admin, &answering).await;
        causes.extend(slow.iter().map(|id| format!("broker {id} is slow")));
        match quorum::confirmed(&admin).await {
            Ok(_) | Err(quorum::NoQuorum::Denied) => {}
            Err(cause) => causes.push(cause.to_string()),
        }
    }
    let partitions = admin.describe_topic(&args.topic).await?.partitions;
    let is_used = |it: &&PartitionMetadata| args.partition.is_none_or(|only| only == it.index);
    let weakest = partitions.iter().filter(is_used);
    if let Some(partition) = weakest.min_by_key(|it| (it.leader.is_some(), it.in_sync.len())) {
        let name = format!("{}-{}", args.topic, partition.index);
        if partition.leader.is_none() {
            causes.push(format!("{name} has no leader"));
        } else if partition.in_sync.len() < partition.replicas.len() {
            let in_sync = joined(&partition.in_sync);
            causes.push(format!(
                "{name} is in sync only on {in_sync}, which may be below min.insync.replicas"
            ));
        }
    }
    if causes.is_empty() {
        causes.push(
            "the brokers are responding, so the cause may be a quota, a full disk, \
             min.insync.replicas or a mirror that isn't cut over"
                .into(),
        );
    }
    Ok(causes)
}
