//! HTTP in both directions: a source that receives webhooks, and a sink that sends a request for each record or batch.

mod sink;
mod source;
#[cfg(test)]
pub(crate) mod tests;

pub use sink::SINK;
pub use source::SOURCE;
