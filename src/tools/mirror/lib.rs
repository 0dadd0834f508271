//! Copies an Apache Kafka cluster into Klamm, at the same offsets. `docs/guides/mirror.md` is the manual, and ADR 0043 has the
//! reasons.
//!
//! The mirror stores nothing of its own. A topic at the target names its source in a config, and its end says where to
//! continue. So a mirror can be killed at any time, and several can run at once.
//!
//! | Module | Job |
//! |---|---|
//! | `mirror` | a round: compares the clusters, changes the target, and reports |
//! | `source` | the settings of the connection to the source |
//! | `cluster`, `log`, `chunk` | read from either cluster |
//! | `topics`, `configs`, `groups`, `acls`, `schemas` | one kind of state each |
//! | `lag`, `report` | how far the topics have got |
//! | `copy` | a task for each partition, which copies its batches |
//! | `verify` | compares the records of both sides |
//! | `cutover`, `blockers` | decide whether it is safe to switch |

mod acls;
mod addresses;
mod blockers;
mod chunk;
mod cluster;
mod configs;
mod copy;
mod cutover;
mod error;
mod groups;
mod lag;
mod log;
mod mirror;
mod report;
mod schemas;
mod selection;
mod source;
mod topics;
mod verify;

pub use blockers::{Blocker, BlockerKind};
pub use cluster::Side;
pub use cutover::{Cutover, CutoverSettings, Verdict};
pub use error::Error;
pub use mirror::{Mirror, Settings};
pub use report::{GroupReport, Member, PartitionReport, Report, TopicReport, TopicState};
pub use schemas::Registries;
pub use selection::Selection;
pub use source::SourceConfig;
pub use verify::Depth;
