//! Kafka Connect's converters between bytes and data with schemas.
