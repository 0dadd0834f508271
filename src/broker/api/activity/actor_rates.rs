//! [`ActorRates`]: the message rates of actors. They are measured only while somebody asks, so an idle node with many
//! replicas does nothing for them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use klamm_actors::status::ActorStatus;

/// A rate is the mean over this time at least, except for the first, and over that at most.
const WINDOW_MIN: Duration = Duration::from_secs(1);
const WINDOW_MAX: Duration = Duration::from_secs(6);

/// The messages that the actors had handled at one moment, by their numbers.
pub(super) struct Counts {
    at: Instant,
    handled: HashMap<u64, u64>,
}

impl Counts {
    fn of(actors: &[(u64, Arc<ActorStatus>)]) -> Arc<Counts> {
        let handled = actors
            .iter()
            .map(|(number, it)| (*number, it.messages_handled()));
        Arc::new(Counts {
            at: Instant::now(),
            handled: handled.filter(|(_, count)| *count > 0).collect(),
        })
    }

    pub fn age(&self, now: Instant) -> Duration {
        now - self.at
    }

    /// An actor's messages per second since then.
    pub fn rate(&self, number: u64, handled: u64, now: Instant) -> f64 {
        let before = self.handled.get(&number).copied().unwrap_or(0);
        handled.saturating_sub(before) as f64 / self.age(now).as_secs_f64().max(1e-3)
    }
}

/// The counts at the start of the window, and at the start of the next one.
#[derive(Default)]
pub(super) struct ActorRates(Option<[Arc<Counts>; 2]>);

impl ActorRates {
    /// The counts to compare the actors with. They are new if nobody has asked lately.
    pub fn start_of_window(&mut self, actors: &[(u64, Arc<ActorStatus>)]) -> Arc<Counts> {
        let now = Instant::now();
        let windows = match self.0.take().filter(|[_, next]| next.age(now) < WINDOW_MAX) {
            Some([_, next]) if next.age(now) >= WINDOW_MIN => [next, Counts::of(actors)],
            Some(windows) => windows,
            None => {
                let counts = Counts::of(actors);
                [counts.clone(), counts]
            }
        };
        self.0.insert(windows)[0].clone()
    }
}
