//! The active controller purges deleted topics from the bucket. The metadata remember each until its folder has stayed empty, so
//! neither an outage nor a late upload leaves anything behind.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::status::Activity;
use super::{Result, Tiers};
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_model::{Now, SettledClock, Timestamp, TopicId};

/// How long a folder must stay empty, in multiples of `remote.garbage_delay_ms`.
const QUIET_DELAYS: u32 = 6;

impl Tiers {
    pub(super) async fn purge_deleted_topics(&self) {
        let (mut clock, mut purged_at) = (SettledClock::new(Now::read()), HashMap::new());
        loop {
            sleep(self.tick()).await;
            let purged = self
                .purge_due(clock.time(Now::read()), &mut purged_at)
                .await;
            self.report(Activity::Purge, None, &purged);
        }
    }

    async fn purge_due(
        &self,
        now: Timestamp,
        purged_at: &mut HashMap<TopicId, Instant>,
    ) -> Result<()> {
        let (image, config) = (self.image(), &self.node.config);
        purged_at.retain(|id, _| image.remote().deleted.contains_key(id));
        if !self.is_active_controller() || !*self.is_ready.borrow() {
            return Ok(());
        }
        let quiet = Duration::from_millis(config.garbage_delay_ms) * QUIET_DELAYS;
        for (&topic, deleted) in &image.remote().deleted {
            let Some(since) = deleted.since else {
                self.commit(RemoteCommand::DateDeletion { topic, at: now })
                    .await?;
                continue;
            };
            // A snapshot from before the deletion would name objects that are gone.
            let is_in_backup = self.backs_up()
                && image
                    .remote()
                    .snapshot
                    .is_some_and(|it| it.name.sequence < deleted.version);
            let waits = now - since < config.delete_delay_ms as i64
                || purged_at.get(&topic).is_some_and(|it| it.elapsed() < quiet);
            if waits || is_in_backup || self.image().restore_sources().any(|it| it == topic) {
                continue;
            }
            self.claim_bucket().await?;
            let objects = self
                .reader()?
                .archive
                .purge(&self.node.cluster, topic)
                .await?;
            if purged_at.insert(topic, Instant::now()).is_some() && objects == 0 {
                self.commit(RemoteCommand::Forget { topic }).await?;
            }
        }
        Ok(())
    }
}
