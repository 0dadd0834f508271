//! Closing a leader that has other work to do.

use std::assert_matches;

use tokio::sync::Notify;

use super::*;
use klamm_engine::replica::FencingToken;
use klamm_model::ProducerIdentity;

/// Confirms a transaction when the test says so.
#[derive(Default)]
struct Coordinator {
    asked: Notify,
    confirms: Notify,
}

#[async_trait]
impl TransactionVerifier for Coordinator {
    async fn verify(&self, _: ProducerIdentity, _: PartitionId) -> Result<FencingToken, Refusal> {
        self.asked.notify_one();
        self.confirms.notified().await;
        Ok(FencingToken::MAX)
    }
}

fn transactional_batch() -> Batch {
    let stamp = ProducerStamp {
        producer_id: 1,
        producer_epoch: 0,
        base_sequence: 0,
    };
    let mut builder = BatchBuilder::with_capacity(100);
    builder.append(NOW, None, Some(b"value"), &[]);
    Batch::parse(builder.build_transactional(Codec::None, stamp).unwrap()).unwrap()
}

#[actix_rt::test]
async fn a_batch_that_is_confirmed_just_as_the_leader_closes_does_not_crash_it() {
    let fs = FaultyFs::new(1);
    create_dir_durably(&fs, "/logs".as_ref()).unwrap();
    let leader = lead(empty_log(&fs, 0), 0);
    append(&leader).await;
    let coordinator = Arc::new(Coordinator::default());
    let appended = append_with(
        &leader,
        transactional_batch(),
        Acks::All,
        Some(coordinator.clone()),
    );
    let closed = async {
        coordinator.asked.notified().await;
        // This makes the confirmation the future that actix polls first.
        assert_matches!(leader.fall_asleep().await, Ok(None));
        // The leader runs on this thread, so it finds both events at once.
        coordinator.confirms.notify_one();
        leader.clone().close(Closing::Keep).await
    };
    let (appended, closed) = tokio::join!(appended, closed);
    closed.unwrap();
    match appended {
        Ok(receipt) => assert_eq!(receipt.base_offset, Offset(1)),
        Err(refused) => assert_eq!(refused.refusal.code, ErrorCode::NotLeaderOrFollower),
    }
}
