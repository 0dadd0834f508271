//! The metadata quorum, under the names of KRaft's metrics.

use std::time::Duration;

use tokio::time::timeout;

use super::series::{Labels, Series};
use klamm_api::Cluster;
use klamm_model::BrokerId;

/// A scrape must work while the quorum has no leader, and then omits what only the leader knows.
const LEADER_WAIT: Duration = Duration::from_millis(500);

pub async fn series(cluster: &Cluster) -> Vec<Series> {
    let gauge = |name: &str, help, value: i64| {
        Series::single(&format!("kafka_server_raftmetrics_{name}"), help, value)
    };
    let leader = cluster.controller.active_broker();
    let quorum = match leader {
        BrokerId::NONE => None,
        _ => (timeout(LEADER_WAIT, cluster.controller.quorum()).await.ok()).and_then(Result::ok),
    };
    let mut observers = quorum.iter().flat_map(|quorum| &quorum.observers);
    let is_observer = observers.any(|observer| observer.id == cluster.node);
    let role = match leader {
        BrokerId::NONE => "unattached",
        _ if leader == cluster.node => "leader",
        _ if is_observer => "observer",
        _ => "follower",
    };
    let mut state = Series::gauge(
        "kafka_server_raftmetrics_current_state",
        "1 for this node's role in the metadata quorum",
    );
    state.add(&Labels::new(&[("current_state", role)]), 1);
    let help = "The id of the active controller, or -1";
    let mut all = vec![state, gauge("current_leader", help, leader.0.into())];
    let Some(quorum) = quorum else {
        return all;
    };
    all.push(gauge("current_epoch", "The Raft term", quorum.term as i64));
    let help = "The index after the last committed entry of the metadata log";
    all.push(gauge("high_watermark", help, quorum.high_watermark as i64));
    let mut replicas = quorum.voters.iter().chain(&quorum.observers);
    let own = replicas.find(|replica| replica.id == cluster.node);
    if let Some(end) = own.and_then(|replica| replica.log_end) {
        let help = "The index after this node's last entry of the metadata log";
        all.push(gauge("log_end_offset", help, end as i64));
    }
    all
}
