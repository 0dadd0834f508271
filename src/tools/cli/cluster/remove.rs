//! `klamm cluster remove` and `replace`: take a node's vote and its replicas, and then its registration. Each step is
//! skipped if it is done, so both can be repeated.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use klamm_admin::patience::{change_patiently, patiently};
use klamm_admin::placement::{Brokers, changed, evacuate};
use klamm_admin::{AdminError, brokers, reassignment};
use klamm_client::Admin;
use klamm_model::{BrokerId, ErrorCode, Pinning};

use super::{drain, voter};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::print;
use crate::reassign::start_moves;

const START_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Args)]
pub struct Remove {
    /// The node's ID
    node: i32,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Replace {
    /// The ID of the node that goes
    old: i32,
    /// The ID of the node that takes its place. It must be running
    new: i32,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn remove(args: Remove) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    remove_node(&args.bootstrap, &admin, BrokerId(args.node)).await
}

pub async fn replace(args: Replace) -> Result<(), CliError> {
    let (old, new) = (BrokerId(args.old), BrokerId(args.new));
    if old == new {
        return Err(CliError::Usage(
            "a node can't replace itself: just start it with its new disk".into(),
        ));
    }
    let admin = args.bootstrap.admin().await?;
    let successor = await_available(&admin, new).await?;
    // In this order the voters never become too few, which would make the controller choose a successor itself.
    let voters = voter::ids(&admin).await?;
    if voters.contains(&old) && !voters.contains(&new) {
        voter::add(&admin, new).await?;
    }
    let mut placed = patiently(|| reassignment::current(&admin)).await?;
    placed.retain(|it| it.replicas.contains(&old) && !it.replicas.contains(&new));
    if !placed.is_empty() {
        let moves = changed(&placed, evacuate(&placed, old, &successor)?);
        // Otherwise the balancer would fill the node again.
        drain::cordon(&admin, old).await?;
        start_moves(&admin, &moves, Pinning::Keep).await?;
    }
    remove_node(&args.bootstrap, &admin, old).await
}

/// This one broker, with its rack. If it has just started, the others may not know that yet.
async fn await_available(admin: &Admin, node: BrokerId) -> Result<Brokers, CliError> {
    let began = Instant::now();
    while began.elapsed() < START_TIMEOUT {
        if let Some(entry) = patiently(|| brokers::available(admin))
            .await?
            .remove_entry(&node)
        {
            return Ok([entry].into());
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(CliError::failed(format!(
        "node {node} isn't running in this cluster, or is cordoned"
    )))
}

async fn remove_node(bootstrap: &Bootstrap, admin: &Admin, node: BrokerId) -> Result<(), CliError> {
    let voters = voter::ids(admin).await?;
    if voters == [node] {
        return Err(CliError::failed(format!(
            "node {node} is the only voter: add another one first"
        )));
    }
    let is_voter = voters.contains(&node);
    // Nothing changes unless the replicas have a place to go. A founder may never have registered.
    let others = match drain::plan(bootstrap, admin, node).await {
        Err(AdminError::UnknownBroker(..)) if is_voter => return voter::remove(admin, node).await,
        planned => planned?.0,
    };
    if is_voter {
        voter::remove(admin, node).await?;
    }
    let registered = patiently(|| admin.describe_cluster()).await?.brokers;
    let is_registered = registered.iter().any(|it| it.broker_id == node);
    drain::cordon(admin, node).await?;
    drain::start(admin, node, &others).await?;
    drain::wait(admin, node).await?;
    if is_voter {
        voter::warn_if_even(admin).await?;
    }
    if patiently(|| brokers::active(admin))
        .await?
        .contains_key(&node)
    {
        return print(&format!(
            "stop node {node} now, and then run `klamm cluster remove {node}` to unregister it"
        ));
    }
    if is_registered {
        change_patiently(ErrorCode::BrokerIdNotRegistered, || {
            admin.unregister_broker(node)
        })
        .await?;
    }
    print(&format!("removed node {node}"))
}
