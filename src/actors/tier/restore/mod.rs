//! Creates topics from a backup. Each new partition gets a [`Loan`](klamm_engine::tier::Loan) of the original's objects, and its
//! leader does the rest: it copies those of a tiered topic, and downloads the others.
//!
//! A topic appears with all its pointers in one change, and a cluster's topics keep their ids. So a restore that is repeated
//! continues where it was.
//!
//! | File | Contents |
//! |---|---|
//! | `source` | chooses the cluster and the restore point |
//! | `topic`, `cluster` | what is to be created |
//! | `creation` | checks that all records are there, and creates the topics |

mod cluster;
mod creation;
mod source;
mod topic;

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::errands::{Answered, Errand};
use super::{Result, Tiers, invalid};
use klamm_engine::metadata::{MetadataImage, VERSION_OF_RESTORE_POINTS};
use klamm_model::{Refusal, Timestamp};
use klamm_protocol::peer::Kind;
use klamm_protocol::restore_backup::{Request, Response};
use klamm_remote::Backup;

const PARTITIONS_AT_ONCE: usize = 64;
/// Tiered topics aren't downloaded, so a request reads this much of them beforehand to check it.
const TIERED_READ_BYTES_MAX: u64 = 1 << 30;

struct Restoration<'a> {
    tiers: &'a Tiers,
    request: &'a Request,
    backup: Backup,
    /// What the operator should know about the choice of the backup.
    notes: Vec<String>,
    turns: Semaphore,
    read_bytes_left: Cell<u64>,
}

/// Asks whether a node can at least read the bucket.
#[derive(Clone, Serialize, Deserialize)]
pub struct Reach;

impl Errand for Reach {
    const KIND: Kind = Kind::REACH_BUCKET;
    const TIMEOUT: Duration = Duration::from_secs(60);
    type Answer = Vec<String>;

    /// Returns the clusters that have a backup there.
    fn carry_out(self, tiers: &Tiers) -> LocalBoxFuture<'_, Answered<Vec<String>>> {
        Box::pin(async {
            let reader = tiers.reader().map_err(|refusal| refusal.message)?;
            // Nothing is downloaded while another history has the bucket.
            if tiers.image().remote().marker.is_some() {
                (tiers.check_bucket().await).map_err(|error| error.to_string())?;
            }
            let clusters = reader.archive.clusters().await;
            let clusters = clusters.map_err(|error| error.to_string())?;
            Ok(clusters.into_iter().map(|cluster| cluster.0).collect())
        })
    }
}

fn given(time: Timestamp) -> Option<Timestamp> {
    (time != Timestamp::NONE).then_some(time)
}

impl Tiers {
    /// Restores one topic, or the next part of a cluster.
    pub async fn restore(self: &Arc<Self>, request: Request) -> Result<Response, Refusal> {
        self.on_own_thread(async move |tiers| {
            let image = tiers.node.controller.current_image().await?;
            image.check_brokers_support(VERSION_OF_RESTORE_POINTS)?;
            let (backup, notes) = tiers.find_backup(&request, &image).await?;
            tiers.check_brokers_reach(&backup, &image).await?;
            let restoration = Restoration {
                tiers,
                request: &request,
                backup,
                notes,
                turns: Semaphore::new(PARTITIONS_AT_ONCE),
                read_bytes_left: Cell::new(TIERED_READ_BYTES_MAX),
            };
            match &request.topic {
                Some(name) => restoration.of_topic(&image, name).await,
                None => restoration.of_cluster(&image).await,
            }
        })
        .await
    }

    /// A broker with read-only credentials can't register, and is asked instead.
    async fn check_brokers_reach(&self, backup: &Backup, image: &MetadataImage) -> Result<()> {
        let brokers = image.brokers().map(|broker| broker.id);
        let unsure = Vec::from_iter(brokers.filter(|id| !image.remote().has_bucket(*id)));
        for (broker, answer) in unsure.iter().zip(self.ask_all(&unsure, Reach).await) {
            let reason = match answer {
                Ok(clusters) if clusters.contains(&backup.cluster.0) => continue,
                Ok(_) => format!("the remote.url of broker {broker} lacks the backup"),
                Err(reason) => reason,
            };
            return Err(invalid(format!("all brokers must reach the bucket: {reason}")).into());
        }
        Ok(())
    }
}
