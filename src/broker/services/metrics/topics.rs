//! Topics and partitions.

use super::selection::Selection;
use super::series::{Labels, Series};
use klamm_api::{Cluster, Replicas};
use klamm_engine::metadata::Endpoint;
use klamm_model::BrokerId;

/// Only the active controller reports these.
pub fn of_cluster(cluster: &Cluster) -> Vec<Series> {
    if cluster.controller.active_broker() != cluster.node {
        return Vec::new();
    }
    let image = cluster.image();
    let active = image.brokers().filter(|broker| !broker.is_fenced()).count();
    let brokers = Series::single("kafka_brokers", "Brokers that are not fenced", active);
    let mut addresses = Series::gauge("kafka_broker_info", "1 for each broker that is not fenced");
    for broker in image.brokers().filter(|broker| !broker.is_fenced()) {
        let endpoint = broker.endpoint("kafka").or(broker.endpoints.first());
        let address = endpoint.map(Endpoint::address).unwrap_or_default();
        let id = broker.id.to_string();
        addresses.add(&Labels::new(&[("address", &address), ("id", &id)]), 1);
    }
    let mut partitions = Series::gauge("kafka_topic_partitions", "Partitions in the topic");
    for topic in image.topics() {
        let labels = Labels::new(&[("topic", topic.name.as_str())]);
        partitions.add(&labels, topic.partitions.len());
    }
    let mut slow = Series::gauge(
        "klamm_slow_broker",
        "1 for each broker that is much slower than its peers",
    );
    for (broker, cause) in image.slow_brokers() {
        slow.add(
            &Labels::new(&[("broker", &broker.to_string()), ("cause", cause.name())]),
            1,
        );
    }
    vec![brokers, addresses, slow, partitions]
}

pub fn of_partitions(replicas: &Replicas, selection: &Selection) -> Vec<Series> {
    let image = replicas.cluster.image();
    let directory = replicas.partitions.current();
    let is_controller = replicas.cluster.controller.active_broker() == replicas.cluster.node;

    let of_partition =
        |name: &str, help| Series::gauge(&format!("kafka_topic_partition_{name}"), help);
    let mut end = of_partition("current_offset", "The next offset that consumers will read");
    let mut start = of_partition("oldest_offset", "The first offset that consumers can read");
    let mut unstable = of_partition(
        "last_stable_offset_lag",
        "Offsets that open transactions hold back from consumers of committed records",
    );
    let mut in_sync = of_partition("in_sync_replica", "Replicas that are in sync");
    let mut leader = of_partition("leader", "The id of the leading broker, or -1");
    let mut is_preferred = of_partition("leader_is_preferred", "Whether the first replica leads");
    let mut assigned = of_partition("replicas", "Replicas");
    let mut under_replicated = of_partition(
        "under_replicated_partition",
        "Whether a replica is not in sync",
    );

    for topic in image.topics() {
        let name = topic.name.as_str();
        let local = directory.topic(name);
        for (number, partition) in topic.partitions.numbered() {
            let is_mine = match partition.leader {
                BrokerId::NONE => is_controller,
                leader => leader == replicas.cluster.node,
            };
            if !is_mine || !selection.contains(topic.partition_id(number)) {
                continue;
            }
            let labels = Labels::of_partition(name, number);
            let replica = local.and_then(|local| local.partitions.get(&number));
            let is_led = partition.leader != BrokerId::NONE;
            if let Some(replica) = replica.filter(|replica| is_led && replica.role().is_some()) {
                end.add(&labels, replica.gauges().high_watermark().0);
                start.add(&labels, replicas.tiers.log(replica.clone()).start().0);
                unstable.add(&labels, replica.gauges().last_stable_offset_lag());
            }
            in_sync.add(&labels, partition.isr.len());
            leader.add(&labels, partition.leader.0);
            let preferred = partition.replicas.first();
            is_preferred.add_flag(&labels, preferred == Some(&partition.leader));
            assigned.add(&labels, partition.replicas.len());
            under_replicated.add_flag(&labels, partition.isr.len() < partition.replicas.len());
        }
    }
    vec![
        end,
        start,
        unstable,
        in_sync,
        leader,
        is_preferred,
        assigned,
        under_replicated,
    ]
}
