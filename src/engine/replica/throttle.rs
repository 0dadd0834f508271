//! Throttles: limit the rate at which followers that catch up receive records, if an operator has configured it
//! (KIP-73).
//!
//! An operator can limit how many bytes of throttled partitions a broker sends to such followers per second
//! (`leader.replication.throttled.rate`), and how many it receives (`follower.replication.throttled.rate`). The leader
//! enforces both limits: it charges each push to the [`TokenBucket`] of its own node, and to one for the follower's
//! node, which holds this leader's share ([`ThrottleRates`]). Pushes to in-sync followers are never counted.
//!
//! A push pays in advance for as many bytes as it may carry, and waits until it can. It gets back what it doesn't use
//! ([`Throttle::settle`]). Waiting pushes are served in order, but none waits for a bucket that it doesn't need.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

use super::turns::CATCH_UP_PUSH_BYTES_MAX;
use crate::quota::TokenBucket;
use klamm_model::{BrokerId, Collect, Uptime};

/// Limit for savings: while nothing is sent, a bucket saves up at most what its rate gives in this time.
const SAVED_MS_MAX: i64 = 1_000;
/// A push carries what the rate gives in a tenth of a second, within the bounds below: small enough for an even stream,
/// and large enough to be worthwhile.
const PUSHES_A_SECOND: u64 = 10;
const PUSH_BYTES_MIN: u64 = 16 << 10;
const PUSH_BYTES_MAX: u64 = CATCH_UP_PUSH_BYTES_MAX as u64;

/// Limits in bytes per second. Without an entry there is no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ThrottleRates {
    /// The limit for what this node sends to all followers together.
    pub leader: Option<u64>,
    /// The limits for what it sends to the followers on one broker: its share of what that broker may receive.
    pub followers: BTreeMap<BrokerId, u64>,
}

impl fmt::Display for ThrottleRates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.leader {
            Some(rate) => write!(f, "at most {rate} bytes per second from this node")?,
            None => write!(f, "no overall limit from this node")?,
        }
        (self.followers.iter()).try_for_each(|(broker, rate)| {
            write!(f, "; at most {rate} bytes per second to broker {broker}")
        })
    }
}

/// The pushes of one partition to one follower, and the rates that limit them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThrottledPush {
    /// The follower's broker.
    pub to: BrokerId,
    /// Whether the rate of the leader's node applies.
    pub by_leader: bool,
    /// Whether the rate of the follower's node applies.
    pub by_follower: bool,
}

impl ThrottledPush {
    fn shares_a_rate(&self, other: &ThrottledPush) -> bool {
        let by_follower = self.by_follower && other.by_follower && self.to == other.to;
        by_follower || (self.by_leader && other.by_leader)
    }
}

/// The part of the budget that one push may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reservation {
    throttled: ThrottledPush,
    bytes: u64,
}

impl Reservation {
    /// How much the push may carry, unless a single batch is larger.
    pub fn bytes(&self) -> usize {
        usize::try_from(self.bytes).unwrap_or(usize::MAX)
    }
}

/// All throttled pushes of a node. `W` identifies a waiter.
#[derive(Debug)]
pub struct Throttle<W> {
    leader: Option<TokenBucket>,
    followers: BTreeMap<BrokerId, TokenBucket>,
    waiting: VecDeque<(ThrottledPush, W)>,
}

impl<W> Default for Throttle<W> {
    fn default() -> Throttle<W> {
        Throttle {
            leader: None,
            followers: BTreeMap::new(),
            waiting: VecDeque::new(),
        }
    }
}

impl<W> Throttle<W> {
    /// Sets the rates. Waiting pushes may be due at the new rates, so call [`Self::due`] afterwards.
    pub fn set_rates(&mut self, rates: &ThrottleRates, now: Uptime) {
        let leader = rates.leader.map(|rate| (rate, self.leader.take()));
        self.leader = leader.map(|(rate, known)| bucket(known, rate, now));
        let mut known = std::mem::take(&mut self.followers);
        let followers = rates.followers.iter().map(|(id, rate)| {
            let known = known.remove(id);
            (*id, bucket(known, *rate, now))
        });
        self.followers = followers.collect_map();
    }

    /// Pays for a push in advance. `None` if it has to wait: then [`Self::due`] returns the waiter later, which must
    /// not ask again before that.
    pub fn reserve(
        &mut self,
        throttled: ThrottledPush,
        now: Uptime,
        waits: impl FnOnce() -> W,
    ) -> Option<Reservation> {
        let mut before = self.waiting.iter();
        let is_first = !before.any(|(other, _)| throttled.shares_a_rate(other));
        let reserved = is_first.then(|| self.try_reserve(throttled, now)).flatten();
        if reserved.is_none() {
            self.waiting.push_back((throttled, waits()));
        }
        reserved
    }

    /// Removes and returns the waiters that may push now, with their reservations.
    pub fn due(&mut self, now: Uptime) -> Vec<(W, Reservation)> {
        let mut due = Vec::new();
        for (throttled, waits) in std::mem::take(&mut self.waiting) {
            match self.try_reserve(throttled, now) {
                Some(reservation) => due.push((waits, reservation)),
                None => self.waiting.push_back((throttled, waits)),
            }
        }
        due
    }

    /// When the next waiter is due; `None` if none is until the rates change.
    pub fn next_due(&mut self, now: Uptime) -> Option<Uptime> {
        let waiting = std::mem::take(&mut self.waiting);
        let due = waiting.iter().filter_map(|(throttled, _)| {
            let mut buckets = self.buckets(*throttled);
            buckets.try_fold(now, |due, bucket| Some(due.max(bucket.opens_at(now)?)))
        });
        let next = due.min();
        self.waiting = waiting;
        next
    }

    /// Charges what the push has actually carried instead of what was reserved; 0 if there was no push.
    pub fn settle(&mut self, reservation: Reservation, carried: usize) {
        let carried = u64::try_from(carried).unwrap_or(u64::MAX);
        for bucket in self.buckets(reservation.throttled) {
            bucket.give_back(reservation.bytes);
            bucket.spend(carried);
        }
    }

    fn try_reserve(&mut self, throttled: ThrottledPush, now: Uptime) -> Option<Reservation> {
        let mut bytes = PUSH_BYTES_MAX;
        for bucket in self.buckets(throttled) {
            if !bucket.is_open(now) {
                return None;
            }
            bytes = bytes.min((bucket.rate() / PUSHES_A_SECOND).max(PUSH_BYTES_MIN));
        }
        for bucket in self.buckets(throttled) {
            bucket.spend(bytes);
        }
        Some(Reservation { throttled, bytes })
    }

    fn buckets(&mut self, throttled: ThrottledPush) -> impl Iterator<Item = &mut TokenBucket> + '_ {
        let leader = self.leader.as_mut().filter(|_| throttled.by_leader);
        let followers = self.followers.get_mut(&throttled.to);
        leader
            .into_iter()
            .chain(followers.filter(|_| throttled.by_follower))
    }
}

fn bucket(known: Option<TokenBucket>, rate: u64, now: Uptime) -> TokenBucket {
    match known {
        Some(mut bucket) => {
            bucket.set_rate(rate, now);
            bucket
        }
        None => TokenBucket::new(rate, SAVED_MS_MAX, now),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NODE: BrokerId = BrokerId(2);

    fn held(to: i32, by_leader: bool, by_follower: bool) -> ThrottledPush {
        ThrottledPush {
            to: BrokerId(to),
            by_leader,
            by_follower,
        }
    }

    fn rates(leader: Option<u64>, followers: &[(i32, u64)]) -> ThrottleRates {
        ThrottleRates {
            leader,
            followers: followers
                .iter()
                .map(|(id, rate)| (BrokerId(*id), *rate))
                .collect(),
        }
    }

    #[test]
    fn waiting_pushes_go_in_order_and_wait_only_for_their_own_rates() {
        let mut throttle = Throttle::default();
        throttle.set_rates(&rates(Some(1_000_000), &[(3, 1_000_000)]), Uptime(0));
        let now = Uptime(0);
        let reserved = throttle.reserve(held(2, true, false), now, || "first");
        assert_eq!(
            reserved.map(|reservation| reservation.bytes()),
            Some(100_000)
        );
        assert_eq!(
            throttle.reserve(held(2, true, false), now, || "second"),
            None
        );
        assert_eq!(throttle.reserve(held(3, true, true), now, || "third"), None);
        // Broker 4 has no rate of its own, and this push isn't subject to the leader's.
        assert!(
            throttle
                .reserve(held(4, false, true), now, || "free")
                .is_some()
        );
        assert_eq!(
            throttle.reserve(held(3, false, true), now, || "behind"),
            None
        );
        assert_eq!(
            throttle.next_due(now),
            Some(now),
            "it waits for its turn alone"
        );
        let due = |throttle: &mut Throttle<&'static str>, now| {
            let due = throttle.due(Uptime(now)).into_iter();
            due.map(|(waits, _)| waits).collect::<Vec<_>>()
        };
        assert_eq!(due(&mut throttle, 0), ["behind"]);
        assert_eq!(throttle.next_due(now), Some(Uptime(100)));
        assert_eq!(due(&mut throttle, 99), Vec::<&str>::new());
        assert_eq!(due(&mut throttle, 100), ["second"]);
        assert_eq!(due(&mut throttle, 200), ["third"]);
    }

    #[test]
    fn without_rates_no_push_waits_and_earlier_ones_become_due() {
        let mut throttle = Throttle::default();
        let now = Uptime(0);
        throttle.set_rates(&rates(Some(0), &[]), now);
        assert_eq!(throttle.reserve(held(2, true, true), now, || "waits"), None);
        assert_eq!(throttle.next_due(now), None);
        throttle.set_rates(&ThrottleRates::default(), now);
        assert_eq!(throttle.due(now).len(), 1);
        assert!(
            throttle
                .reserve(held(2, true, true), now, || "new")
                .is_some()
        );
    }

    #[test]
    fn bytes_that_a_push_did_not_use_are_returned() {
        let mut throttle = Throttle::default();
        let now = Uptime(0);
        throttle.set_rates(&rates(Some(1_000_000), &[]), now);
        let reservation = throttle.reserve(held(2, true, false), now, || ()).unwrap();
        throttle.settle(reservation, 0);
        let reservation = throttle.reserve(held(2, true, false), now, || ()).unwrap();
        throttle.settle(reservation, 300_000);
        assert_eq!(throttle.reserve(held(2, true, false), now, || ()), None);
        assert_eq!(throttle.next_due(now), Some(Uptime(300)));
    }

    proptest! {
        /// However many pushes there are, however large their batches are, and however much they leave unused: from the
        /// first push on, no more bytes are sent in any time than the rate gives, plus the savings, plus what the last
        /// push has carried beyond the budget.
        #[test]
        fn no_more_goes_than_the_rate_gives(
            rate in 1_000u64..5_000_000,
            steps in prop::collection::vec((0i64..400, 0usize..2_000_000), 1..200),
        ) {
            let mut throttle = Throttle::default();
            throttle.set_rates(&rates(None, &[(NODE.0, rate)]), Uptime(0));
            let pushes = held(NODE.0, false, true);
            let (mut now, mut sent, mut largest) = (0, 0u64, 0);
            let mut waits = false;
            for (passes, carries) in steps {
                now += passes;
                let reservation = match waits {
                    true => throttle.due(Uptime(now)).pop().map(|((), reservation)| reservation),
                    false => throttle.reserve(pushes, Uptime(now), || ()),
                };
                waits = reservation.is_none();
                if let Some(reservation) = reservation {
                    throttle.settle(reservation, carries);
                    sent += carries as u64;
                    largest = largest.max(carries as u64);
                }
                let given = rate * (now + SAVED_MS_MAX) as u64 / 1_000;
                prop_assert!(sent <= given + largest, "{sent} of {given}");
            }
        }

        /// As long as a push waits, no fewer bytes are sent than the rate gives.
        #[test]
        fn no_less_goes_than_the_rate_gives(rate in 20_000u64..5_000_000, partitions in 1usize..50) {
            let mut throttle = Throttle::default();
            throttle.set_rates(&rates(Some(rate), &[]), Uptime(0));
            let pushes = held(NODE.0, true, false);
            let (mut now, mut sent) = (Uptime(0), 0);
            let mut reservations: Vec<Reservation> = Vec::new();
            for number in 0..partitions {
                reservations.extend(throttle.reserve(pushes, now, || number));
            }
            while now < Uptime(20_000) {
                for reservation in reservations.drain(..) {
                    throttle.settle(reservation, reservation.bytes());
                    sent += reservation.bytes as u128;
                    prop_assert!(throttle.reserve(pushes, now, || 0).is_none());
                }
                now = throttle.next_due(now).unwrap();
                reservations = throttle.due(now).into_iter().map(|(_, reservation)| reservation).collect();
            }
            let given = u128::from(rate) * now.0 as u128 / 1_000;
            prop_assert!(sent + u128::from(PUSH_BYTES_MAX) > given, "{sent} of {given}");
        }
    }
}
