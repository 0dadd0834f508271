//! The broker, under the names of Kafka's JMX metrics.

use super::selection::Selection;
use super::series::{Labels, Series};
use klamm_actors::partition::TrafficCounts;
use klamm_actors::status::State;
use klamm_api::Replicas;
use klamm_model::BrokerId;

/// Each value is reported for the node, without a label, and for each topic, as in Kafka.
pub fn traffic(replicas: &Replicas) -> Vec<Series> {
    type Count = fn(&TrafficCounts) -> u64;
    let counters: [(&str, &str, Count); 7] = [
        ("messagesin", "Records appended", |counts| counts.records_in),
        ("bytesin", "Bytes of records appended", |counts| {
            counts.bytes_in
        }),
        ("bytesout", "Bytes of records sent to consumers", |counts| {
            counts.bytes_out
        }),
        (
            "totalproducerequests",
            "Produce requests, counted per partition",
            |counts| counts.produce_requests,
        ),
        (
            "failedproducerequests",
            "Produce requests that failed, counted per partition",
            |counts| counts.produce_requests_failed,
        ),
        (
            "totalfetchrequests",
            "Fetch requests, counted per partition",
            |counts| counts.fetch_requests,
        ),
        (
            "failedfetchrequests",
            "Fetch requests that failed, counted per partition",
            |counts| counts.fetch_requests_failed,
        ),
    ];
    let directory = replicas.partitions.current();
    let topics = directory.topics().filter_map(|(name, topic)| {
        let counts = topic.partitions.values().next()?.gauges().topic_traffic();
        Some((Labels::new(&[("topic", name.as_str())]), counts))
    });
    let topics: Vec<_> = topics.collect();
    let node = replicas.partitions.traffic().counts();
    let families = counters.into_iter().map(|(name, help, count)| {
        let name = format!("kafka_server_brokertopicmetrics_{name}_total");
        let mut series = Series::counter(&name, help);
        series.add(&Labels::NONE, count(&node));
        for (topic, counts) in &topics {
            series.add(topic, count(counts));
        }
        series
    });
    families.collect()
}

pub fn of_partitions(replicas: &Replicas, selection: &Selection) -> Vec<Series> {
    let image = replicas.cluster.image();
    let directory = replicas.partitions.current();
    let of_partition =
        |name: &str, help| Series::gauge(&format!("kafka_cluster_partition_{name}"), help);
    let mut under_min = of_partition(
        "underminisr",
        "Whether fewer replicas are in sync than acks=all needs",
    );
    let mut at_min = of_partition(
        "atminisr",
        "Whether exactly as many replicas are in sync as acks=all needs",
    );
    let mut assigned = of_partition("replicascount", "Replicas");
    let mut size = Series::gauge(
        "kafka_log_log_size",
        "Size in bytes of the log on this broker",
    );
    for (name, topic) in directory.topics() {
        for (number, replica) in topic
            .partitions
            .iter()
            .filter(|(_, it)| selection.contains(it.id()))
        {
            let labels = Labels::of_partition(name.as_str(), *number);
            size.add(&labels, replica.gauges().size_bytes());
            let partition = image
                .topic(topic.id)
                .and_then(|topic| topic.partition(*number));
            let Some(partition) = partition.filter(|it| it.leader == replicas.cluster.node) else {
                continue;
            };
            let min = partition.min_in_sync(topic.config.min_insync_replicas);
            under_min.add_flag(&labels, partition.isr.len() < min);
            at_min.add_flag(&labels, partition.isr.len() == min);
            assigned.add(&labels, partition.replicas.len());
        }
    }
    vec![under_min, at_min, assigned, size]
}

pub fn totals(replicas: &Replicas) -> Vec<Series> {
    let image = replicas.cluster.image();
    let directory = replicas.partitions.current();
    let is_controller = replicas.cluster.controller.active_broker() == replicas.cluster.node;
    let led_by = |broker| {
        let partitions = image.topics().flat_map(|topic| &topic.partitions);
        partitions.filter(move |partition| partition.leader == broker)
    };
    let behind = led_by(replicas.cluster.node).filter(|it| it.isr.len() < it.replicas.len());
    let count = directory
        .partitions()
        .filter(|replica| replica.role().is_some())
        .count();
    // A topic's config is in the directory, which has all topics that are led here.
    let (mut under_min, mut at_min) = (0, 0);
    for (_, local) in directory.topics() {
        let topic = image.topic(local.id);
        let partitions = topic.iter().flat_map(|topic| &topic.partitions);
        for partition in partitions.filter(|partition| partition.leader == replicas.cluster.node) {
            let min = partition.min_in_sync(local.config.min_insync_replicas);
            under_min += usize::from(partition.isr.len() < min);
            at_min += usize::from(partition.isr.len() == min);
        }
    }
    let fenced = image.brokers().filter(|broker| broker.is_fenced()).count();
    let leaderless = if is_controller {
        led_by(BrokerId::NONE).count()
    } else {
        0
    };
    let local = directory.partitions();
    let offline =
        Vec::from_iter(local.filter(|replica| replica.status().state() == State::Offline));
    // Without a successor, such a replica remains the leader in the metadata.
    let offline_leaders = offline
        .iter()
        .filter_map(|replica| image.partition(replica.id()))
        .filter(|partition| partition.leader == replicas.cluster.node);
    let manager = "kafka_server_replicamanager";
    let controller = "kafka_controller_kafkacontroller";
    vec![
        Series::single(
            &format!("{manager}_leadercount"),
            "Partitions that this broker leads",
            led_by(replicas.cluster.node).count(),
        ),
        Series::single(
            &format!("{manager}_partitioncount"),
            "Replicas on this broker",
            count,
        ),
        Series::single(
            &format!("{manager}_underreplicatedpartitions"),
            "Partitions led here with a replica that is not in sync",
            behind.count(),
        ),
        Series::single(
            &format!("{manager}_underminisrpartitioncount"),
            "Partitions led here with fewer replicas in sync than acks=all needs",
            under_min,
        ),
        Series::single(
            &format!("{manager}_atminisrpartitioncount"),
            "Partitions led here with exactly as many replicas in sync as acks=all needs",
            at_min,
        ),
        Series::single(
            &format!("{manager}_offlinereplicacount"),
            "Replicas on this broker whose log is offline",
            offline.len(),
        ),
        // Kafka gives up a whole directory after a disk error, and Klamm only the log that had the error.
        Series::single(
            "kafka_log_logmanager_offlinelogdirectorycount",
            "1 if a log in the data directory is offline, otherwise 0",
            usize::from(!offline.is_empty()),
        ),
        Series::single(
            &format!("{controller}_activebrokercount"),
            "Brokers that are not fenced",
            image.brokers().len() - fenced,
        ),
        Series::single(
            &format!("{controller}_fencedbrokercount"),
            "Brokers that are fenced",
            fenced,
        ),
        Series::single(
            &format!("{controller}_activecontrollercount"),
            "1 on the active controller, otherwise 0",
            usize::from(is_controller),
        ),
        Series::single(
            &format!("{controller}_offlinepartitionscount"),
            "Partitions led here whose log is offline, and on the active controller those without a leader",
            leaderless + offline_leaders.count(),
        ),
    ]
}
