//! Makes sure that no copy of the cluster uses its bucket, and no later state of it has done so.

use std::sync::Arc;

use tokio::sync::oneshot;

use super::archiver::AskClaim;
use super::{Result, TierError, Tiers, storage_error};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::Claim;
use klamm_remote::BucketError;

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
        self.claim_bucket_after(None).await
    }

    /// Of two clusters that claim the bucket at the same moment, at least one sees the other's claim afterwards.
    pub(super) async fn claim_for_deletion(&self, after: Option<u64>) -> Result<()> {
        self.claim_bucket_after(after).await?;
        self.check_bucket().await.map(drop)
    }

    async fn claim_bucket_after(&self, after: Option<u64>) -> Result<()> {
        let (reply, claimed) = oneshot::channel();
        _ = self.archiver.command(AskClaim { after, reply }).await;
        claimed
            .await
            .map_err(|_| storage_error("the archiver has stopped"))?
    }

    async fn list_claims(&self) -> Result<Vec<Claim>> {
        let archive = &self.reader()?.archive;
        let marker = self.image().remote().marker.unwrap_or_default();
        match archive.claims(&self.node.cluster, marker).await {
            Err(BucketError::Missing(path)) => Err(TierError::Foreign(format!(
                "remote.url isn't the cluster's bucket, since it lacks {path}; \
                 correct the URL or mount the directory; if the bucket is lost, create that object to continue without it"
            ))),
            listed => Ok(listed?),
        }
    }

    pub(super) async fn write_claim(&self, claim: Claim) -> Result<()> {
        let (archive, earlier) = (&self.reader()?.archive, self.check_bucket().await?);
        self.commit(RemoteCommand::Claim(claim)).await?;
        Ok(archive
            .replace_claims(&self.node.cluster, &earlier, claim)
            .await?)
    }
}
