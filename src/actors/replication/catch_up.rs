//! Limits for followers that catch up: turns and throttles, for all leaders of this node. The rules are in
//! `engine::replica` ([`CatchUpTurns`], [`Throttle`]).

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use actix::prelude::*;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use super::LeaderInbox;
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::throttles::throttle_rates;
use klamm_engine::replica::{
    CATCH_UP_PUSH_BYTES_MAX, CatchUpTurns, Reservation, Throttle, ThrottleRates, ThrottledPush,
    pause_after,
};
use klamm_model::{BrokerId, Uptime, lock};

/// The leader that has asked for a turn gets it.
#[derive(Message)]
#[rtype(result = "()")]
pub struct TurnGranted(pub Turn);

/// The right to one push to a follower that catches up. When it is dropped the next leader gets it, after a pause if
/// the push was large.
pub struct Turn {
    node: BrokerId,
    /// Its part of the throttle's budget, until the size of the push is known.
    reservation: Option<Reservation>,
    /// The size of the push, and when it was sent.
    sent: Option<(usize, Instant)>,
    catch_up: CatchUp,
}

impl Turn {
    /// The follower's.
    pub fn node(&self) -> BrokerId {
        self.node
    }

    /// The most that the push may carry, unless a single batch is larger.
    pub fn bytes_max(&self) -> usize {
        let reserved = self.reservation.map(|reservation| reservation.bytes());
        reserved.unwrap_or(CATCH_UP_PUSH_BYTES_MAX)
    }

    /// The push was sent.
    pub fn used(&mut self, bytes: usize) {
        self.sent = Some((bytes, Instant::now()));
        self.settle(bytes);
    }

    fn settle(&mut self, bytes: usize) {
        if let Some(reservation) = self.reservation.take() {
            self.catch_up.settle(reservation, bytes);
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.settle(0);
        let rest = self.sent.map_or(Duration::ZERO, |(bytes, since)| {
            pause_after(bytes, since.elapsed())
        });
        match Handle::try_current() {
            Ok(runtime) if !rest.is_zero() => {
                let (catch_up, node) = (self.catch_up.clone(), self.node);
                runtime.spawn(async move {
                    sleep(rest).await;
                    catch_up.give_back(node);
                });
            }
            _ => self.catch_up.give_back(self.node),
        }
    }
}

/// A leader that waits for a turn. The throttle's budget allows its push already.
struct Waiting {
    leader: LeaderInbox<TurnGranted>,
    reservation: Option<Reservation>,
}

#[derive(Default)]
struct State {
    turns: HashMap<BrokerId, CatchUpTurns<Waiting>>,
    throttle: Throttle<(BrokerId, LeaderInbox<TurnGranted>)>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// A leader has begun to wait for the throttle, or budget was given back.
    changed: Notify,
}

/// The limits of one node. Clones share them.
#[derive(Clone, Default)]
pub struct CatchUp(Arc<Shared>);

impl CatchUp {
    /// Asks for the right to push to a follower that catches up. If it returns `None`, `leader` gets a
    /// `TurnGranted` later, and must not ask again before.
    pub fn turn(
        &self,
        node: BrokerId,
        throttled: Option<ThrottledPush>,
        leader: &LeaderInbox<TurnGranted>,
    ) -> Option<Turn> {
        let now = Uptime::now();
        let mut state = self.state();
        let mut reservation = None;
        if let Some(throttled) = throttled {
            let waits = || (node, leader.clone());
            reservation = state.throttle.reserve(throttled, now, waits);
            if reservation.is_none() {
                self.0.changed.notify_one();
                return None;
            }
        }
        let waits = || Waiting {
            leader: leader.clone(),
            reservation,
        };
        let is_free = state.turns.entry(node).or_default().take(waits);
        is_free.then(|| self.granted(node, reservation))
    }

    fn granted(&self, node: BrokerId, reservation: Option<Reservation>) -> Turn {
        Turn {
            node,
            reservation,
            sent: None,
            catch_up: self.clone(),
        }
    }

    /// Passes the turn on to the next leader. If that has ended, the message is dropped and gives the turn back again.
    fn give_back(&self, node: BrokerId) {
        let next = self.state().turns.entry(node).or_default().give_back();
        if let Some(Waiting {
            leader,
            reservation,
        }) = next
        {
            leader.send(TurnGranted(self.granted(node, reservation)));
        }
    }

    fn settle(&self, reservation: Reservation, carried: usize) {
        self.state().throttle.settle(reservation, carried);
        if carried < reservation.bytes() {
            self.0.changed.notify_one();
        }
    }

    /// Lets the leaders go on for which the throttle has enough budget now. Returns when it has for the next one.
    fn wake(&self) -> Option<Duration> {
        let now = Uptime::now();
        let mut state = self.state();
        let mut granted = Vec::new();
        for ((node, leader), reservation) in state.throttle.due(now) {
            let reservation = Some(reservation);
            let waits = || Waiting {
                leader: leader.clone(),
                reservation,
            };
            if state.turns.entry(node).or_default().take(waits) {
                granted.push((leader, self.granted(node, reservation)));
            }
        }
        let next_due = state.throttle.next_due(now);
        drop(state);
        for (leader, turn) in granted {
            leader.send(TurnGranted(turn));
        }
        let wait = next_due.map(|due| u64::try_from(due - now).unwrap_or(0));
        wait.map(Duration::from_millis)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0.state)
    }
}

/// Applies the replication throttles of the cluster's metadata. Ends when there are no more metadata.
pub async fn keep_throttles(
    node: BrokerId,
    mut images: watch::Receiver<Arc<MetadataImage>>,
    catch_up: CatchUp,
) {
    let mut known = ThrottleRates::default();
    // Clears the rates that were applied before a restart.
    catch_up.state().throttle.set_rates(&known, Uptime::now());
    loop {
        let image = images.borrow_and_update().clone();
        let rates = throttle_rates(&image, node);
        if rates != known {
            log::info!("replication throttle for replicas that are catching up: {rates}");
            catch_up.state().throttle.set_rates(&rates, Uptime::now());
            known = rates;
        }
        loop {
            let wait = catch_up.wake();
            let due = async {
                match wait {
                    Some(wait) => sleep(wait).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                changed = images.changed() => match changed {
                    Ok(()) => break,
                    Err(_) => return,
                },
                () = catch_up.0.changed.notified() => {}
                () = due => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
    use tokio::time::timeout;

    use super::*;
    use crate::status::{ActorStatus, Kind, NoGauges};
    use klamm_engine::replica::CATCH_UP_PUSHES_MAX;

    const NODE: BrokerId = BrokerId(1);
    const FOLLOWER: BrokerId = BrokerId(2);
    const WAIT_MAX: Duration = Duration::from_secs(30);

    struct Leader {
        turns: UnboundedSender<Turn>,
        status: Arc<ActorStatus>,
    }

    fn start(turns: UnboundedSender<Turn>) -> (Recipient<TurnGranted>, Arc<ActorStatus>) {
        let status = ActorStatus::new(Kind::PartitionLeader, "t-0".into(), Arc::new(NoGauges));
        let leader = Leader {
            turns,
            status: status.clone(),
        };
        (leader.start().recipient(), status)
    }

    impl Actor for Leader {
        type Context = Context<Self>;
    }

    impl Handler<TurnGranted> for Leader {
        type Result = ();

        fn handle(&mut self, TurnGranted(turn): TurnGranted, _: &mut Self::Context) {
            self.status.message_handled();
            let _ = self.turns.send(turn);
        }
    }

    #[actix_rt::test]
    async fn a_turn_pauses_after_a_large_push_and_then_goes_to_the_next_leader() {
        let catch_up = CatchUp::default();
        let (sender, mut granted) = unbounded_channel();
        let (leader, status) = start(sender);
        let inbox = LeaderInbox::new(&leader, &status);
        let mut turns: Vec<Turn> = (0..CATCH_UP_PUSHES_MAX)
            .map(|_| catch_up.turn(FOLLOWER, None, &inbox).unwrap())
            .collect();
        turns.pop().unwrap().used(100);
        turns.push(catch_up.turn(FOLLOWER, None, &inbox).unwrap());
        turns.pop().unwrap().used(1 << 20);
        assert!(catch_up.turn(FOLLOWER, None, &inbox).is_none());
        timeout(WAIT_MAX, granted.recv()).await.unwrap().unwrap();
        // Both counts include the grant; if only the handler had counted it, this depth would be 0.
        status.message_sent();
        assert_eq!(status.mailbox_depth(), 1);
    }

    #[actix_rt::test]
    async fn waiting_for_a_throttle_takes_no_turns_and_unused_budget_goes_to_the_next() {
        let catch_up = CatchUp::default();
        let (_images, receiver) = watch::channel(Arc::new(MetadataImage::default()));
        actix_rt::spawn(keep_throttles(NODE, receiver, catch_up.clone()));
        tokio::task::yield_now().await;
        // A byte a second: nobody gets budget by waiting.
        let rates = ThrottleRates {
            leader: Some(1),
            ..ThrottleRates::default()
        };
        let now = Uptime::now();
        catch_up.state().throttle.set_rates(&rates, now);
        let (sender, mut turns) = unbounded_channel();
        let (leader, status) = start(sender);
        let inbox = LeaderInbox::new(&leader, &status);
        let throttled = Some(ThrottledPush {
            to: FOLLOWER,
            by_leader: true,
            by_follower: false,
        });
        let first = catch_up.turn(FOLLOWER, throttled, &inbox).unwrap();
        assert_eq!(first.bytes_max(), 16 << 10);
        for _ in 0..10 {
            assert!(catch_up.turn(FOLLOWER, throttled, &inbox).is_none());
        }
        let free: Vec<Turn> = (0..3)
            .map(|_| catch_up.turn(FOLLOWER, None, &inbox).unwrap())
            .collect();
        assert_eq!(free[0].bytes_max(), CATCH_UP_PUSH_BYTES_MAX);
        // Unused, so its budget goes to the next.
        drop(first);
        let mut next = timeout(WAIT_MAX, turns.recv()).await.unwrap().unwrap();
        next.used(10);
        drop(next);
        // The 10 bytes block the next one for 10 seconds.
        assert!(
            timeout(Duration::from_millis(200), turns.recv())
                .await
                .is_err()
        );
        catch_up
            .state()
            .throttle
            .set_rates(&ThrottleRates::default(), now);
        catch_up.0.changed.notify_one();
        for _ in 0..9 {
            timeout(WAIT_MAX, turns.recv()).await.unwrap().unwrap();
        }
    }
}
