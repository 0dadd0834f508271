//! `connection_creation_rate`: the new connections of an address, on all listeners together.

use std::net::IpAddr;
use std::time::Duration;

use crate::Security;
use klamm_model::QuotaKind;

const KIND: QuotaKind = QuotaKind::ConnectionCreationRate;
/// The longest that a new connection waits, as in Kafka.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// What happens to a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// It is served at once.
    Now,
    /// It is served after this time.
    After(Duration),
    /// It is closed after this time, which keeps its client from trying again at once.
    CloseAfter(Duration),
}

/// Charges a new connection to the quota of its address. One that is closed doesn't count.
pub fn admit_connection(security: &Security, address: IpAddr) -> Admission {
    let (address, buckets) = (address.to_canonical(), &security.quotas);
    let Some(quota) = security.images.borrow().quotas().of_address(address) else {
        return Admission::Now;
    };
    let bucket = buckets.bucket(buckets.key(KIND, quota, address), KIND, quota);
    match bucket.charge_within(1, WAIT_MAX) {
        Ok(Duration::ZERO) => Admission::Now,
        Ok(wait) => {
            buckets.count_pause(KIND, wait);
            Admission::After(wait)
        }
        Err(_) => {
            buckets.count_pause(KIND, WAIT_MAX);
            buckets.count_refusal(KIND);
            Admission::CloseAfter(WAIT_MAX)
        }
    }
}
