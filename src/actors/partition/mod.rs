//! This node's replicas of partitions: one actor each, which owns the log and leads or follows.
//!
//! | File | Contents |
//! |---|---|
//! | `handle/` | [`PartitionHandle`]: how the rest of the node reaches a replica, in whichever role |
//! | `directory` | [`Partitions`]: finds the handle of a partition without a lock |
//! | `gate` | holds the messages of a sleeping replica, which has no actor |
//! | `summary` | what a sleeping leader answers without waking up |
//! | `messages` | what a replica is asked |
//! | `leader/` | the actor that leads |
//! | `follower` | the actor that follows |
//! | `replica` | what both are started with |
//! | `log_keeper/` | what both do with their log: syncs, checkpoints, retention, compaction |
//! | `tiering` | what both know of the bucket |
//! | `closing` | how both end, for good or to sleep |
//! | `isolation` | what both do for readers of committed records |
//! | `log_leases` | one user of a log at a time |
//! | `planned_read` | a read that the requester carries out |
//! | `receiver` | hands messages from other nodes to replicas |
//! | `trace` | when a sampled batch has passed each stage |
//! | `traffic` | counts what clients write and read |

mod closing;
mod demands;
mod directory;
mod follower;
mod gate;
mod handle;
mod isolation;
pub(crate) mod leader;
mod log_epochs;
mod log_keeper;
mod log_leases;
mod messages;
mod planned_read;
mod read_watch;
mod receiver;
mod replica;
mod summary;
mod tiering;
mod trace;
mod traffic;

pub use directory::{Directory, LocalTopic, Partitions};
pub(crate) use handle::HandleFactory;
pub use handle::PartitionHandle;
pub use klamm_storage::log::{ActiveProducer, TimestampedOffset};
pub use leader::{AppendMarker, DeleteRecords, Deleted, MarkerRequest, TransactionVerifier};
pub use log_keeper::{LogKeeperSettings, LogWorkers};
pub use log_leases::LogLeases;
pub use messages::{
    AppendItem, AppendKey, AppendReceipt, AppendRefusal, AppendReplies, AppendResult, AppendTicket,
    EpochEnd, FindEpochEnd, FindOffset, Rack, Read, ReadFrom, ReadReply, Reader,
};
pub use planned_read::{
    AbortedTransactions, Batches, ChunkChecksum, Delivery, FirstBatch, PlannedRead, ReadSource,
    ReadableBytes, VerifiedBatches, VerifiedRange,
};
pub use receiver::{ReplicationReceiver, follow_links};
pub use replica::PartitionGauges;
pub use trace::{BatchTrace, Milestones};
pub use traffic::{NodeTraffic, TrafficCounts};

pub(crate) use follower::PartitionFollower;
pub(crate) use leader::{
    IsrProposer, PartitionLeader, ReadStable, RestoreMarker, Survey, SurveyLog,
};
pub(crate) use log_keeper::LogKeeper;
pub(crate) use messages::{Closing, Rested, Update};
pub(crate) use replica::CorruptionReporter;
pub(crate) use tiering::Tiering;
