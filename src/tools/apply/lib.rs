//! What `klamm apply` and `klamm export` do. The command line makes most changes, with the code of its other commands.
//!
//! | File | Job |
//! |---|---|
//! | `format`, `strimzi` | The two kinds of YAML documents |
//! | `wanted` | What the files declare together |
//! | `current` | What the cluster has |
//! | `plan`, `step`, `risk` | The difference as steps, and which of them need consent. These are pure. |
//! | `schemas` | The same for a schema registry |
//! | `validate` | Has the cluster check the steps before the first is taken |
//! | `export` | Writes what the cluster has as a file |

#![expect(missing_docs, reason = "only Klamm's own programs use it")]

mod current;
mod export;
mod format;
mod plan;
mod risk;
mod schemas;
mod step;
mod strimzi;
mod validate;
mod wanted;

pub use current::{Current, Selection};
pub use export::export;
pub use plan::{Plan, Unlisted};
pub use risk::Risk;
pub use schemas::plan_schemas;
pub use step::{Change, Step};
pub use validate::validate;
pub use wanted::Wanted;
