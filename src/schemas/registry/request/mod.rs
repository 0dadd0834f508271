//! The registry's requests.

mod body;
mod path;
mod query;

use klamm_schema::{SchemaTags, SchemaType};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::json::null_as_default;
use crate::{ApiError, Metadata, RuleSet, SchemaReference};

/// A request of Confluent's REST API. Subjects outside of the default context have theirs in front (`:.sales:orders`), and
/// `""` as the subject of a config or mode stands for all of them.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// Does nothing; clients ask it to see whether the registry is there.
    Root,
    /// The names of subjects.
    ListSubjects {
        /// See [`Filter`].
        filter: Filter,
        /// See [`Page`].
        page: Page,
    },
    /// The versions of a subject.
    ListVersions {
        /// Its name.
        subject: String,
        /// See [`Deleted`].
        deleted: Deleted,
        /// Deleted versions are negative numbers, and `deleted` doesn't count.
        deleted_as_negative: bool,
        /// See [`Page`].
        page: Page,
    },
    /// Adds a schema to a subject.
    Register {
        /// Its name.
        subject: String,
        /// The schema to add.
        schema: SchemaBody,
        /// Store the text that all schemas with the same meaning have.
        normalize: bool,
        /// Don't compare it with earlier versions.
        force: bool,
        /// The format of the schema's text in the answer.
        format: String,
    },
    /// Adds a copy of a version to its subject, with other tags, metadata or rules.
    ChangeTags {
        /// Which.
        version: SubjectVersion,
        /// See [`TagChanges`].
        changes: TagChanges,
    },
    /// The version of a subject that has a schema.
    LookUp {
        /// Its name.
        subject: String,
        /// The schema to look for.
        schema: SchemaBody,
        /// As in [`Register`](Request::Register).
        normalize: bool,
        /// Deleted versions count too.
        deleted: bool,
        /// The format of the schema's text in the answer.
        format: String,
    },
    /// A version of a subject.
    GetVersion {
        /// Which.
        version: SubjectVersion,
        /// Even if it is deleted.
        deleted: bool,
        /// See [`Presentation`].
        presentation: Presentation,
    },
    /// The ids of schemas that refer to a version.
    ListReferrers {
        /// Which.
        version: SubjectVersion,
        /// Deleted versions count too.
        deleted: bool,
        /// See [`Page`].
        page: Page,
    },
    /// The latest version whose metadata has all of these properties.
    FindByMetadata {
        /// The subject's name.
        subject: String,
        /// Names with their values.
        properties: Vec<(String, String)>,
        /// Deleted versions count too.
        deleted: bool,
        /// The format of the schema's text in the answer.
        format: String,
    },
    /// Deletes a subject, softly at first.
    DeleteSubject {
        /// Its name.
        subject: String,
        /// For good.
        permanent: bool,
    },
    /// Deletes a version, softly at first.
    DeleteVersion {
        /// Which.
        version: SubjectVersion,
        /// For good.
        permanent: bool,
    },
    /// The schema with an id.
    GetById {
        /// See [`SchemaId`].
        id: SchemaId,
        /// See [`Presentation`].
        presentation: Presentation,
        /// Answer the context's highest id too.
        with_id_max: bool,
    },
    /// The subjects, or the subjects and versions, that have an id.
    ListUses {
        /// See [`SchemaId`].
        id: SchemaId,
        /// Not only the subjects.
        with_versions: bool,
        /// Deleted versions count too.
        deleted: bool,
        /// See [`Page`].
        page: Page,
    },
    /// The schema with a GUID, which is the same in all contexts and registries.
    GetByGuid {
        /// A UUID.
        guid: String,
        /// The format of the schema's text in the answer.
        format: String,
    },
    /// The ids that a GUID has in each context.
    ListIds {
        /// A UUID.
        guid: String,
    },
    /// All schemas of some subjects.
    ListSchemas {
        /// See [`Filter`]. `deleted` is never `Only`.
        filter: Filter,
        /// Only the latest version of each subject.
        latest_only: bool,
        /// Name the subjects that are aliases.
        aliases: bool,
        /// Only with a rule of this type, unless it is empty.
        rule_type: String,
        /// See [`Page`].
        page: Page,
    },
    /// The formats of schemas.
    ListTypes,
    /// The names of contexts.
    ListContexts {
        /// They begin so.
        prefix: String,
        /// See [`Page`].
        page: Page,
    },
    /// Removes a context without subjects.
    DeleteContext {
        /// With its dot.
        context: String,
    },
    /// The ids of the cluster.
    GetClusterId,
    /// The version of Klamm.
    GetServerVersion,
    /// The config of a subject or context.
    GetConfig {
        /// Its name.
        subject: String,
        /// With what holds for it by default.
        or_default: bool,
    },
    /// Changes the config of a subject or context.
    SetConfig {
        /// Its name.
        subject: String,
        /// Fields of [`Config`](crate::Config), with `compatibility` for the level. `null` removes one.
        changes: Map<String, Value>,
    },
    /// Removes the config of a subject or context.
    DeleteConfig {
        /// Its name.
        subject: String,
    },
    /// The mode of a subject or context.
    GetMode {
        /// Its name.
        subject: String,
        /// The one that holds for it by default if it has none.
        or_default: bool,
    },
    /// Changes the mode of a subject or context.
    SetMode {
        /// Its name.
        subject: String,
        /// `None` removes it.
        mode: Option<String>,
        /// Allow `IMPORT` though there are schemas.
        force: bool,
    },
    /// Removes the mode of a subject or context.
    DeleteMode {
        /// Its name.
        subject: String,
        /// Those of a context's subjects too.
        recursive: bool,
    },
    /// Whether a schema could be registered.
    TestCompatibility {
        /// The subject's name.
        subject: String,
        /// Compare it with this version alone.
        version: Option<VersionId>,
        /// The schema to compare.
        schema: SchemaBody,
        /// As in [`Register`](Request::Register).
        normalize: bool,
        /// Say why not.
        verbose: bool,
    },
}

/// How an answer shows one schema.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Presentation {
    /// The format of its text.
    pub format: String,
    /// How references name subjects: `qualified` always has the context.
    pub reference_format: String,
    /// List the records and fields with one of these tags. `*` stands for any.
    pub find_tags: Vec<String>,
    /// Answer the schema's text alone.
    pub only_text: bool,
}

/// A schema in a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SchemaBody {
    /// Its text. Without one, the latest version's is meant.
    #[serde(deserialize_with = "null_as_default")]
    pub schema: String,
    /// `AVRO`, `JSON` or `PROTOBUF`.
    pub schema_type: Option<String>,
    /// The schemas that it refers to.
    #[serde(deserialize_with = "null_as_default")]
    pub references: Vec<SchemaReference>,
    /// See [`Metadata`].
    pub metadata: Option<Metadata>,
    /// See [`RuleSet`].
    pub rule_set: Option<RuleSet>,
    /// The number that the version is to have. Without one (0) it is the next, and with -1 its metadata notes that.
    #[serde(deserialize_with = "null_as_default")]
    pub version: i32,
    /// For an import.
    pub id: Option<i32>,
    /// To write into the text before it is registered.
    #[serde(deserialize_with = "null_as_default")]
    pub schema_tags_to_add: Vec<SchemaTags>,
    /// To remove from the text after that.
    #[serde(deserialize_with = "null_as_default")]
    pub schema_tags_to_remove: Vec<SchemaTags>,
    /// The text gets the tags of the latest version too.
    #[serde(deserialize_with = "null_as_default")]
    pub propagate_schema_tags: bool,
}

/// How the copy of a version differs from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct TagChanges {
    /// The number that the copy is to have, which must be the next.
    pub new_version: Option<i32>,
    /// To write into the text.
    #[serde(deserialize_with = "null_as_default")]
    pub tags_to_add: Vec<SchemaTags>,
    /// To remove from the text after that.
    #[serde(deserialize_with = "null_as_default")]
    pub tags_to_remove: Vec<SchemaTags>,
    /// Instead of the version's.
    pub metadata: Option<Metadata>,
    /// Instead of the latest version's.
    pub rule_set: Option<RuleSet>,
    /// To add to those of the latest version.
    pub rules_to_merge: Option<RuleSet>,
    /// The names of rules to remove from those.
    pub rules_to_remove: Option<Vec<String>>,
}

impl SchemaBody {
    /// The id, if the client gives one.
    pub(crate) fn given_id(&self) -> Option<u32> {
        self.id.and_then(|id| u32::try_from(id).ok())
    }

    pub(crate) fn type_name(&self) -> &str {
        self.schema_type
            .as_deref()
            .unwrap_or(SchemaType::default().name())
    }

    /// Whether it is a Protobuf schema in the form of a descriptor in base64, and not a `.proto` text.
    pub(crate) fn is_descriptor(&self) -> bool {
        let text = self.schema.trim();
        let is_base64 =
            |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=');
        SchemaType::from_name(self.type_name()) == Some(SchemaType::Protobuf)
            && !text.is_empty()
            && text.bytes().all(is_base64)
    }
}

/// A version of a subject's schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubjectVersion {
    /// The subject's name.
    pub subject: String,
    /// Its number.
    pub version: VersionId,
}

/// A version's number, or the latest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionId {
    /// The highest that isn't deleted.
    Latest,
    /// From 1.
    Number(u32),
}

impl VersionId {
    /// Accepts `latest`, -1 and numbers from 1 to 2^31-1.
    pub(crate) fn parse(text: &str) -> Result<VersionId, ApiError> {
        let number = text.trim();
        if number == "-1" || number.eq_ignore_ascii_case("latest") {
            return Ok(VersionId::Latest);
        }
        match number.parse::<i32>().map(u32::try_from) {
            Ok(Ok(number)) if number > 0 => Ok(VersionId::Number(number)),
            _ => Err(ApiError::invalid_version(text)),
        }
    }
}

/// An id, which belongs to a context.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaId {
    /// The number in records.
    pub id: u32,
    /// A subject that has it, or only a context, such as `:.sales:`.
    pub subject: Option<String>,
}

/// Which subjects a list has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    /// They begin so. `:*:` in front means all contexts.
    pub prefix: String,
    /// See [`Deleted`].
    pub deleted: Deleted,
}

/// Whether a list has what is deleted softly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Deleted {
    /// No.
    #[default]
    Without,
    /// Yes.
    With,
    /// Nothing else.
    Only,
}

impl Deleted {
    pub(crate) fn includes(self, is_deleted: bool) -> bool {
        match self {
            Deleted::Without => !is_deleted,
            Deleted::With => true,
            Deleted::Only => is_deleted,
        }
    }
}

/// A part of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Page {
    /// How many to skip.
    pub offset: usize,
    /// How many at most.
    pub limit: usize,
}

impl Page {
    pub(crate) fn of<T>(self, all: impl IntoIterator<Item = T>) -> Vec<T> {
        all.into_iter().skip(self.offset).take(self.limit).collect()
    }
}
