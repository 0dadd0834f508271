//! A topic's rules for the schemas of its records.

/// The rules of a topic. `None` accepts anything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SchemaRules {
    /// From the configs `confluent.key.*`.
    pub key: Option<SchemaRule>,
    /// From the configs `confluent.value.*`.
    pub value: Option<SchemaRule>,
}

/// The rule for keys or for values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SchemaRule {
    /// How much is checked.
    pub validation: SchemaValidation,
    /// The subject under which the schema must be registered.
    pub strategy: SubjectNameStrategy,
}

/// How much of a key or value is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaValidation {
    /// It names a schema of the right subject.
    Id,
    /// It is also a valid value of that schema.
    Payload,
}

/// How the subject of a key or value is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubjectNameStrategy {
    /// `TOPIC-key` or `TOPIC-value`.
    TopicName,
    /// The full name of the record's type.
    RecordName,
    /// `TOPIC-` and the full name of the record's type.
    TopicRecordName,
}

impl SchemaRules {
    /// The rules that are set.
    pub fn iter(&self) -> impl Iterator<Item = SchemaRule> + use<> {
        self.key.into_iter().chain(self.value)
    }

    /// Whether the topic accepts any record.
    pub fn is_empty(&self) -> bool {
        self.key.is_none() && self.value.is_none()
    }
}

impl SchemaRule {
    /// Whether a check has to parse the schema, instead of only looking up its id.
    pub fn needs_schema(self) -> bool {
        self.validation == SchemaValidation::Payload
            || self.strategy != SubjectNameStrategy::TopicName
    }
}
