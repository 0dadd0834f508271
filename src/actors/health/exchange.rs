//! Sends this node's reports to the others, and collects theirs. The empty answer to a report times the round trip.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::Instant;

use super::millis;
use crate::peer::{Handlers, PeerError, PeerHandle, PeerIdentity, PeerService, Peers};
use klamm_engine::health::{Report, Reports};
use klamm_model::{BrokerId, lock};
use klamm_protocol::Segments;
use klamm_protocol::peer::{CallError, CallErrorCode, Kind};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
enum RoundTrip {
    Since(Instant),
    Took(Duration),
}

/// A peer whose link is down has no entry.
type RoundTrips = Arc<Mutex<BTreeMap<BrokerId, RoundTrip>>>;

pub(super) struct Exchange {
    peers: Peers,
    inbox: Arc<Inbox>,
    round_trips: RoundTrips,
}

impl Exchange {
    pub fn new(peers: Peers, handlers: &Handlers) -> Exchange {
        let inbox = Arc::new(Inbox::default());
        handlers.serve(Kind::REPORT_HEALTH, inbox.clone());
        Exchange {
            peers,
            inbox,
            round_trips: RoundTrips::default(),
        }
    }

    /// Skips the peers that haven't answered the previous report yet.
    pub fn send(&self, report: &Report) {
        let Ok(body) = rmp_serde::to_vec_named(report).map(Bytes::from) else {
            return;
        };
        let mut round_trips = lock(&self.round_trips);
        round_trips.retain(|_, round_trip| matches!(round_trip, RoundTrip::Since(_)));
        for peer in self.peers.all() {
            round_trips.entry(peer.node()).or_insert_with(|| {
                actix_rt::spawn(time_call(peer, body.clone(), self.round_trips.clone()));
                RoundTrip::Since(Instant::now())
            });
        }
    }

    pub fn round_trips_ms(&self) -> BTreeMap<BrokerId, i64> {
        let in_millis = |(node, round_trip): (&BrokerId, &RoundTrip)| match round_trip {
            RoundTrip::Since(sent) => (*node, millis(sent.elapsed())),
            RoundTrip::Took(time) => (*node, millis(*time)),
        };
        lock(&self.round_trips).iter().map(in_millis).collect()
    }

    pub fn take_received(&self) -> Reports {
        std::mem::take(&mut lock(&self.inbox.0))
    }
}

/// The refusal of an earlier release is as good as an answer.
async fn time_call(peer: PeerHandle, body: Bytes, round_trips: RoundTrips) {
    let sent = Instant::now();
    let answer = peer.call(Kind::REPORT_HEALTH, body.into(), ANSWER_TIMEOUT);
    match answer.await {
        Err(PeerError::NotSent(_) | PeerError::Lost) => lock(&round_trips).remove(&peer.node()),
        _ => lock(&round_trips).insert(peer.node(), RoundTrip::Took(sent.elapsed())),
    };
}

/// The latest report of each peer.
#[derive(Default)]
struct Inbox(Mutex<Reports>);

#[async_trait]
impl PeerService for Inbox {
    async fn call(&self, from: PeerIdentity, body: Bytes) -> Result<Segments, CallError> {
        let report = klamm_wire::msgpack::read(&mut &body[..])
            .map_err(|error| CallError::new(CallErrorCode::Malformed, error.to_string()))?;
        lock(&self.0).insert(from.node, report);
        Ok(Segments::default())
    }
}
