//! `klamm cluster unregister`: removes a broker from the metadata.
//!
//! The API accepts any broker that isn't running, as Kafka's does. This command also checks that the cluster can do
//! without it.

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{partitions, print};
use klamm_client::Admin;
use klamm_model::BrokerId;

#[derive(Debug, clap::Args)]
pub struct Unregister {
    /// The broker's ID
    broker: i32,
    /// Also remove a voter, or a broker that has replicas. It still counts toward the majority, and its
    /// replicas stay assigned to it
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn unregister(args: Unregister) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let broker = BrokerId(args.broker);
    if !args.force {
        check_dispensable(&admin, broker).await?;
    }
    admin.unregister_broker(broker).await?;
    print(&format!("unregistered broker {broker}"))
}

async fn check_dispensable(admin: &Admin, broker: BrokerId) -> Result<(), CliError> {
    let mut reasons = Vec::new();
    let voters = admin.describe_quorum().await?.current_voters;
    if voters.iter().any(|voter| voter.replica_id == broker) {
        reasons.push(format!(
            "is a voter, and would still count toward the majority (use `klamm cluster remove \
             {broker}`)"
        ));
    }
    let topics = admin.newest_topics().await?;
    let all = topics.iter().flat_map(|topic| &topic.partitions);
    let held = all.filter(|it| it.replicas.contains(&broker)).count();
    if held > 0 {
        let held = partitions(held);
        reasons.push(format!(
            "has replicas of {held} (move them with `klamm cluster drain {broker}`)"
        ));
    }
    match reasons.is_empty() {
        true => Ok(()),
        false => Err(CliError::failed(format!(
            "broker {broker} {}; --force unregisters it anyway",
            reasons.join(", and ")
        ))),
    }
}
