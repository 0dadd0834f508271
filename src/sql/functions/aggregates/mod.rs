//! Aggregate functions that are exact, for continuous queries and in place of DataFusion's.

mod accumulator;
mod exact;
mod float_sum;
mod order;
mod percentile;

pub use accumulator::{Accumulator, Call, Function, Total};
pub use exact::exact_function;
pub use order::{Order, invert};
pub use percentile::{ExactPercentile, interpolate};
