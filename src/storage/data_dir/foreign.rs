//! Recognises the data directories of other brokers. A single added folder would keep Kafka from starting.

use std::path::Path;

use super::{DataDir, DataDirError, IDENTITY_FILE, value_of};
use crate::fs::RealFs;

/// Each broker, with entries that only its data directories have.
const SIGNS: [(&str, &[&str]); 2] = [
    (
        "Apache Kafka",
        &[
            "__cluster_metadata-0",
            "bootstrap.checkpoint",
            "log-start-offset-checkpoint",
            "recovery-point-offset-checkpoint",
            "replication-offset-checkpoint",
        ],
    ),
    ("Redpanda", &["redpanda/controller"]),
];
/// Kafka's identity file has the same name as Klamm's, but only Kafka's has these keys.
const KAFKA_KEYS: [&str; 2] = ["broker.id", "directory.id"];

impl DataDir {
    /// Fails if `path` is the data directory of another broker, or would be created inside such a directory. Writes nothing.
    pub fn check_not_foreign(path: &Path) -> Result<(), DataDirError> {
        let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        let levels = match DataDir::is_claimed(&RealFs, &path) {
            true => 1,
            false => usize::MAX,
        };
        let mut dirs = path.ancestors().take(levels);
        match dirs.find_map(|dir| Some((dir.to_owned(), other_owner(dir)?))) {
            Some((dir, owner)) => Err(DataDirError::Foreign { dir, owner }),
            None => Ok(()),
        }
    }
}

fn other_owner(dir: &Path) -> Option<&'static str> {
    let identity = std::fs::read_to_string(dir.join(IDENTITY_FILE)).unwrap_or_default();
    if (KAFKA_KEYS.iter()).any(|key| value_of(&identity, key).is_some()) {
        return Some(SIGNS[0].0);
    }
    let has_any = |entries: &[&str]| entries.iter().any(|entry| dir.join(entry).exists());
    let found = SIGNS.iter().find(|(_, entries)| has_any(entries));
    found.map(|(owner, _)| *owner)
}
