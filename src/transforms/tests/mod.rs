//! Tests of whole chains.

mod cases;
mod chain;
#[path = "../../../tests/connect/java/notation.rs"]
mod notation;
