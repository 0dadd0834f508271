//! [`Claim`]: how a cluster notices that a copy of itself, or a later state than its own, has used its bucket.
//!
//! Before a broker commits or deletes objects, it commits a new claim, and then writes an object with that name. So a claim in the
//! bucket that the metadata don't have comes from another history, whose objects this one would take for garbage.

use std::fmt;

use klamm_model::BrokerId;
use serde::{Deserialize, Serialize};

/// It is written as `<broker>-<run>-<number>.claim`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// Who has made it.
    pub broker: BrokerId,
    /// Random for each start of that broker.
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

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}-{}.claim", self.broker, self.run, self.number)
    }
}
