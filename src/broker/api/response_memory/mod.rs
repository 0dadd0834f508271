//! The memory budget for the responses of all connections together (ADR 0007).
//!
//! A request leases memory before its response is built, and the connection returns it when the response is written. If
//! the client reads slowly while others wait, the connection evicts the response's records, and reads them from the log
//! again as the client takes them. Other responses can't be read again, so they have a pool of their own.

mod eviction;
mod placeholders;
mod pool;

use std::sync::Arc;

use tokio::sync::OwnedSemaphorePermit;

use crate::Cluster;
use klamm_protocol::{Request, metadata};

pub use eviction::{EvictedRecords, RecordSource, RecordSources};
pub use placeholders::Placeholders;
pub use pool::{Lease, Pool};

/// The size of the responses that a connection may have without a lease, so that small ones never wait.
pub const UNLEASED_BYTES: usize = 32 * 1024;
/// About what a partition with three replicas adds to a response to Metadata.
const METADATA_BYTES_PER_PARTITION: usize = 64;
/// What is leased for a listing until its size is known.
const LISTING_BYTES: usize = 1024 * 1024;

/// The memory for responses that aren't sent yet.
pub struct ResponseBudget {
    /// For responses to Fetch.
    pub records: Arc<Pool>,
    /// For what can't be evicted.
    pub other: Arc<Pool>,
}

/// What a response holds until it is written.
#[derive(Default)]
pub struct ResponseHold {
    /// Its share of the connection's limits.
    pub permit: Option<OwnedSemaphorePermit>,
    /// Its share of the [`ResponseBudget`].
    pub lease: Option<Lease>,
    /// Where its records can be read again.
    pub sources: RecordSources,
    /// Its records that are still in their files.
    pub placeholders: Placeholders,
}

impl ResponseBudget {
    /// Records get three quarters of `bytes_max`.
    pub fn new(bytes_max: usize) -> ResponseBudget {
        ResponseBudget {
            records: Pool::new(bytes_max - bytes_max / 4),
            other: Pool::new(bytes_max / 4),
        }
    }

    /// Waits for memory if the response grows with the cluster, and so may be far larger than its request.
    pub(crate) async fn lease_for(&self, cluster: &Cluster, request: &Request) -> Option<Lease> {
        let bytes = match request {
            Request::Metadata(request) => {
                partition_count(cluster, request) * METADATA_BYTES_PER_PARTITION
            }
            Request::ConsumerGroupDescribe(_)
            | Request::DescribeAcls(_)
            | Request::DescribeActors(_)
            | Request::DescribeConfigs(_)
            | Request::DescribeGroups(_)
            | Request::DescribeLogDirs(_)
            | Request::DescribeRemote(_)
            | Request::DescribeTopicPartitions(_)
            | Request::DescribeUsage(_)
            | Request::ListConfigResources(_)
            | Request::ListGroups(_)
            | Request::ListLags(_)
            | Request::ListTransactions(_)
            | Request::ShareGroupDescribe(_) => LISTING_BYTES,
            _ => 0,
        };
        if bytes <= UNLEASED_BYTES {
            return None;
        }
        let mut lease = self.other.lease();
        lease.reserve(bytes).await;
        Some(lease)
    }
}

fn partition_count(cluster: &Cluster, request: &metadata::Request) -> usize {
    let image = cluster.image();
    let Some(requested) = &request.topics else {
        return image.partition_count();
    };
    let topics = requested.iter().filter_map(|topic| {
        let by_name = || image.topic_by_name(topic.name.as_deref()?);
        image.topic(topic.topic_id).or_else(by_name)
    });
    let count: usize = topics.map(|topic| topic.partitions.len()).sum();
    count.min(image.partition_count())
}
