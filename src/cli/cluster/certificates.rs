//! The expiry of the brokers' certificates, as their clients see it.

use std::collections::HashMap;
use std::time::SystemTime;

use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::BROKER_TIMEOUT;
use crate::output::age;
use klamm_model::BrokerId;
use klamm_protocol::describe_cluster::DescribeClusterBroker;
use klamm_transport::ClientTls;

/// 30 days.
const WARNING_MS: i64 = 30 * 24 * 60 * 60 * 1000;

/// The milliseconds until each certificate expires. Brokers with which a handshake fails are left out.
pub async fn times_left(
    tls: &ClientTls,
    brokers: &[DescribeClusterBroker],
) -> HashMap<BrokerId, i64> {
    let handshakes = JoinSet::from_iter(brokers.iter().cloned().map(|broker| {
        let tls = tls.clone();
        timeout(BROKER_TIMEOUT, async move {
            Some((broker.broker_id, time_left(&tls, &broker).await?))
        })
    }));
    let answered = handshakes.join_all().await.into_iter().flatten();
    answered.flatten().collect()
}

async fn time_left(tls: &ClientTls, broker: &DescribeClusterBroker) -> Option<i64> {
    let address = (broker.host.as_str(), u16::try_from(broker.port).ok()?);
    let socket = TcpStream::connect(address).await.ok()?;
    let expiry = tls
        .connect(&broker.host, socket)
        .await
        .ok()?
        .peer_expiry()?;
    let left = expiry.duration_since(SystemTime::now()).ok()?;
    left.as_millis().try_into().ok()
}

/// A line, if the certificate has to be replaced soon.
pub fn warning(broker: i32, left_ms: i64) -> Option<String> {
    let left = age(left_ms);
    (left_ms < WARNING_MS).then(|| format!("the certificate of broker {broker} expires in {left}"))
}
