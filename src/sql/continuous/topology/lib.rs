//! Connects the operators of a continuous query to its topics, in a topology of `klamm-streams`.
//!
//! | Module | Contents |
//! |---|---|
//! | `flow`, `panes` | the operators and their order, as the planner describes them |
//! | `input` | records in |
//! | `wiring` | repartitions, and what is combined before them |
//! | `results` | records out: Avro, JSON, Protobuf |
//! | `local` | a query whose state and results stay in memory |

mod flow;
mod input;
mod local;
mod panes;
mod results;
mod wiring;

pub use flow::{Branch, Flow, Operator, Origin, Scan, Stateful};
pub use local::LocalQuery;
pub use panes::Panes;
pub use results::{KeyChoice, Part, Results, SchemaIds, identifier};
pub use wiring::{Dataflow, Destination, FailedRows};
