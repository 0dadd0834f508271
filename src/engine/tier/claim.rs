//! [`Claim`]: how a cluster notices that a copy of itself, or a later state than its own, has used its bucket.
//!
//! Before a broker commits or deletes objects, it commits a new claim, and then writes an object with that name. So a claim in the
//! bucket that the metadata don't have comes from another history, whose objects this one would take for garbage.
//! However recent a copy of the disks is, it lacks the claim for whatever the original has begun since.
//!
//! A copy of an idle cluster has all claims, and may write the next one. The original finds that claim while it is running, and
//! answers with an *objection*: a claim that stops the copy too.

use std::fmt;

use klamm_model::BrokerId;
use serde::{Deserialize, Serialize};

/// It is written as `<broker>-<run>-<number>.claim`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// Who has made it.
    pub broker: BrokerId,
    /// Random for each start of that broker's archiver.
    pub run: u64,
    /// Rises within the run.
    pub number: u64,
}

impl Claim {
    /// `None` for any other object's name.
    pub fn parse(name: &str) -> Option<Claim> {
        let (broker, rest) = name.strip_suffix(".claim")?.split_once('-')?;
        let (run, number) = rest.split_once('-')?;
        Some(Claim {
            broker: BrokerId(broker.parse().ok()?),
            run: u64::from_str_radix(run, 16).ok()?,
            number: number.parse().ok()?,
        })
    }
}

/// A node's claims, of which it writes one at a time. All work that waits at that time shares the next claim.
pub struct Claims<Waiter> {
    last: Claim,
    attempt: Attempt,
    /// Each needs a claim with a higher number than its own.
    waiters: Vec<(u64, Waiter)>,
}

#[derive(PartialEq)]
enum Attempt {
    Running,
    Succeeded,
    Failed,
}

impl<Waiter> Claims<Waiter> {
    pub(super) fn new(broker: BrokerId, run: u64) -> Self {
        Claims {
            last: Claim {
                broker,
                run,
                number: 0,
            },
            attempt: Attempt::Failed,
            waiters: Vec::new(),
        }
    }

    /// How many claims have been begun.
    pub fn count(&self) -> u64 {
        self.last.number
    }

    /// Asks for a claim that is begun after now, or after an earlier [`count`](Self::count). Returns the waiter if such a claim
    /// is already written.
    pub fn ask(&mut self, after: Option<u64>, waiter: Waiter) -> Option<Waiter> {
        let after = after.unwrap_or(self.count());
        if self.attempt == Attempt::Succeeded && self.count() > after {
            return Some(waiter);
        }
        self.waiters.push((after, waiter));
        None
    }

    /// The claim to write now, if work is waiting for one.
    pub fn begin(&mut self) -> Option<Claim> {
        (self.attempt != Attempt::Running && !self.waiters.is_empty()).then(|| {
            self.attempt = Attempt::Running;
            self.last.number += 1;
            self.last
        })
    }

    /// A claim that no copy has made, if that was taken before this version of the metadata. It counts for no waiter.
    pub(super) fn objection(&self, version: u64) -> Claim {
        Claim {
            run: !self.last.run,
            number: version,
            ..self.last
        }
    }

    /// Returns the waiters that get this outcome.
    pub fn finish<E>(&mut self, outcome: &Result<(), E>) -> Vec<Waiter> {
        self.attempt = match outcome {
            Ok(()) => Attempt::Succeeded,
            Err(_) => Attempt::Failed,
        };
        let served = self
            .waiters
            .extract_if(.., |(after, _)| *after < self.last.number);
        served.map(|(_, waiter)| waiter).collect()
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}-{}.claim", self.broker, self.run, self.number)
    }
}
