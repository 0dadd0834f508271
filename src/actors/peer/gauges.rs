//! The gauges of links and connections, and their line in `klamm actors`.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};

use tokio::sync::watch;
use tokio::time::Instant;

use super::session::Session;
use super::state::LinkState;
use super::traffic::Traffic;
use crate::status::{Gauges, gauge};
use klamm_model::{lock, plural};

/// Of a link that this node dials, through all of its connections.
pub struct LinkGauges {
    state: watch::Receiver<LinkState>,
    pub traffic: Arc<Traffic>,
    connects: AtomicU64,
    session: Mutex<Weak<Session>>,
    last_error: Mutex<String>,
}

impl LinkGauges {
    pub fn new(state: watch::Receiver<LinkState>) -> LinkGauges {
        LinkGauges {
            state,
            traffic: Arc::default(),
            connects: AtomicU64::new(0),
            session: Mutex::default(),
            last_error: Mutex::default(),
        }
    }

    pub fn connected(&self, session: &Arc<Session>) {
        self.connects.fetch_add(1, Relaxed);
        *lock(&self.session) = Arc::downgrade(session);
    }

    /// Returns whether the error differs from the last one.
    pub fn failed(&self, reason: &str) -> bool {
        let mut last = lock(&self.last_error);
        let is_new = *last != reason;
        if is_new {
            *last = reason.to_owned();
        }
        is_new
    }

    /// Bytes that wait to be sent, and requests that wait for an answer.
    fn in_flight(&self) -> (usize, usize) {
        let session = lock(&self.session).upgrade();
        session.map_or((0, 0), |session| {
            (session.in_flight_bytes(), session.calls())
        })
    }
}

impl Gauges for LinkGauges {
    fn values(&self) -> Vec<(&'static str, i64)> {
        let is_up = matches!(*self.state.borrow(), LinkState::Up { .. });
        let (bytes, calls) = self.in_flight();
        let mut values = vec![
            ("up", is_up.into()),
            ("in_flight_bytes", gauge(bytes)),
            ("in_flight_calls", gauge(calls)),
            ("connects", gauge(self.connects.load(Relaxed))),
        ];
        values.extend(self.traffic.values());
        values
    }

    fn detail(&self) -> String {
        let state = match *self.state.borrow() {
            LinkState::Up {
                incarnation, since, ..
            } => {
                let up_ms = since.elapsed().as_millis();
                format!("up {up_ms} ms, incarnation {incarnation}")
            }
            LinkState::Down { why, since, .. } => {
                format!("down {} ms, {why}", since.elapsed().as_millis())
            }
        };
        let error = match lock(&self.last_error).as_str() {
            "" => String::new(),
            error => format!(", last error: {error}"),
        };
        let (bytes, calls) = self.in_flight();
        let calls = plural(calls, "call");
        let (traffic, connects) = (&self.traffic, self.connects.load(Relaxed));
        format!("{state}, in flight {bytes} bytes {calls}, {traffic}, connects {connects}{error}")
    }
}

/// Of a connection that another node has opened.
pub struct ConnectionGauges {
    pub session: Arc<Session>,
    pub traffic: Arc<Traffic>,
    pub since: Instant,
}

impl Gauges for ConnectionGauges {
    fn values(&self) -> Vec<(&'static str, i64)> {
        let in_flight = gauge(self.session.in_flight_bytes());
        let mut values = vec![("in_flight_bytes", in_flight)];
        values.extend(self.traffic.values());
        values
    }

    fn detail(&self) -> String {
        format!(
            "up {} ms, incarnation {}, in flight {} bytes, {}",
            self.since.elapsed().as_millis(),
            self.session.peer().incarnation,
            self.session.in_flight_bytes(),
            self.traffic
        )
    }
}
