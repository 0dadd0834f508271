//! Delays responses about leaders while new leaders are elected after a broker's failure.
//!
//! A client that loses its leader sends a Metadata request at once, often before there is a new leader. If the response
//! contained the old leader or none, librdkafka would wait for a second before the next request. So the response waits
//! for the election, which takes milliseconds if the active controller is still there.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, timeout_at};

use crate::{Cluster, Session};
use klamm_actors::peer::PeerHandle;
use klamm_engine::metadata::NODE_LISTENER;
use klamm_model::{BrokerId, Collect};

/// The timeout for the pings that check the other brokers.
const PING_TIMEOUT: Duration = Duration::from_millis(20);
/// The maximum delay of a response. It is enough for most elections of a new controller, and too short for clients to
/// consider this broker as hanging.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(800);

impl Cluster {
    /// The brokers that the client can't reach, because they have just failed or lack its listener. It may wait for an
    /// election, so callers must get the image afterwards.
    pub(crate) async fn lost_brokers(&self, session: &Session) -> BTreeSet<BrokerId> {
        let mut lost = self.just_failed(session).await;
        let (image, listener) = (self.image(), session.listener.name);
        // Nodes reach each other by their ids.
        if listener != NODE_LISTENER {
            let lacking = image.brokers().filter(|it| it.endpoint(listener).is_none());
            lost.extend(lacking.map(|it| it.id));
        }
        lost
    }

    /// The brokers to which the link has just failed. Waits until their partitions have new leaders, or until a timeout.
    ///
    /// Both waits count from the request's arrival. Clients send many such requests during a failure, and a connection handles
    /// them one after the other, so their delays must not add up.
    async fn just_failed(&self, session: &Session) -> BTreeSet<BrokerId> {
        let Some(peers) = &self.peers else {
            return BTreeSet::new();
        };
        let arrived = Instant::from_std(session.arrived);
        let mut lost = peers.just_lost(arrived, PING_TIMEOUT).await;
        let replaced = join_all(lost.iter().map(|peer| self.replaced(peer)));
        if timeout_at(arrived + ELECTION_TIMEOUT, replaced)
            .await
            .is_err()
        {
            log::debug!("responding before all partitions of lost brokers have new leaders");
        }
        lost.retain(PeerHandle::is_just_lost);
        lost.iter().map(PeerHandle::node).collect_set()
    }

    /// Returns when the broker is fenced, and so leads no partition, or when its link works again.
    async fn replaced(&self, lost: &PeerHandle) {
        let mut images = self.images.clone();
        let is_replaced = images.wait_for(|image| !image.is_active(lost.node()));
        tokio::select! {
            _ = is_replaced => {}
            () = lost.wait_until_back() => {}
        }
    }
}
