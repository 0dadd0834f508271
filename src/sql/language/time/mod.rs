//! Gives expressions with times the results that PostgreSQL gives in a session whose zone is UTC.
//!
//! Instants and local times have the same type here, which makes a difference only in `AT TIME ZONE` and in a result's schema.
//! `dialect/zone.rs` adds what other zones need.

mod intervals;
mod kinds;
mod patterns;
mod syntax;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::prelude::SessionContext;
use klamm_sql_functions::time_functions;

pub use kinds::{arguments_of, kind_of_type, local_times, text_of};
pub use syntax::{fill, rewrite};

pub fn install(context: &SessionContext) -> Result<()> {
    time_functions()
        .into_iter()
        .for_each(|it| context.register_udf(it));
    context.add_analyzer_rule(Arc::new(intervals::Intervals));
    context
        .clone()
        .register_expr_planner(Arc::new(intervals::Intervals))
}
