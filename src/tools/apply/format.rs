//! Klamm's format, as it is read and written.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{self, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_saphyr::Spanned;

use klamm_model::QuotaKind;

use crate::strimzi::{Metadata, TopicSpec};

/// A section that is absent isn't managed, and an empty section declares that there is nothing.
pub type Section<Entry> = Option<Vec<Spanned<Entry>>>;
pub type Configs = BTreeMap<String, Spanned<Value>>;

/// One YAML document. It has either Klamm's sections, or the fields of a Kubernetes resource.
#[derive(Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Document {
    #[serde(
        default,
        deserialize_with = "list",
        skip_serializing_if = "Option::is_none"
    )]
    pub topics: Section<Topic>,
    #[serde(
        default,
        deserialize_with = "list",
        skip_serializing_if = "Option::is_none"
    )]
    pub groups: Section<Group>,
    #[serde(
        default,
        deserialize_with = "list",
        skip_serializing_if = "Option::is_none"
    )]
    pub acls: Section<Rights>,
    #[serde(
        default,
        deserialize_with = "list",
        skip_serializing_if = "Option::is_none"
    )]
    pub quotas: Section<Quota>,
    #[serde(
        default,
        deserialize_with = "list",
        skip_serializing_if = "Option::is_none"
    )]
    pub schemas: Section<Subject>,
    #[serde(skip_serializing)]
    pub kind: Option<Spanned<String>>,
    #[serde(skip_serializing)]
    pub metadata: Option<Metadata>,
    #[serde(skip_serializing)]
    pub spec: Option<TopicSpec>,
    #[serde(default, skip_serializing)]
    pub items: Vec<Spanned<Document>>,
    #[serde(skip_serializing, rename = "apiVersion")]
    pub _api_version: Option<IgnoredAny>,
    #[serde(skip_serializing, rename = "status")]
    pub _status: Option<IgnoredAny>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Topic {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partitions: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<Configs>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Group {
    pub name: String,
    pub config: Option<Configs>,
}

/// The ACLs of one principal on one resource.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Rights {
    pub principal: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deny: Option<Value>,
    pub resource: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(default, skip_serializing_if = "is_false")]
    pub literal: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}

/// The fields are the options of `klamm quota set`.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Quota {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(skip_serializing_if = "is_false")]
    pub default_user: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    #[serde(skip_serializing_if = "is_false")]
    pub default_client_id: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip: Option<String>,
    #[serde(skip_serializing_if = "is_false")]
    pub default_ip: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub produce: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consume: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_time: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition_changes: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections: Option<Value>,
}

impl Quota {
    pub fn limit(&mut self, kind: QuotaKind) -> &mut Option<Value> {
        match kind {
            QuotaKind::ProducerByteRate => &mut self.produce,
            QuotaKind::ConsumerByteRate => &mut self.consume,
            QuotaKind::RequestPercentage => &mut self.request_time,
            QuotaKind::ControllerMutationRate => &mut self.partition_changes,
            QuotaKind::ConnectionCreationRate => &mut self.connections,
        }
    }
}

/// A subject with its latest schema.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Subject {
    pub subject: String,
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub schema_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema: Option<String>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Reference {
    pub name: String,
    pub subject: String,
    /// `None` for the latest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
}

/// A section whose last entry was removed has no value. Its author may mean an empty list, or no section.
fn list<'de, D: Deserializer<'de>, Entry: Deserialize<'de>>(
    deserializer: D,
) -> Result<Section<Entry>, D::Error> {
    let entries = Section::deserialize(deserializer)?;
    let reason =
        "the section has no entries: write [] to declare that there are none, or remove it";
    entries.ok_or_else(|| de::Error::custom(reason)).map(Some)
}

fn is_false(flag: &bool) -> bool {
    !flag
}

/// A value in Kafka's notation. In YAML it is text, a number, a truth value or a list.
pub struct Value(pub String);

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match (self.0.parse::<i64>(), self.0.parse::<bool>()) {
            (Ok(number), _) if number.to_string() == self.0 => number.serialize(serializer),
            (_, Ok(flag)) => flag.serialize(serializer),
            _ => self.0.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(ValueVisitor).map(Value)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("text, a number or a list")
    }

    fn visit_unit<E: de::Error>(self) -> Result<String, E> {
        Err(E::custom("the value is missing"))
    }

    fn visit_str<E>(self, text: &str) -> Result<String, E> {
        Ok(text.to_owned())
    }

    fn visit_bool<E>(self, flag: bool) -> Result<String, E> {
        Ok(flag.to_string())
    }

    fn visit_i64<E>(self, number: i64) -> Result<String, E> {
        Ok(number.to_string())
    }

    fn visit_u64<E>(self, number: u64) -> Result<String, E> {
        Ok(number.to_string())
    }

    /// Helm writes 604800000 as `6.048e+08`, and rounds the largest long up.
    fn visit_f64<E>(self, number: f64) -> Result<String, E> {
        match number == i64::MAX as f64 {
            true => Ok(i64::MAX.to_string()),
            false => Ok(number.to_string()),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<String, A::Error> {
        let mut items = Vec::new();
        while let Some(Value(item)) = list.next_element()? {
            items.push(item);
        }
        Ok(items.join(","))
    }
}
