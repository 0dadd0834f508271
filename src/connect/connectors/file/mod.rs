//! Kafka's `FileStreamSourceConnector` and `FileStreamSinkConnector`.

mod sink;
mod source;
#[cfg(test)]
mod tests;

pub use sink::SINK;
pub use source::SOURCE;
