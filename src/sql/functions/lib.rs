//! The functions that Klamm adds to DataFusion's, or computes more exactly. They run for each row or batch.
//!
//! `klamm-sql-language` decides where a query calls them.

mod aggregates;
mod checked;
mod intervals;
mod postgres;
mod text;
mod time;
mod windows;

pub use aggregates::{
    Accumulator, Call, ExactPercentile, Function, Order, Total, exact_function, interpolate, invert,
};
pub use checked::{checked_function, checked_operator};
pub use intervals::in_days;
pub use postgres::*;
pub use text::{JsonOperators, text_function, text_functions, texts};
pub use time::{
    Target, instant_and_zone, is_utc, last_instant_of, local_to_utc, time_functions, utc_to_local,
    zone_named,
};
pub use windows::{MILLISECONDS, interval_micros, pane_of, time_of, window_functions, window_of};
