//! What a cluster keeps in its bucket, and how it is written and read (ADR 0061). `klamm_engine::tier` has the rules, and
//! `klamm_actors::tier` applies them.
//!
//! ```text
//! <cluster id>/<number>.marker                 by which the brokers recognise the bucket
//! <cluster id>/<name>.claim                    by which they notice a copy of their cluster
//! <cluster id>/<name>.home                     by which they notice that they are that copy
//! <cluster id>/metadata/<name>.metadata        encrypted snapshots of the metadata
//! <cluster id>/points/<name>.point             the same with the partitions' offsets and manifests: restore points
//! <cluster id>/<topic id>/<partition>/<name>   data objects, manifests and their pages
//! ```
//!
//! No object is ever changed. Each consists of checksummed blocks (`block`).

mod archive;
mod backup;
mod block;
mod cache;
mod damage;
mod data_object;
mod lending;
mod listing;
mod reader;
mod search;
mod spare_buffers;
#[cfg(test)]
mod tests;

pub use archive::{Archive, Folder, Garbage, new_name};
pub use backup::{Backup, exact_time};
pub use damage::Depth;
pub use data_object::{CHUNK_BYTES, OBJECT_BYTES, ObjectBuilder};
pub use klamm_bucket::{BucketError, Result};
pub use klamm_engine::tier::ObjectName;
pub use lending::{Gap, Offer, Wanted, Wish};
pub use listing::Listing;
pub use reader::{Excerpt, Reader, RemotePartition};

/// The most that a batch may decompress to.
pub const RECORDS_BYTES_MAX: usize = 1 << 30;
