//! The variables of the images.

use super::*;

#[test]
fn each_image_has_its_own_spelling_and_default_listener() {
    let confluent = [
        ("CLUSTER_ID", "MkU3OEVBNTcwNTJENDM2Qk"),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://broker:29092"),
        ("KAFKA_HEAP_OPTS", "-Xmx1G"),
    ];
    let (config, notices) = translate(None, &confluent).unwrap();
    assert_eq!(config.listeners.kafka.bind.to_string(), "0.0.0.0:29092");
    assert_eq!(config.cluster.kafka_id.as_deref(), Some(confluent[0].1));
    assert!(
        notices.contains("no JVM") && notices.contains("KAFKA_HEAP_OPTS"),
        "{notices}"
    );

    let bitnami = [
        ("KAFKA_CFG_ADVERTISED_LISTENERS", "PLAINTEXT://broker:29092"),
        ("KAFKA_CFG_LOG_DIRS", ""),
    ];
    assert_eq!(
        translate(None, &bitnami)
            .unwrap()
            .0
            .listeners
            .kafka
            .bind
            .to_string(),
        "0.0.0.0:9092"
    );

    let wurstmeister = [
        ("KAFKA_ADVERTISED_HOST_NAME", "kafka"),
        ("KAFKA_CREATE_TOPICS", "a:2:1;b:1:1:compact"),
        ("KAFKA_CREATE_TOPICS_SEPARATOR", ";"),
    ];
    let (config, _) = translate(None, &wurstmeister).unwrap();
    assert_eq!(
        config.listeners.kafka.advertised.as_deref(),
        Some("kafka:9092")
    );
    assert_eq!(String::from(config.topics.create), "a:2:1,b:1:1:compact");
}

#[test]
fn variables_override_the_file_but_not_each_other() {
    let (config, _) =
        translate(Some("num.partitions=2"), &[("KAFKA_NUM_PARTITIONS", "3")]).unwrap();
    assert_eq!(config.topics.num_partitions, 3);
    let both = [
        ("KAFKA_NUM_PARTITIONS", "3"),
        ("KAFKA_CFG_NUM_PARTITIONS", "4"),
    ];
    assert!(translate(None, &both).unwrap_err().contains("differ"));
}

#[test]
fn the_variables_of_clients_and_of_kubernetes_configure_no_broker() {
    let others = [
        ("CLUSTER_ID", "production"),
        ("KAFKA_BOOTSTRAP_SERVERS", "kafka:9092"),
        ("KAFKA_PORT", "tcp://10.0.0.1:9092"),
        ("KAFKA_SERVICE_PORT", "9092"),
        ("KAFKA_METRICS_SERVICE_HOST", "10.0.0.2"),
        ("KAFKA_METRICS_PORT_9308_TCP_PROTO", "tcp"),
    ];
    let mut variables = Variables::from(others.map(|(name, value)| (name.into(), value.into())));
    variables.insert("KAFKA_LOG_DIRS".into(), "/data".into());
    assert_eq!(broker_variables(&variables), ["KAFKA_LOG_DIRS"]);
}
