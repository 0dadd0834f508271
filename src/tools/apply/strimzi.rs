//! Strimzi's resource `KafkaTopic`.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_saphyr::Spanned;

use crate::format::{Configs, Topic, Value};

pub const TOPIC_KIND: &str = "KafkaTopic";
/// `kubectl get` prints the first, and Kubernetes' API the second.
const LIST_KINDS: [&str; 2] = ["List", "KafkaTopicList"];

/// A document's kind alone. It is checked first, so that another resource isn't reported by its first unknown field.
#[derive(Deserialize)]
pub struct Header {
    kind: Option<Spanned<String>>,
    #[serde(default)]
    items: Vec<Header>,
}

impl Header {
    pub fn foreign_kind(&self) -> Option<&Spanned<String>> {
        let is_known = |kind: &str| kind == TOPIC_KIND || LIST_KINDS.contains(&kind);
        let own = self.kind.as_ref().filter(|kind| !is_known(&kind.value));
        own.or_else(|| self.items.iter().find_map(Header::foreign_kind))
    }
}

#[derive(Default, Deserialize)]
pub struct Metadata {
    name: Option<String>,
    labels: Option<BTreeMap<String, Option<Value>>>,
    annotations: Option<BTreeMap<String, Option<Value>>>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct TopicSpec {
    topic_name: Option<String>,
    partitions: Option<i32>,
    replicas: Option<i16>,
    config: Option<Configs>,
}

impl Metadata {
    /// The Kafka cluster that the resource is meant for.
    pub fn cluster(&self) -> Option<&str> {
        text(self.labels.as_ref(), "strimzi.io/cluster")
    }

    /// Whether Strimzi's operator would leave the topic as it is.
    pub fn is_unmanaged(&self) -> bool {
        let is = |name, value: &str| {
            text(self.annotations.as_ref(), name).is_some_and(|set| set.eq_ignore_ascii_case(value))
        };
        is("strimzi.io/managed", "false") || is("strimzi.io/pause-reconciliation", "true")
    }

    /// `None` if the topic has no name.
    pub fn topic(&self, spec: TopicSpec) -> Option<Topic> {
        Some(Topic {
            name: spec.topic_name.or_else(|| self.name.clone())?,
            partitions: spec.partitions,
            replicas: spec.replicas,
            config: spec.config,
        })
    }
}

fn text<'a>(values: Option<&'a BTreeMap<String, Option<Value>>>, name: &str) -> Option<&'a str> {
    Some(&values?.get(name)?.as_ref()?.0)
}
