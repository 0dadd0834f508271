//! Tests of whole chains.

mod chain;
mod java;
#[path = "../../../../tests/connect/java/notation.rs"]
mod notation;
