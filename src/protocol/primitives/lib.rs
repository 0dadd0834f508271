//! Binary encodings that several crates share. This crate does no I/O, and uses no other crate of the workspace.

pub mod consumer_protocol;
pub mod fields;
pub mod flexible;
pub mod msgpack;
pub mod varint;
