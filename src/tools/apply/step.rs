//! One change to the cluster, and how the plan shows it.

use std::fmt;

use klamm_client::{ConfigChange, ConfigScope, NewTopic};
use klamm_inspect::acls::in_words;
use klamm_inspect::quotas::{name_of, shown};
use klamm_model::{Acl, QuotaEntity, QuotaKind, plural};
use klamm_protocol::incremental_alter_configs::AlterConfigOp;
use klamm_serdes::NewSchema;

use crate::risk::Risk;
use crate::wanted::Place;

pub struct Step {
    pub change: Change,
    pub risk: Option<Risk>,
    /// `None` for something that no file declares.
    pub(crate) place: Option<Place>,
}

pub enum Change {
    CreateTopic(NewTopic),
    AddPartitions {
        topic: String,
        from: i32,
        to: i32,
    },
    SetReplicas {
        topic: String,
        /// `None` if the partitions differ.
        from: Option<i16>,
        to: i16,
    },
    Configure(ConfigScope, Vec<Difference<String, String>>),
    SetCompatibility {
        subject: String,
        level: String,
    },
    Register {
        subject: String,
        schema: NewSchema,
    },
    SetQuotas(QuotaEntity, Vec<Difference<QuotaKind, f64>>),
    AddAcl(Acl),
    RemoveAcl(Acl),
    DeleteTopic(String),
}

/// `None` stands for a value that isn't set.
pub struct Difference<Key, T> {
    pub key: Key,
    pub old: Option<T>,
    pub new: Option<T>,
}

impl Difference<String, String> {
    pub fn to_change(&self) -> ConfigChange {
        let operation = match self.new {
            Some(_) => AlterConfigOp::Set,
            None => AlterConfigOp::Delete,
        };
        (self.key.clone(), operation, self.new.clone())
    }
}

impl<Key, T> Difference<Key, T> {
    fn describe(&self, name: &str, show: impl Fn(&T) -> String) -> String {
        let [old, new] = [&self.old, &self.new].map(|value| value.as_ref().map(&show));
        let or_default = |value: Option<String>| value.unwrap_or("(default)".into());
        format!("{name} {} -> {}", or_default(old), or_default(new))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.risk {
            Some(risk) => write!(f, "{}  ({risk})", self.change),
            None => self.change.fmt(f),
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::CreateTopic(topic) => {
                let partitions = topic
                    .partitions
                    .map(|count| plural(count as usize, "partition"));
                let replicas =
                    (topic.replication_factor).map(|count| plural(count as usize, "replica"));
                let configs = topic
                    .configs
                    .iter()
                    .map(|(name, value)| format!("{name}={value}"));
                let details = Vec::from_iter(partitions.into_iter().chain(replicas).chain(configs));
                let colon = if details.is_empty() { "" } else { ": " };
                write!(f, "+ topic {}{colon}{}", topic.name, details.join(", "))
            }
            Change::AddPartitions { topic, from, to } => {
                write!(f, "~ topic {topic}: partitions {from} -> {to}")
            }
            Change::SetReplicas { topic, from, to } => {
                let from = from.map_or("(various)".into(), |count| count.to_string());
                write!(f, "~ topic {topic}: replicas {from} -> {to}")
            }
            Change::Configure(scope, configs) => {
                let configs = configs
                    .iter()
                    .map(|config| config.describe(&config.key, String::clone));
                write!(f, "~ {scope}: {}", Vec::from_iter(configs).join(", "))
            }
            Change::SetCompatibility { subject, level } => {
                write!(f, "~ subject {subject}: compatibility -> {level}")
            }
            Change::Register { subject, .. } => write!(f, "+ schema for subject {subject}"),
            Change::SetQuotas(entity, limits) => {
                let limits = limits.iter().map(|limit| {
                    limit.describe(name_of(limit.key), |value| shown(limit.key, *value))
                });
                write!(
                    f,
                    "~ quotas of {entity}: {}",
                    Vec::from_iter(limits).join(", ")
                )
            }
            Change::AddAcl(acl) => write!(f, "+ {}", in_words(acl)),
            Change::RemoveAcl(acl) => write!(f, "- {}", in_words(acl)),
            Change::DeleteTopic(name) => write!(f, "- topic {name}"),
        }
    }
}
