//! The quotas of a connector's user. A task draws on the same buckets as the user's clients of the node that runs it.

use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use klamm_api::Session;
use klamm_protocol::Encoding;

use super::{Host, Owner};

/// How long a sink waits for its turn before it looks whether its quota has changed.
const TURN_WAIT: Duration = Duration::from_secs(1);

pub struct Quota(Session);

impl Quota {
    pub fn new(host: &Host, owner: &Owner, client_id: &str) -> Quota {
        Quota(owner.session(host, client_id))
    }

    /// The user's session, with its current quotas.
    pub fn session(&self) -> &Session {
        if self.0.throttle().refresh() {
            self.0.find_quotas();
        }
        &self.0
    }

    /// Charges `producer_byte_rate`, and waits for the pause that this causes.
    pub async fn charge_written(&self, bytes: usize) {
        let throttle = self.session().throttle();
        throttle.charge_produce(bytes);
        while let Some(wait) = throttle.next_wait() {
            sleep(wait).await;
        }
    }

    /// Waits until `consumer_byte_rate` allows more records, and charges these.
    pub async fn charge_read(&self, bytes: usize) {
        while let Some(quota) = self.session().throttle().fetch_quota(TURN_WAIT) {
            let never = CancellationToken::new();
            if let Some(turn) = self
                .0
                .throttle()
                .fetch_turn(quota, Encoding::Kafka, &never)
                .await
            {
                return turn.charge(bytes);
            }
        }
    }
}
