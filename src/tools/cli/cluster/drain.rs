//! `klamm cluster drain`: moves all replicas of a broker to other brokers. It succeeds only when the
//! metadata show no replica on the broker, so a script may remove the machine then.

use std::collections::BTreeSet;

use klamm_admin::patience::patiently;
use klamm_admin::placement::{Brokers, Placement};
use klamm_admin::{AdminError, brokers, drain};
use klamm_client::{Admin, ClientError};
use klamm_model::{BrokerId, Pinning};

use super::cordon::{print_cordoned, without_cordoned};
use super::findings::slow_brokers;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{inform, joined, partitions, print, warn};
use crate::reassign::start_moves;

#[derive(Debug, clap::Args)]
pub struct Drain {
    /// The broker's ID
    broker: i32,
    /// Only show what would move
    #[arg(long)]
    dry_run: bool,
    /// Return once the moves have started
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

/// Cordons the broker, and moves its replicas. Partitions without a replica there aren't touched.
pub async fn drain(args: Drain) -> Result<(), CliError> {
    let (admin, broker) = (args.bootstrap.admin().await?, BrokerId(args.broker));
    let (others, planned) = plan(&args.bootstrap, &admin, broker).await?;
    if args.dry_run {
        for partition in &planned {
            let replicas = joined(&partition.replicas);
            print(&format!("{partition} would move to {replicas}"))?;
        }
        return Ok(());
    }
    if cordon(&admin, broker).await? {
        print_cordoned(broker)?;
    }
    start(&admin, broker, &others).await?;
    match args.no_wait {
        true => Ok(()),
        false => wait(&admin, broker).await,
    }
}

/// The brokers that can take the replicas, and the moves. A slow broker is among them only if it is needed.
pub async fn plan(
    bootstrap: &Bootstrap,
    admin: &Admin,
    broker: BrokerId,
) -> Result<(Brokers, Vec<Placement>), AdminError> {
    let mut others = patiently(|| brokers::active(admin)).await?;
    let slow = match bootstrap.may_describe_cluster(admin).await {
        true => slow_brokers(admin, &Vec::from_iter(others.keys().copied())).await,
        false => BTreeSet::new(),
    };
    others.remove(&broker);
    let others = without_cordoned(bootstrap, admin, others).await;
    let mut quick = others.clone();
    quick.retain(|id, _| !slow.contains(id));
    if quick.len() < others.len()
        && let Ok(planned) = patiently(|| drain::plan(admin, broker, &quick)).await
    {
        return Ok((quick, planned));
    }
    let planned = patiently(|| drain::plan(admin, broker, &others)).await?;
    for id in others.keys().filter(|id| slow.contains(id)) {
        warn(&format!(
            "broker {id} is slow, so moves to it end only after it has recovered"
        ));
    }
    Ok((others, planned))
}

/// Returns whether the broker is cordoned now.
pub async fn cordon(admin: &Admin, broker: BrokerId) -> Result<bool, CliError> {
    match patiently(|| brokers::cordon(admin, broker)).await {
        Ok(()) => Ok(true),
        // The controller may run an earlier version, or this user may only move partitions.
        Err(error @ ClientError::Refused { .. }) if !error.is_retriable() => {
            warn(&format!(
                "broker {broker} can't be cordoned, so it may get new partitions: {error}"
            ));
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

/// Starts to move the broker's replicas to the others.
pub async fn start(admin: &Admin, broker: BrokerId, others: &Brokers) -> Result<(), CliError> {
    // Partitions may have been added to the broker before it was cordoned.
    let planned = patiently(|| drain::plan(admin, broker, others)).await?;
    start_moves(admin, &planned, Pinning::Keep).await
}

/// Waits until the broker has no replicas.
pub async fn wait(admin: &Admin, broker: BrokerId) -> Result<(), CliError> {
    let status = |left| format!("broker {broker} still has {}", partitions(left));
    match drain::wait(admin, broker, |left| inform(&status(left))).await {
        Ok(()) => print(&format!("broker {broker} is drained")),
        Err(AdminError::DrainStalled(_, remaining)) => {
            remaining.iter().try_for_each(|it| print(&it.to_string()))?;
            let status = status(remaining.len());
            Err(CliError::failed(format!(
                "{status} that can't be moved now"
            )))
        }
        Err(error) => Err(error.into()),
    }
}
