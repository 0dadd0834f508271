//! Where a replay ends.

use super::*;
use crate::fake_broker::TOPIC;
use crate::replay::{Replay, Until};
use crate::tests::client;

#[tokio::test]
async fn a_gap_moves_the_end_of_a_replay_that_catches_up() {
    for (gap, until, end) in [
        (1, Until::Offset(Offset(3)), 3),
        (0, Until::CaughtUp(Offset(3)), 3),
        (1, Until::CaughtUp(Offset(3)), 6),
        (0, Until::HighWatermark, 5),
    ] {
        let broker = FakeBroker::start(1).await;
        put(&broker, 0, 1);
        broker.state().logs[0].end += gap;
        put(&broker, 0, 4);
        let consumer = client(&broker).await.consumer(ConsumerConfig::default());
        let mut replay = Replay::new(consumer, TOPIC);
        replay.start(0, StartAt::Beginning, until).await.unwrap();
        while replay.reached_end().is_none() {
            in_time(replay.poll(2 * TIMEOUT)).await.unwrap();
        }
        assert_eq!(replay.reached_end(), Some(Offset(end)));
    }
}
