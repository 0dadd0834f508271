//! [`Incidents`]: counts what goes wrong, and logs it without letting a sender flood the log.

use std::fmt::Display;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use klamm_connect::TaskContext;

/// The time between two warnings of one kind.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Clone, Copy)]
pub enum Incident {
    TruncatedMessage,
    DroppedDatagram,
    FailedConnection,
    FailedSocket,
    ConnectionLimit,
    HurriedStop,
}

pub struct Incidents {
    context: TaskContext,
    /// Indexed by [`Incident`].
    tallies: Mutex<[Tally; Incident::HurriedStop as usize + 1]>,
}

#[derive(Clone, Copy, Default)]
struct Tally {
    count: u64,
    warned_at: Option<Instant>,
}

impl Incidents {
    pub fn new(context: TaskContext) -> Incidents {
        Incidents {
            context,
            tallies: Mutex::default(),
        }
    }

    pub fn report(&self, incident: Incident, message: impl Display) {
        self.update(incident, |count| count + 1, &message);
    }

    pub fn set_dropped_datagrams(&self, total: u64) {
        let message = format!(
            "the kernel has dropped {total} datagrams, which arrived faster than they could be written"
        );
        self.update(Incident::DroppedDatagram, |_| total, &message);
    }

    pub fn set_connections(&self, count: usize) {
        self.context.gauge("connections", count as i64);
    }

    fn update(
        &self,
        incident: Incident,
        new_count: impl FnOnce(u64) -> u64,
        message: &dyn Display,
    ) {
        let mut tallies = self.tallies.lock().expect("no holder panics");
        let tally = &mut tallies[incident as usize];
        let before = tally.count;
        tally.count = new_count(before);
        let gauge = match incident {
            Incident::TruncatedMessage => Some("truncated_messages"),
            Incident::DroppedDatagram => Some("dropped_datagrams"),
            Incident::FailedConnection => Some("failed_connections"),
            Incident::FailedSocket | Incident::ConnectionLimit | Incident::HurriedStop => None,
        };
        if let Some(name) = gauge {
            self.context.gauge(name, tally.count as i64);
        }
        if tally.count > before
            && tally
                .warned_at
                .is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
        {
            tally.warned_at = Some(Instant::now());
            self.context.warn(&message.to_string());
        }
    }
}
