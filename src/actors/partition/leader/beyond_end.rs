//! Reads beyond the log's end ([`ReadsBeyondEnd`](klamm_engine::replica::ReadsBeyondEnd)). Another broker may lead by now, and
//! have more records. To find out, the leader asks the controller for the ISR that it already has, which only the
//! present leader gets.

use actix::prelude::*;

use super::PartitionLeader;
use klamm_engine::replica::BeyondEndRead;
use klamm_model::{ErrorCode, Offset, Refusal, Uptime};

impl PartitionLeader {
    /// Refuses a read beyond the end with a retriable error, until it is confirmed that this replica leads.
    pub(super) fn check_end(
        &mut self,
        offset: Offset,
        context: &mut Context<Self>,
    ) -> Result<(), Refusal> {
        if offset <= self.keeper.log.end_offset() || !self.replica.has_others() {
            return Ok(());
        }
        match self.beyond_end.read(offset, Uptime::now()) {
            BeyondEndRead::OutOfRange => return Ok(()),
            BeyondEndRead::Ask(question) => self.confirm_leadership(question, context),
            BeyondEndRead::Wait => {}
        }
        let end = self.keeper.log.end_offset();
        Err(Refusal::new(
            ErrorCode::OffsetNotAvailable,
            format!(
                "offset {offset} is beyond the log's end {end}, and this broker may no longer be the leader"
            ),
        ))
    }

    fn confirm_leadership(&mut self, question: u64, context: &mut Context<Self>) {
        let isr = self.replica.unchanged_isr();
        // `None` if a member has restarted since its last acknowledgement. The next one comes soon.
        let Some(change) = self.alter_partition(&isr) else {
            return;
        };
        let metadata = self.isr.metadata();
        let asked = async move { metadata.change(change).await };
        context.spawn(asked.into_actor(self).map(move |decided, leader, _| {
            let is_same = leader.replica.epoch() == isr.leader_epoch;
            match decided {
                Ok(_) if is_same => leader.beyond_end.confirmed(question),
                Ok(_) => {}
                Err(refusal) => log::info!(
                    "partition {}: can't confirm leadership for a read beyond the end of the log: \
                     {refusal}",
                    leader.status.name()
                ),
            }
        }));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use async_trait::async_trait;

    use super::super::Read;
    use super::super::isr::Metadata;
    use super::super::tests::{NODE, WAIT_MAX, lead_beside, registered};
    use crate::partition::FirstBatch;
    use klamm_engine::metadata::MetadataImage;
    use klamm_engine::metadata::change::{Change, Decided};
    use klamm_model::{BrokerId, ErrorCode, Isolation, LeaderEpoch, Offset};

    /// A controller that can't be reached at first.
    struct Unreachable {
        image: Arc<MetadataImage>,
        is_reachable: AtomicBool,
    }

    #[async_trait]
    impl Metadata for Unreachable {
        fn image(&self) -> Arc<MetadataImage> {
            self.image.clone()
        }

        async fn change(&self, _: Change) -> Decided {
            match self.is_reachable.load(Ordering::SeqCst) {
                true => Ok(Vec::new()),
                false => Err(ErrorCode::RequestTimedOut.into()),
            }
        }
    }

    #[actix_rt::test]
    async fn an_offset_beyond_the_end_is_out_of_range_only_once_the_leadership_is_confirmed() {
        let image = registered(&MetadataImage::default(), NODE, 1);
        let metadata = Arc::new(Unreachable {
            image: Arc::new(image),
            is_reachable: AtomicBool::new(false),
        });
        let leader = lead_beside(BrokerId(2), metadata.clone());
        // The log has one record.
        let end = Offset(1);
        let read = async |offset| {
            let read = Read {
                current_leader_epoch: LeaderEpoch::NONE,
                offset,
                bytes_max: 1 << 20,
                first: FirstBatch::Always,
                isolation: Isolation::ReadUncommitted,
                rack: None,
                reader: None,
            };
            let found = leader.read(read).await.unwrap().found;
            found.err().map(|refusal| refusal.code)
        };
        let beyond = Offset(end.0 + 1);
        for _ in 0..10 {
            assert_eq!(read(beyond).await, Some(ErrorCode::OffsetNotAvailable));
        }
        assert_eq!(read(end).await, None);

        metadata.is_reachable.store(true, Ordering::SeqCst);
        let confirmed = async {
            while read(beyond).await == Some(ErrorCode::OffsetNotAvailable) {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(WAIT_MAX, confirmed).await.unwrap();
        assert_eq!(read(beyond).await, Some(ErrorCode::OffsetOutOfRange));
    }
}
