//! Queues: the members of a share group acquire single records, and acknowledge each one (KIP-932).
//!
//! A *share-partition* is one group's view of one partition. The partition's leader runs its [`Delivery`], which decides
//! who gets which record. Locks exist only there. What must survive a failover goes to the group's *share coordinator*, a
//! [`StateShard`], which stores it in `__share_group_state`. A record whose delivery has ended stays out of reach until its new
//! state is committed.
//!
//! | File | Contents |
//! |---|---|
//! | `delivery` | what the leader does next: fill a fetch, read, write, or end |
//! | `writer`, `lease` | its writes to the coordinator, and the right to deliver that they give it |
//! | `partition` | a record's way from the log to its end |
//! | `backlog` | the records that wait for a member, a time or their key |
//! | `calendar` | the delayed records among them, packed |
//! | `locks` | the records that members hold |
//! | `holds` | the records that groups keep from retention and compaction |
//! | `messages` | the requests to a share coordinator |
//! | `shard` | the share coordinator, which decides them in turns |
//! | `group_state` | its decisions |
//! | `spans`, `stored`, `records` | the stored state of a share-partition, and its format |
//!
//! [ADR 0062](../../../docs/internals/adr/0062-queues.md) has the reasons.

mod backlog;
mod calendar;
mod delivery;
mod group_state;
mod holds;
mod lease;
mod locks;
mod messages;
mod partition;
mod records;
mod shard;
mod spans;
mod stored;
mod writer;

pub use delivery::{Delivery, Effect, Familiarity, Filling, Permission, ScanRules};
pub use holds::Holds;
pub use lease::Lease;
pub use locks::Holder;
pub use messages::{Answer, EpochHistory, Fence, Mark, Operation, Request, Summary};
pub use partition::{
    Acknowledgements, Acquired, Counts, DeadLetters, Scanned, SharePartition, Wanted,
};
pub use records::{StateRecord, restored_share_state};
pub use shard::StateShard;
pub use spans::{Cause, Outcome, RecordState, Span, Spans, Totals};
pub use writer::Writer;
