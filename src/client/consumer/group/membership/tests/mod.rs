//! The steps of a membership, without a coordinator.

use std::assert_matches;

use super::*;
use klamm_model::{ErrorCode, Offset};
use klamm_protocol::join_group::Response as Joined;

mod errors;
mod rebalances;

/// A membership with a clock.
struct Harness {
    member: Membership,
    now: Instant,
}

fn config() -> MemberConfig {
    MemberConfig {
        group_id: "g".into(),
        is_static: false,
        is_cooperative: true,
        heartbeat_interval: Duration::from_secs(1),
        max_poll_interval: Duration::from_secs(300),
        client: ClientConfig::default(),
        consumer: ConsumerConfig::default(),
    }
}

fn parts(numbers: &[i32]) -> BTreeSet<TopicPartition> {
    numbers.iter().map(|n| ("t".into(), *n)).collect()
}

fn joined(generation: i32) -> Joined {
    Joined {
        generation_id: generation,
        protocol_name: Some("cooperative-sticky".into()),
        leader: "other".into(),
        member_id: "me".into(),
        ..Default::default()
    }
}

fn refused_with(code: ErrorCode) -> Joined {
    Joined {
        error_code: code,
        generation_id: -1,
        ..Default::default()
    }
}

fn lost_connection() -> ClientError {
    ClientError::ConnectionLost {
        address: "b:1".into(),
        reason: "reset".into(),
    }
}

impl Harness {
    fn new() -> Harness {
        Harness::with(config())
    }

    fn with(config: MemberConfig) -> Harness {
        let now = Instant::now();
        Harness {
            member: Membership::new(config, now),
            now,
        }
    }

    fn advance(&mut self) -> Vec<Effect> {
        self.member.advance(self.now)
    }

    /// The only effect that is due.
    fn only_effect(&mut self) -> Effect {
        let mut effects = self.advance();
        let only_effect = effects.pop().expect("there is something to do");
        assert_eq!(effects, []);
        only_effect
    }

    fn advance_time(&mut self, time: Duration) {
        self.now += time;
    }

    fn request_id(&self) -> u64 {
        self.member.request_id
    }

    fn expect_join(&mut self, owned: &[i32]) {
        match self.only_effect() {
            Effect::Join { owned: has, .. } => assert_eq!(has, parts(owned)),
            other => panic!("{other:?}"),
        }
    }

    fn answer_join(&mut self, generation: i32) {
        let request_id = self.request_id();
        self.member
            .on_join_response(self.now, request_id, Ok(joined(generation)));
        let effect = self.only_effect();
        assert_matches!(effect, Effect::Sync { .. });
    }

    fn answer_sync(&mut self, numbers: &[i32]) {
        let request_id = self.request_id();
        self.member
            .on_sync_response(self.now, request_id, Ok(Ok(parts(numbers))));
    }

    /// Answers that the committed offset of each new partition is 7.
    fn answer_offsets(&mut self) {
        let request_id = self.request_id();
        let new = self.member.added.clone().into_iter();
        let offsets = new.map(|partition| (partition, Offset(7)));
        self.member
            .on_offsets_response(self.now, request_id, Ok(offsets.collect()));
    }

    /// A stable member in generation 1 with these partitions.
    fn stable(numbers: &[i32]) -> Harness {
        Harness::stable_with(config(), numbers)
    }

    fn stable_with(config: MemberConfig, numbers: &[i32]) -> Harness {
        let mut harness = Harness::with(config);
        harness.expect_join(&[]);
        harness.answer_join(1);
        harness.answer_sync(numbers);
        harness.advance();
        harness.answer_offsets();
        harness.advance();
        harness
    }

    /// The first event of the current generation.
    fn joined_event(&self) -> Event {
        Event::Joined(self.member.identity().expect("it is a member"))
    }

    fn heartbeat(&mut self, code: ErrorCode) {
        let identity = self.member.identity().expect("it is a member");
        self.member
            .on_heartbeat_response(self.now, &identity, Ok(code));
    }

    fn rebalance(&mut self) {
        self.heartbeat(ErrorCode::RebalanceInProgress);
    }
}

fn events(effects: Vec<Effect>) -> Vec<Event> {
    let events = effects.into_iter().filter_map(|effect| match effect {
        Effect::Notify(event) => Some(event),
        _ => None,
    });
    events.collect()
}
