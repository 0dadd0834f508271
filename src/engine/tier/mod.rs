//! Tiered storage and backups: what a partition has in the bucket, and what its leader does about it next (ADR 0061).
//!
//! A leader uploads immutable data objects, then a [`Manifest`] that lists them, and then commits a small pointer to it
//! in the metadata, the [`RemoteLog`]. Only the current leader can commit, and only a later sequence number. So the
//! store needs no conditional writes, and whatever a deposed leader has written is garbage.
//!
//! | Rule | Where |
//! |---|---|
//! | Local retention deletes only what a committed manifest has | [`RemoteLog::tiered_end`] |
//! | A leader that lacks uploaded records gets them back before it serves | [`RemoteLog::recovery`] |
//! | An upload continues the manifest only if the log agrees with it | [`Policy::base_for_upload`] |
//! | An object is deleted only if no later manifest can list it | [`Manifest::names`], [`RemoteLog::has_passed`] |

mod claim;
mod manifest;
mod name;
mod policy;
mod remote_log;

pub use claim::Claim;
pub use manifest::{DataObject, Manifest, Origin, Page};
pub use name::{ObjectKind, ObjectName};
pub use policy::{LocalLog, Policy, Task};
pub use remote_log::{KeyId, ManifestSummary, Purpose, Recovery, RemoteLog};
