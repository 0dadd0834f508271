//! Makes sure that no copy of the cluster uses its bucket, and no later state of it has done so.
//!
//! Each commit and each deletion comes after a new [`Claim`]. So however recent a copy of the disks is, it lacks the claim for
//! whatever the original has done since. Work that waits for a claim at the same time shares one.

use std::sync::Arc;
use std::time::Instant;

use uuid::Uuid;

use super::{Result, TierError, Tiers};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::Claim;
use klamm_model::BrokerId;
use klamm_remote::BucketError;

pub struct LastClaim {
    claim: Claim,
    /// When it was begun, and how that has ended.
    attempt: Option<(Instant, Result<()>)>,
}

impl LastClaim {
    pub fn new(broker: BrokerId) -> LastClaim {
        let run = Uuid::new_v4().as_u64_pair().1;
        LastClaim {
            claim: Claim {
                broker,
                run,
                number: 0,
            },
            attempt: None,
        }
    }
}

impl Tiers {
    /// Fails unless the bucket is still the cluster's alone.
    pub(super) async fn check_bucket(&self) -> Result<Vec<Claim>> {
        let (claims, cluster) = (self.list_claims().await?, &self.node.cluster);
        let foreign = |image: Arc<MetadataImage>| {
            let unknown = claims.iter().filter(|it| !image.remote().has_made(**it));
            Vec::from_iter(unknown.map(|it| format!("{cluster}/{it}")))
        };
        if foreign(self.image()).is_empty() {
            return Ok(claims);
        }
        // This node's image may only be behind.
        match &foreign(self.node.controller.current_image().await?)[..] {
            [] => Ok(claims),
            paths => Err(TierError::Foreign(format!(
                "a copy or a later state of this cluster has written to the bucket; \
                 to give up what that has uploaded, stop it for good and delete {}",
                paths.join(" and ")
            ))),
        }
    }

    /// The same, and lets any copy of the cluster know.
    pub(super) async fn claim_bucket(&self) -> Result<()> {
        self.claim_bucket_after(Instant::now()).await
    }

    /// Any claim will do that was begun after this time.
    pub(super) async fn claim_bucket_after(&self, time: Instant) -> Result<()> {
        let (asked, mut last) = (Instant::now(), self.claim.lock().await);
        match &last.attempt {
            Some((begun, Ok(()))) if *begun > time => return Ok(()),
            Some((begun, Err(error))) if *begun > asked => return Err(error.clone()),
            _ => {}
        }
        last.claim.number += 1;
        let (begun, outcome) = (Instant::now(), self.write_claim(last.claim).await);
        last.attempt = Some((begun, outcome.clone()));
        outcome
    }

    async fn list_claims(&self) -> Result<Vec<Claim>> {
        let archive = &self.reader()?.archive;
        let marker = self.image().remote().marker.unwrap_or_default();
        match archive.claims(&self.node.cluster, marker).await {
            Err(BucketError::Missing(path)) => Err(TierError::Foreign(format!(
                "remote.url isn't the cluster's bucket, since it lacks {path}; \
                 to continue without what was in the bucket, create that object"
            ))),
            listed => Ok(listed?),
        }
    }

    async fn write_claim(&self, claim: Claim) -> Result<()> {
        let (archive, earlier) = (&self.reader()?.archive, self.check_bucket().await?);
        self.commit(RemoteCommand::Claim(claim)).await?;
        Ok(archive
            .replace_claims(&self.node.cluster, &earlier, claim)
            .await?)
    }
}
