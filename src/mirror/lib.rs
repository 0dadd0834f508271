//! Copies an Apache Kafka cluster into Klamm, at the same offsets.
