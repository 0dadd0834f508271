//! Aggregate functions that are exact, for continuous queries and in place of DataFusion's.

mod accumulator;
mod float_sum;
mod order;
mod percentile;
mod sliding;

pub use accumulator::{Accumulator, Call, Function, Total};
pub use order::{Order, invert};
pub use percentile::{ExactPercentile, interpolate};
pub use sliding::exact_function;
