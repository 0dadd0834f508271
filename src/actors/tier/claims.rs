//! Makes sure that no copy of the cluster uses its bucket, and no later state of it has done so.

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
        let foreign = |image: &MetadataImage| {
            let listed = claims.iter().copied();
            Vec::from_iter(listed.filter(|claim| !image.remote().has_made(*claim)))
        };
        if foreign(&self.image()).is_empty() {
            return Ok(claims);
        }
        // This node's image may only be behind.
        let image = self.node.controller.current_image().await?;
        let foreign = foreign(&image);
        let paths = Vec::from_iter(foreign.iter().map(|claim| format!("{cluster}/{claim}")));
        let problem = format!(
            "a copy or a later state of this cluster has written to the bucket; \
             to give up what that has uploaded, stop it for good and delete {}",
            paths.join(" and ")
        );
        match foreign
            .iter()
            .any(|claim| image.remote().knows_run_of(*claim))
        {
            _ if foreign.is_empty() => Ok(claims),
            true => Err(TierError::Foreign(problem)),
            false => Err(TierError::Rival(problem)),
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
        self.replace_claims(&self.check_bucket().await?, claim)
            .await
    }

    pub(super) async fn replace_claims(&self, earlier: &[Claim], claim: Claim) -> Result<()> {
        let archive = &self.reader()?.archive;
        self.commit(RemoteCommand::Claim(claim)).await?;
        Ok(archive
            .replace_claims(&self.node.cluster, earlier, claim)
            .await?)
    }
}
