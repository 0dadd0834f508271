//! Either of the two clusters, and the requests that are the same for both.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;

use futures_util::stream::{self, StreamExt};
use klamm_client::raw::Raw;
use klamm_client::{Client, ClientError, TopicPartition};
use klamm_model::{ErrorCode, Isolation, Offset};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};

use crate::Error;

/// How many topics, groups or partitions are handled at once, if each needs its own requests.
pub const CONCURRENCY: usize = 16;

/// One of the two clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// Apache Kafka, or anything with its protocol.
    Source,
    /// Klamm.
    Target,
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Side::Source => "source",
            Side::Target => "target",
        })
    }
}

/// A place in a partition.
#[derive(Clone, Copy)]
pub enum Bound {
    Start,
    /// The last stable offset.
    StableEnd,
    /// The high watermark.
    End,
}

/// A client whose errors say which cluster they are from.
#[derive(Clone)]
pub struct Cluster {
    pub side: Side,
    pub client: Client,
}

impl Cluster {
    pub fn raw(&self) -> Raw<'_> {
        Raw(&self.client)
    }

    pub fn failed(&self, error: ClientError) -> Error {
        Error::Cluster(self.side, error)
    }

    /// Turns the code of a response into an error.
    pub fn check(&self, api: &'static str, code: ErrorCode) -> Result<(), Error> {
        match code {
            ErrorCode::None => Ok(()),
            code => Err(self.failed(ClientError::Refused {
                address: "a broker".into(),
                api,
                code,
                message: String::new(),
            })),
        }
    }

    /// Asks for the same bound of all these partitions.
    pub async fn offsets(&self, partitions: &[TopicPartition], bound: Bound) -> Bounds {
        let (timestamp, isolation) = match bound {
            Bound::Start => (EARLIEST_TIMESTAMP, Isolation::ReadUncommitted),
            Bound::StableEnd => (LATEST_TIMESTAMP, Isolation::ReadCommitted),
            Bound::End => (LATEST_TIMESTAMP, Isolation::ReadUncommitted),
        };
        let wanted = partitions.iter().map(|it| (it.clone(), timestamp));
        let admin = self.client.admin().with_isolation(isolation);
        Bounds {
            side: self.side,
            found: admin.find_offsets(wanted.collect()).await,
        }
    }
}

/// The answers to [`Cluster::offsets`].
pub struct Bounds {
    side: Side,
    found: BTreeMap<TopicPartition, Result<Offset, ClientError>>,
}

impl Bounds {
    /// Whether the partition was asked for.
    pub fn has(&self, partition: &TopicPartition) -> bool {
        self.found.contains_key(partition)
    }

    /// The partition must be one of those that were asked for.
    pub fn of(&self, partition: &TopicPartition) -> Result<Offset, Error> {
        (self.found[partition].clone()).map_err(|error| Error::Cluster(self.side, error))
    }
}

/// Runs [`CONCURRENCY`] of the futures at a time. The results come in any order.
pub async fn concurrently<F: Future>(futures: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let running = stream::iter(futures).buffer_unordered(CONCURRENCY);
    running.collect().await
}
