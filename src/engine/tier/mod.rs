//! Tiered storage and backups: what a partition has in the bucket, and what a node does about it next (ADR 0061).
//!
//! A leader uploads immutable data objects, then a [`Manifest`] that lists them, and then commits a small pointer to it
//! in the metadata, the [`RemoteLog`]. Only the current leader can commit, and only a later sequence number. So the
//! store needs no conditional writes, and whatever a deposed leader has written is garbage.
//!
//! | Rule | Where |
//! |---|---|
//! | Local retention deletes only what a committed manifest has, unless that is suspect | [`RemoteLog::released_end`] |
//! | A leader that lacks uploaded records gets them back before it serves | [`RemoteLog::recovery`] |
//! | An upload continues the manifest only if the log agrees with it | [`Policy::base_for_upload`] |
//! | An object is deleted only if no restore point and no later manifest can list it | [`Horizon`] |
//! | A restore point has no half transaction, and no offset that is ahead of its records | [`Cut`] |
//! | A copy of the cluster's files changes nothing in the bucket | [`Home`] |
//! | Each commit and each deletion follows a new claim | [`Claims`] |
//! | A consumer skips only deleted records | [`Location`] |
//! | No other chore starts while a node is in doubt about its bucket | [`Archiving`] |

mod agenda;
mod archiving;
mod claim;
mod collector;
mod cut;
mod home;
mod loan;
mod manifest;
mod name;
mod point;
mod points;
mod policy;
mod purges;
mod reading;
mod remote_log;
mod saving;
mod snapshots;

pub use agenda::{Chore, RETRY_BACKOFF};
pub use archiving::{Archiving, Failure, Outcome, Settings, View, Work};
pub use claim::{Claim, Claims};
pub use collector::Sweep;
pub use cut::{Cut, LogEnd, Obstacle, Phase};
pub use home::{Home, Standing};
pub use loan::{ClusterRestore, Loan};
pub use manifest::{DataObject, Manifest, Origin, Page};
pub use name::{ObjectKind, ObjectName};
pub use point::{Extent, Extents, PointId, RestorePoint};
pub use points::{KeptPoints, PointRequest};
pub use policy::{LocalLog, Policy, Task, is_backed_up};
pub use reading::{Location, OffsetQuery, Search};
pub use remote_log::{Horizon, KeyId, ManifestSummary, Purpose, Recovery, RemoteLog};
pub use saving::{Backlog, SAVE_GRACE_MS, Uploads};
