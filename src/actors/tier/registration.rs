//! Makes sure that this node has the same bucket as the others, by finding the cluster's marker in it. Comparing URLs would
//! miss directories that aren't shared, and forbid moving a bucket.
//!
//! After a failed request, the same check waits for the store, so that not every partition has to try.

use tokio::time::sleep;

use super::status::Activity;
use super::{RETRY_BACKOFF, Result, TierError, Tiers};
use klamm_engine::metadata::VERSION_OF_TIERING;
use klamm_engine::metadata::remote::RemoteCommand;

use klamm_model::{ErrorCode, Refusal};
use klamm_remote::BucketError;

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
