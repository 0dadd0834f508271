//! The brokers that can take replicas, and cordons, which keep new partitions off a broker (KIP-1066).

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;

use klamm_client::{Admin, ClientError, Resource};
use klamm_model::{BrokerId, Collect};
use klamm_protocol::incremental_alter_configs::AlterConfigOp;

use crate::placement::Brokers;

/// How long each broker has to answer before it counts as unreachable.
pub const BROKER_TIMEOUT: Duration = Duration::from_secs(1);
/// The broker config, and its value for all directories.
const CORDON: &str = "cordoned.log.dirs";
const ALL: &str = "*";

/// The brokers that aren't fenced.
pub async fn active(admin: &Admin) -> Result<Brokers, ClientError> {
    let brokers = admin.describe_cluster().await?.brokers.into_iter();
    let active = brokers.filter(|broker| !broker.is_fenced);
    Ok(active.map(|it| (it.broker_id, it.rack)).collect_map())
}

/// The brokers that are [`active`] and not [`cordoned`].
pub async fn available(admin: &Admin) -> Result<Brokers, ClientError> {
    let mut brokers = active(admin).await?;
    let cordoned = cordoned(admin, brokers.keys().copied().collect()).await;
    brokers.retain(|id, _| !cordoned.contains(id));
    Ok(brokers)
}

/// Keeps new partitions off the broker. Its replicas stay.
pub async fn cordon(admin: &Admin, id: BrokerId) -> Result<(), ClientError> {
    let change = (CORDON.to_owned(), AlterConfigOp::Set, Some(ALL.to_owned()));
    admin.alter_configs(&Resource::Broker(id), &[change]).await
}

/// Lets the broker get new partitions again.
pub async fn uncordon(admin: &Admin, id: BrokerId) -> Result<(), ClientError> {
    let change = (CORDON.to_owned(), AlterConfigOp::Delete, None);
    admin.alter_configs(&Resource::Broker(id), &[change]).await
}

/// Those of these brokers that say they are cordoned. Only a broker itself describes its configs, so one is left out if
/// it doesn't answer, or if the caller lacks DescribeConfigs on the cluster.
pub async fn cordoned(admin: &Admin, brokers: Vec<BrokerId>) -> BTreeSet<BrokerId> {
    let answers = JoinSet::from_iter(brokers.into_iter().map(|id| {
        let admin = admin.clone();
        timeout(BROKER_TIMEOUT, async move {
            let configs = admin.describe_configs(&Resource::Broker(id)).await.ok()?;
            let config = configs.into_iter().find(|config| config.name == CORDON)?;
            config.value?.contains(ALL).then_some(id)
        })
    }));
    let answers = answers.join_all().await;
    answers.into_iter().flatten().flatten().collect_set()
}
