//! Answers with their fields in Confluent's order.

use std::borrow::Cow;

use klamm_schema::SchemaTags;
use serde::Serialize;

use crate::json::to_bytes;
use crate::records::Record;
use crate::state::Version;
use crate::{ApiError, Metadata, RuleSet, SchemaReference};

/// An HTTP response without its headers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The HTTP status code.
    pub status: u16,
    /// JSON, or a schema's text where only that was asked for.
    pub body: Vec<u8>,
}

impl Answer {
    pub(crate) fn json(value: &(impl Serialize + ?Sized)) -> Result<Answer, ApiError> {
        Ok(Answer {
            status: 200,
            body: to_bytes(value)?,
        })
    }
}

impl From<&ApiError> for Answer {
    fn from(error: &ApiError) -> Answer {
        #[derive(Serialize)]
        struct Body<'a> {
            error_code: u32,
            message: &'a str,
        }
        let body = Body {
            error_code: error.code,
            message: &error.message,
        };
        Answer {
            status: error.status(),
            body: to_bytes(&body).unwrap_or_default(),
        }
    }
}

/// The outcome of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// To append to `_schemas` as one batch, at the offset up to which the registry knows the topic. Empty for reads.
    pub records: Vec<Record>,
    /// For when the records are committed.
    pub answer: Answer,
    /// The change needs several batches. When this one is committed, the request has to be decided again. The first
    /// decision has the answer.
    pub has_more: bool,
}

impl Decision {
    /// For a change that fits one batch.
    pub(crate) fn new(records: Vec<Record>, answer: Answer) -> Decision {
        Decision {
            records,
            answer,
            has_more: false,
        }
    }

    /// With as many parts of a change as one batch takes. The records of a part stay together.
    pub(crate) fn in_batches(
        parts: Vec<Vec<Record>>,
        batch_bytes_max: usize,
        answer: Answer,
    ) -> Decision {
        let mut bytes = 0;
        let fits = |part: &&Vec<Record>| {
            bytes += part.iter().map(Record::bytes_max).sum::<usize>();
            bytes <= batch_bytes_max
        };
        let count = parts.iter().take_while(fits).count().max(1);
        Decision {
            has_more: count < parts.len(),
            records: parts.into_iter().take(count).flatten().collect(),
            answer,
        }
    }
}

impl From<Answer> for Decision {
    fn from(answer: Answer) -> Decision {
        Decision::new(Vec::new(), answer)
    }
}

/// A version as answers describe it. The kinds of answers have the same fields in different orders.
pub(crate) struct Described<'a> {
    pub subject: &'a str,
    pub version: &'a Version,
    /// In the format that was asked for.
    pub text: Cow<'a, str>,
    /// As the request wants them named.
    pub references: Cow<'a, [SchemaReference]>,
    /// Those that were asked for.
    pub tags: Vec<SchemaTags>,
}

impl<'a> Described<'a> {
    pub fn new(subject: &'a str, version: &'a Version) -> Described<'a> {
        Described {
            subject,
            version,
            text: Cow::Borrowed(&version.content.text),
            references: Cow::Borrowed(&version.content.references),
            tags: Vec::new(),
        }
    }

    /// For requests that ask for nothing but the text.
    pub fn text_alone(&self) -> Answer {
        Answer {
            status: 200,
            body: self.text.as_bytes().to_vec(),
        }
    }

    /// For requests that ask for a subject's version.
    pub fn full(&self) -> Full<'_> {
        let content = &self.version.content;
        Full {
            subject: self.subject,
            version: self.version.number,
            id: self.version.id,
            guid: content.guid.to_string(),
            schema_type: content.written_type(),
            references: &self.references,
            metadata: content.metadata.as_deref(),
            schema: &self.text,
            schema_tags: &self.tags,
            deleted: self.version.deleted,
            aliases: Vec::new(),
            rule_set: content.rule_set.as_deref(),
        }
    }

    /// For a schema that was registered.
    pub fn registered(&self) -> Registered<'_> {
        let content = &self.version.content;
        Registered {
            id: self.version.id,
            version: self.version.number,
            guid: content.guid.to_string(),
            schema_type: content.written_type(),
            references: &self.references,
            metadata: content.metadata.as_deref(),
            rule_set: content.rule_set.as_deref(),
            schema: Some(&self.text),
        }
    }

    /// For requests that ask for an id. The subject is named only to those that name one.
    pub fn by_id(&self, with_subject: bool, id_max: Option<u32>) -> ById<'_> {
        let content = &self.version.content;
        ById {
            subject: with_subject.then_some(self.subject),
            version: with_subject.then_some(self.version.number),
            guid: content.guid.to_string(),
            schema_type: content.written_type(),
            schema: &self.text,
            schema_tags: &self.tags,
            references: &self.references,
            metadata: content.metadata.as_deref(),
            rule_set: content.rule_set.as_deref(),
            max_id: id_max,
            deleted: self.version.deleted,
        }
    }
}

fn is_false(value: &bool) -> bool {
    !value
}

pub(crate) fn is_empty<T>(values: &[T]) -> bool {
    values.is_empty()
}

/// See [`Described::full`].
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Full<'a> {
    subject: &'a str,
    version: u32,
    id: u32,
    guid: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<&'a str>,
    #[serde(skip_serializing_if = "is_empty")]
    references: &'a [SchemaReference],
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a Metadata>,
    schema: &'a str,
    #[serde(skip_serializing_if = "is_empty")]
    schema_tags: &'a [SchemaTags],
    #[serde(skip_serializing_if = "is_false")]
    deleted: bool,
    /// Names that stand for this subject.
    #[serde(skip_serializing_if = "is_empty")]
    pub aliases: Vec<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<&'a RuleSet>,
}

impl Full<'_> {
    pub fn subject(&self) -> &str {
        self.subject
    }
}

/// See [`Described::registered`].
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Registered<'a> {
    id: u32,
    version: u32,
    guid: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<&'a str>,
    #[serde(skip_serializing_if = "is_empty")]
    references: &'a [SchemaReference],
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<&'a RuleSet>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema: Option<&'a str>,
}

/// See [`Described::by_id`].
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ById<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u32>,
    guid: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<&'a str>,
    schema: &'a str,
    #[serde(skip_serializing_if = "is_empty")]
    schema_tags: &'a [SchemaTags],
    #[serde(skip_serializing_if = "is_empty")]
    references: &'a [SchemaReference],
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<&'a RuleSet>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_id: Option<u32>,
    #[serde(skip_serializing_if = "is_false")]
    deleted: bool,
}
