//! `topics.create`: the topics that a node creates when it starts.

use std::fmt;

use serde::{Deserialize, Serialize};

use klamm_model::{TopicName, join};

/// Written as `NAME:PARTITIONS:REPLICAS`, optionally followed by `:compact` or `:delete`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialTopic {
    /// The topic's name.
    pub name: TopicName,
    /// The number of partitions.
    pub partitions: i32,
    /// The number of replicas.
    pub replication_factor: i16,
    /// `None` for the brokers' default.
    pub cleanup_policy: Option<String>,
}

impl InitialTopic {
    fn parse(text: &str) -> Option<InitialTopic> {
        let parts = Vec::from_iter(text.split(':').map(str::trim));
        let (name, partitions, replicas, policy) = match parts[..] {
            [name, partitions, replicas] => (name, partitions, replicas, None),
            [name, partitions, replicas, policy @ ("compact" | "delete")] => {
                (name, partitions, replicas, Some(policy))
            }
            _ => return None,
        };
        Some(InitialTopic {
            name: name.parse().ok()?,
            partitions: partitions.parse().ok().filter(|count| *count > 0)?,
            replication_factor: replicas.parse().ok().filter(|count| *count > 0)?,
            cleanup_policy: policy.map(str::to_owned),
        })
    }
}

impl fmt::Display for InitialTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}:{}:{}",
            self.name, self.partitions, self.replication_factor
        )?;
        (self.cleanup_policy.iter()).try_for_each(|policy| write!(f, ":{policy}"))
    }
}

/// Topics, separated by commas or line breaks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct InitialTopics(pub Vec<InitialTopic>);

impl TryFrom<String> for InitialTopics {
    type Error = String;

    fn try_from(list: String) -> Result<InitialTopics, String> {
        let entries = list.split([',', '\n']).map(str::trim);
        let topics = entries.filter(|entry| !entry.is_empty()).map(|entry| {
            InitialTopic::parse(entry).ok_or_else(|| {
                format!(
                    "{entry:?} isn't NAME:PARTITIONS:REPLICAS, optionally followed by \
                     :compact or :delete"
                )
            })
        });
        topics.collect::<Result<_, _>>().map(InitialTopics)
    }
}

impl From<InitialTopics> for String {
    fn from(topics: InitialTopics) -> String {
        join(&topics.0, ",")
    }
}
