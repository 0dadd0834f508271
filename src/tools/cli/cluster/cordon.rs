//! `klamm cluster cordon` and `uncordon`: a cordoned broker isn't chosen for new partitions (KIP-1066).

use std::collections::BTreeSet;

use klamm_admin::brokers;
use klamm_admin::placement::Brokers;
use klamm_client::Admin;
use klamm_model::{BrokerId, Operation, Resource};

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{print, warn};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The broker's ID
    broker: i32,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn cordon(args: Args) -> Result<(), CliError> {
    let (admin, broker) = (args.bootstrap.admin().await?, BrokerId(args.broker));
    brokers::cordon(&admin, broker).await?;
    print_cordoned(broker)
}

pub async fn uncordon(args: Args) -> Result<(), CliError> {
    let (admin, broker) = (args.bootstrap.admin().await?, BrokerId(args.broker));
    brokers::uncordon(&admin, broker).await?;
    print(&format!("broker {broker} can get new partitions again"))
}

pub fn print_cordoned(broker: BrokerId) -> Result<(), CliError> {
    print(&format!(
        "broker {broker} gets no new partitions until you run `klamm cluster uncordon {broker}`"
    ))
}

/// Those of these brokers that are cordoned. It is empty if the user may not ask.
pub async fn cordoned(
    bootstrap: &Bootstrap,
    admin: &Admin,
    among: Vec<BrokerId>,
) -> BTreeSet<BrokerId> {
    // Asking without the right would be logged as a denial.
    match bootstrap
        .is_denied(admin, Operation::DescribeConfigs, Resource::CLUSTER)
        .await
    {
        true => BTreeSet::new(),
        false => brokers::cordoned(admin, among).await,
    }
}

/// Leaves out the cordoned brokers, with a warning for each.
pub async fn without_cordoned(
    bootstrap: &Bootstrap,
    admin: &Admin,
    mut brokers: Brokers,
) -> Brokers {
    for id in cordoned(bootstrap, admin, brokers.keys().copied().collect()).await {
        warn(&format!("broker {id} is cordoned, so it gets no replicas"));
        brokers.remove(&id);
    }
    brokers
}
