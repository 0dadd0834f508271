//! The expiry of the brokers' certificates, as their clients see it.

use std::collections::HashMap;
use std::time::SystemTime;

use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::output::age;
use klamm_admin::brokers::BROKER_TIMEOUT;
use klamm_model::BrokerId;
use klamm_protocol::describe_cluster::DescribeClusterBroker;
use klamm_transport::{ClientTls, Resolved, Resolver};

/// 30 days.
const WARNING_MS: i64 = 30 * 24 * 60 * 60 * 1000;

/// The milliseconds until each certificate expires. Brokers with which a handshake fails are left out.
pub async fn times_left(
    tls: &ClientTls,
    brokers: &[DescribeClusterBroker],
) -> HashMap<BrokerId, i64> {
    let handshakes = JoinSet::from_iter(brokers.iter().cloned().map(|broker| {
        let tls = tls.clone();
        async move {
            let address = format!("{}:{}", broker.host, broker.port);
            let resolved = Resolver::system().resolve(&address).await.ok()?;
            let left = timeout(BROKER_TIMEOUT, time_left(&tls, &broker.host, &resolved));
            Some((broker.broker_id, left.await.ok()??))
        }
    }));
    handshakes.join_all().await.into_iter().flatten().collect()
}

async fn time_left(tls: &ClientTls, host: &str, resolved: &Resolved) -> Option<i64> {
    let socket = resolved.connect(BROKER_TIMEOUT).await.ok()?;
    let expiry = tls.connect(host, socket).await.ok()?.peer_expiry()?;
    let left = expiry.duration_since(SystemTime::now()).ok()?;
    left.as_millis().try_into().ok()
}

/// A line, if the certificate has to be replaced soon.
pub fn warning(broker: i32, left_ms: i64) -> Option<String> {
    let left = age(left_ms);
    (left_ms < WARNING_MS).then(|| format!("the certificate of broker {broker} expires in {left}"))
}
