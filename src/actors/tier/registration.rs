//! Makes sure that this node has the same bucket as the others, by finding the cluster's marker in it. Comparing URLs would
//! miss directories that aren't shared, and forbid moving a bucket.

use std::cell::Cell;

use super::{Result, Tiers};
use klamm_engine::metadata::VERSION_OF_TIERING;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_model::{ErrorCode, Refusal};
use klamm_remote::BucketError;

impl Tiers {
    /// `written` is a marker of this node that the cluster may not have accepted.
    pub(super) async fn register(&self, written: &Cell<Option<u64>>) -> Result<()> {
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
            if let Some(unused) = written.get().filter(|own| *own != marker) {
                archive.delete_marker(&self.node.cluster, unused).await?;
            }
            written.set(None);
            self.registered.cancel();
            return Ok(());
        }
    }

    /// The cluster's marker, or a new one if the cluster can take another bucket.
    async fn marker(&self, written: &Cell<Option<u64>>) -> Result<u64> {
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
        if let Some(marker) = written.get() {
            return Ok(marker);
        }
        let marker = archive.write_marker(cluster).await?;
        written.set(Some(marker));
        Ok(marker)
    }

    pub(super) async fn withdraw(&self) -> Result<(), Refusal> {
        let suspected = self
            .commit(RemoteCommand::Suspect { partition: None })
            .await;
        suspected.and(self.unregister().await)
    }

    pub(super) async fn unregister(&self) -> Result<(), Refusal> {
        let broker = self.node.controller.node;
        match self.image().remote().has_bucket(broker) {
            true => self.commit(RemoteCommand::Unregister { broker }).await,
            false => Ok(()),
        }
    }
}
