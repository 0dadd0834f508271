# One node, as written for Confluent's image. Only the volume tells where the data belongs.
services:
  kafka:
    image: confluentinc/cp-kafka:8.0.0
    container_name: events
    restart: unless-stopped
    ports:
      - "9092:9092"
    environment:
      CLUSTER_ID: Yh2mVd0rQ8KpXw4sNc7tEA
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_NODE_ID: 1
      KAFKA_LISTENERS: PLAINTEXT://events:29092,PLAINTEXT_HOST://0.0.0.0:9092,CONTROLLER://events:29093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://events:29092,PLAINTEXT_HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@events:29093
      KAFKA_LOG_RETENTION_HOURS: 2160
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE: "false"
      KAFKA_LOG4J_ROOT_LOGLEVEL: WARN
      KAFKA_JMX_PORT: 9997
    volumes:
      - kafka-data:/var/lib/kafka/data
    healthcheck:
      test: ["CMD-SHELL", "nc -z localhost 9092"]
      interval: 5s
      retries: 20

volumes:
  kafka-data:
