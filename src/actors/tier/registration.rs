//! Makes sure that this node has the same bucket as the others, by finding the cluster's marker in it. Comparing URLs would
//! miss directories that aren't shared, and forbid moving a bucket. The claims beside the marker show that no copy of
//! the cluster uses it.
//!
//! After a failed request, the same check waits for the store, so that not every partition has to try.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::sleep;
use uuid::Uuid;

use super::status::Activity;
use super::{Result, TierError, Tiers, RETRY_BACKOFF};
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::metadata::{MetadataImage, VERSION_OF_TIERING};
use klamm_engine::tier::Claim;
use klamm_model::{BrokerId, ErrorCode, Refusal};
use klamm_remote::BucketError;

/// How often a node that uploads makes a new claim. A copy of its disks that is more recent can't be told from the original.
const CLAIM_INTERVAL: Duration = Duration::from_secs(5);

pub struct LastClaim {
    claim: Claim,
    written_at: Option<Instant>,
}

impl LastClaim {
    pub fn new(broker: BrokerId) -> LastClaim {
        LastClaim {
            claim: Claim {
                broker,
                run: Uuid::new_v4().as_u64_pair().1,
                number: 0,
            },
            written_at: None,
        }
    }
}

impl Tiers {
    pub(super) async fn stay_registered(&self) {
        let (mut backoff, mut written, mut has_suspected) = (RETRY_BACKOFF, None, false);
        loop {
            let registered = self.register(&mut written).await;
            self.problems
                .report(Activity::Registration, None, &registered);
            self.is_ready.send_replace(registered.is_ok());
            if matches!(registered, Err(TierError::Foreign(_))) && !has_suspected {
                has_suspected = self
                    .commit(RemoteCommand::Suspect { partition: None })
                    .await
                    .and(self.unregister().await)
                    .is_ok();
            }
            if registered.is_err() {
                sleep(backoff.next_delay()).await;
                continue;
            }
            (backoff, has_suspected) = (RETRY_BACKOFF, false);
            while *self.is_ready.borrow()
                && self.image().remote().has_bucket(self.node.controller.node)
            {
                sleep(self.tick()).await;
            }
        }
    }

    /// `written` is a marker of this node that the cluster may not have accepted.
    async fn register(&self, written: &mut Option<u64>) -> Result<()> {
        let (archive, broker) = (&self.reader()?.archive, self.node.controller.node);
        self.image().check_brokers_support(VERSION_OF_TIERING)?;
        loop {
            let (marker, key, image) =
                (self.marker(written).await?, archive.key_id(), self.image());
            if image.remote().marker != Some(marker)
                || image.remote().brokers.get(&broker) != Some(&key)
            {
                match self
                    .commit(RemoteCommand::Register {
                        broker,
                        marker,
                        key,
                    })
                    .await
                {
                    // Another node was first.
                    Err(refusal) if refusal.code == ErrorCode::InvalidUpdateVersion => continue,
                    committed => committed?,
                }
            }
            if let Some(unused) = written.filter(|it| *it != marker) {
                archive.delete_marker(&self.node.cluster, unused).await?;
            }
            *written = None;
            return Ok(());
        }
    }

    /// Fails unless the bucket is still the cluster's alone. It comes before anything is deleted.
    pub(super) async fn check_bucket(&self) -> Result<Vec<Claim>> {
        let cluster = &self.node.cluster;
        let claims = match self.reader()?.archive.claims(cluster, self.image().remote().marker.unwrap_or_default()).await {
Err(BucketError::Missing(path)) => return Err(TierError::Foreign(format!(
"remote.url isn't the cluster's bucket, since it lacks {path}; to continue without what was in the bucket, create that object"))),
listed => listed? };
        let foreign = |image: Arc<MetadataImage>| {
            Vec::from_iter(
                claims
                    .iter()
                    .filter(|it| !image.remote().has_made(**it))
                    .map(|it| format!("{cluster}/{it}")),
            )
        };
        if !foreign(self.image()).is_empty() {
            if let paths @ [_, ..] = &foreign(self.node.controller.current_image().await?)[..] {
                return Err(TierError::Foreign(format!(
"a copy or a later state of this cluster has written to the bucket; to give up what that has uploaded, stop it for good and delete {}", paths.join(" and "))));
            }
        }
        Ok(claims)
    }

    /// The same, and lets any copy of the cluster know. It comes before anything is committed.
    pub(super) async fn claim_bucket(&self) -> Result<()> {
        let (listed, mut last) = (self.check_bucket().await?, self.claim.lock().await);
        if last
            .written_at
            .is_none_or(|it| it.elapsed() > CLAIM_INTERVAL)
        {
            last.claim.number += 1;
            self.commit(RemoteCommand::Claim(last.claim)).await?;
            self.reader()?
                .archive
                .replace_claims(&self.node.cluster, &listed, last.claim)
                .await?;
            last.written_at = Some(Instant::now());
        }
        Ok(())
    }

    /// The cluster's marker, or a new one if the cluster can take another bucket.
    async fn marker(&self, written: &mut Option<u64>) -> Result<u64> {
        let (archive, image, cluster) = (&self.reader()?.archive, self.image(), &self.node.cluster);
        if let Some(marker) = image.remote().marker {
            let is_replaced = image.may_replace_bucket(self.node.controller.node)
                && matches!(
                    archive.claims(cluster, marker).await,
                    Err(BucketError::Missing(_))
                );
            if !is_replaced {
                return self.check_bucket().await.map(|_| marker);
            }
        }
        match *written {
            Some(marker) => Ok(marker),
            None => Ok(*written.insert(archive.write_marker(cluster).await?)),
        }
    }

    pub(super) async fn unregister(&self) -> Result<(), Refusal> {
        let broker = self.node.controller.node;
        match self.image().remote().has_bucket(broker) {
            true => self.commit(RemoteCommand::Unregister { broker }).await,
            false => Ok(()),
        }
    }
}
