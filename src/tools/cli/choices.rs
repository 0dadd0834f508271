//! Argument values that several commands accept.

use std::str::FromStr;

use clap::ValueEnum;

use klamm_client as client;
use klamm_inspect::units::setting_value;
use klamm_model::BrokerId;
use klamm_record::Codec;

pub use klamm_inspect::units::{duration, duration_ms, time};

/// The acknowledgement that a producer waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Acks {
    /// None: a record counts as written once it is sent
    #[value(name = "0")]
    None,
    /// The partition's leader has appended the record
    #[value(name = "1")]
    Leader,
    /// Every in-sync replica has the record on disk
    #[value(name = "all", alias = "-1")]
    All,
}

impl Acks {
    /// The value in a Produce request.
    pub fn code(self) -> i16 {
        match self {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        }
    }
}

impl From<Acks> for client::Acks {
    fn from(acks: Acks) -> client::Acks {
        match acks {
            Acks::None => client::Acks::None,
            Acks::Leader => client::Acks::Leader,
            Acks::All => client::Acks::All,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Compression {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Compression {
    pub fn codec(self) -> Codec {
        match self {
            Compression::None => Codec::None,
            Compression::Gzip => Codec::Gzip,
            Compression::Snappy => Codec::Snappy,
            Compression::Lz4 => Codec::Lz4,
            Compression::Zstd => Codec::Zstd,
        }
    }
}

/// Which records of transactions a consumer reads. Kafka's names are accepted too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Isolation {
    /// Only records of committed transactions; a partition ends where its first open transaction begins
    #[value(alias = "read_committed", alias = "read-committed")]
    Committed,
    /// Also records of open and aborted transactions
    #[value(alias = "read_uncommitted", alias = "read-uncommitted")]
    Uncommitted,
}

impl From<Isolation> for client::Isolation {
    fn from(isolation: Isolation) -> client::Isolation {
        match isolation {
            Isolation::Committed => client::Isolation::ReadCommitted,
            Isolation::Uncommitted => client::Isolation::ReadUncommitted,
        }
    }
}

/// Parses `NAME=VALUE`, the argument of `--config`.
pub fn name_and_value(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected NAME=VALUE, such as retention.ms=3600000".to_owned()),
    }
}

/// Like [`name_and_value`], for a setting of a topic or a broker. Durations and sizes may have units.
pub fn setting(text: &str) -> Result<(String, String), String> {
    let (name, value) = name_and_value(text)?;
    let value = setting_value(&name, &value)?;
    Ok((name, value))
}

/// Broker IDs separated by commas, such as `1,2,3`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerList(pub Vec<BrokerId>);

impl FromStr for BrokerList {
    type Err = String;

    fn from_str(text: &str) -> Result<BrokerList, String> {
        let id = |number: &str| number.trim().parse().map(BrokerId);
        let ids: Result<Vec<BrokerId>, _> = text.split(',').map(id).collect();
        ids.map(BrokerList)
            .map_err(|_| "expected broker IDs separated by commas, such as 1,2,3".to_owned())
    }
}
