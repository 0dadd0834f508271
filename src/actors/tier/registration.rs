//! Makes sure that this node has the same bucket as the others, by finding the cluster's marker in it. Comparing URLs would
//! miss directories that aren't shared, and forbid moving a bucket.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, ready};
use serde::{Deserialize, Serialize};

use super::errands::{Answered, Errand};
use super::{Result, TierError, Tiers};
use klamm_engine::metadata::VERSION_OF_TIERING;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::{Claim, Standing};
use klamm_model::{ErrorCode, Refusal, lock};
use klamm_protocol::peer::Kind;
use klamm_remote::{Archive, BucketError};

/// Asks what the homes in the bucket say about a node.
#[derive(Clone, Serialize, Deserialize)]
pub struct AskStanding;

impl Errand for AskStanding {
    const KIND: Kind = Kind::ASK_STANDING;
    const TIMEOUT: Duration = Duration::from_millis(500);
    type Answer = Standing;

    fn carry_out(self, tiers: &Tiers) -> LocalBoxFuture<'_, Answered<Standing>> {
        Box::pin(ready(Ok(*lock(&tiers.board.standing))))
    }
}

impl Tiers {
    /// Fails while this node must not change the bucket, or can't.
    pub(super) fn check_registered(&self) -> Answered<()> {
        match self.board.registration_problem() {
            Some(problem) => Err(problem),
            None if self.registered.is_cancelled() => Ok(()),
            None => Err("it hasn't reached the bucket yet".into()),
        }
    }

    /// Leaves this node's home in the bucket, unless the cluster is a copy.
    async fn settle_in(&self) -> Result<()> {
        let (archive, cluster, home) =
            (&self.reader()?.archive, &self.node.cluster, self.node.home);
        let homes = archive.homes(cluster).await?;
        let standing = home.standing(&homes);
        *lock(&self.board.standing) = standing;
        if standing == Standing::AtHome {
            return Ok(());
        }
        let mut others = Vec::from_iter(homes.iter().map(|other| other.broker));
        others.retain(|broker| *broker != home.broker);
        let answers = self.ask_all(&others, AskStanding).await;
        if !standing.is_original(&Vec::from_iter(answers.into_iter().flatten())) {
            let paths = Vec::from_iter(homes.iter().map(|home| format!("{cluster}/{home}")));
            return Err(TierError::ReadOnly(format!(
                "the data directory is a copy or was moved, so the original cluster may still use the bucket; \
                 if that is stopped for good, delete {}",
                paths.join(" and ")
            )));
        }
        archive.replace_homes(cluster, &homes, home).await?;
        *lock(&self.board.standing) = Standing::AtHome;
        Ok(())
    }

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
            if !self.registered.is_cancelled() {
                self.settle_in().await?;
            }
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
        // The number is kept first, since a write that fails may still have arrived.
        let marker = written.get().unwrap_or_else(Archive::new_marker);
        written.set(Some(marker));
        match archive.write_marker(cluster, marker).await {
            Err(error) if archive.homes(cluster).await.is_ok() => Err(TierError::ReadOnly(
                format!("{error}; with read-only credentials, the node can only restore"),
            )),
            outcome => Ok(outcome.map(|()| marker)?),
        }
    }

    pub(super) async fn withdraw(&self, objection: Option<Claim>) -> Result<()> {
        if let Some(objection) = objection {
            self.replace_claims(&[], objection).await?;
        }
        let suspected = self
            .commit(RemoteCommand::Suspect { partition: None })
            .await;
        Ok(suspected.and(self.unregister().await)?)
    }

    pub(super) async fn unregister(&self) -> Result<(), Refusal> {
        let broker = self.node.controller.node;
        match self.image().remote().has_bucket(broker) {
            true => self.commit(RemoteCommand::Unregister { broker }).await,
            false => Ok(()),
        }
    }
}
