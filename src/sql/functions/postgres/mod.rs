//! What PostgreSQL computes differently from DataFusion, and PostgreSQL's functions that DataFusion lacks.

mod casts;
mod kernel;
mod lists;
mod numbers;
mod patterns;
mod times;

use datafusion::logical_expr::ScalarUDF;

pub use casts::{AS_DECIMAL, AS_FLOAT, as_bytes, as_items, as_json, as_text, in_digits};
pub use numbers::{
    Precision, arithmetic, as_numeric, comparable, math, rounding, shortened, within_real,
};
pub use patterns::{
    across_lines, byte_count, padded_length, regexp_match, repetitions, replacement,
    strftime_pattern,
};
pub use times::{
    INTERVAL, add_in_zone, as_interval, astronomical_year, interval_in_units, scale_interval,
    spell_out_clock, with_zone,
};

/// The functions that a query, or a correction of its syntax, calls by name.
pub fn postgres_functions() -> Vec<ScalarUDF> {
    vec![
        casts::as_decimal(),
        casts::as_float(),
        casts::as_jsonb(),
        casts::as_uuid(),
        casts::as_varchar(),
        casts::checked_json(),
        casts::convert_from(),
        casts::convert_to(),
        lists::has_null(),
        lists::most_frequent(),
        patterns::like_escape(),
        times::age(),
        times::as_time(),
        times::round_time(),
    ]
}
