//! Which rights each request needs.
//!
//! A subject follows its topic: `orders-key` and `orders-value` belong to the topic `orders` in every context, and any
//! other subject to the topic with its own name. What concerns a context, or all subjects, belongs to the cluster.
//!
//! A refusal is the same whether or not the subject, the version or the id exists.

use std::collections::HashSet;
use std::sync::Arc;

use klamm_model::Operation::{AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
use klamm_model::{Operation, Resource, ResourceType};
use serde_json::{Map, Value};

use crate::state::Version;
use crate::{ApiError, Registry, Request, SchemaBody, SchemaId, SubjectVersion, VersionId, names};

/// Any of these lets a caller read a subject: producers need its schemas as consumers do.
const TO_READ: &[Operation] = &[Read, Write];

/// What one caller may do.
pub trait Rights {
    /// Whether the ACLs allow it.
    fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool;
}

/// Why a caller may not make a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// For the caller.
    pub error: ApiError,
    /// For the log only, since it may name a subject that the caller doesn't know. `None` for an unknown id.
    missing: Option<(Operation, ResourceType, String)>,
}

impl Denial {
    /// A right that would have helped.
    pub fn missing(&self) -> Option<(Operation, Resource<'_>)> {
        let (operation, kind, name) = self.missing.as_ref()?;
        Some((*operation, Resource { kind: *kind, name }))
    }

    fn new(message: String, missing: Option<(Operation, Resource<'_>)>) -> Denial {
        Denial {
            error: ApiError::new(40301, message),
            missing: missing.map(|(operation, it)| (operation, it.kind, it.name.to_owned())),
        }
    }
}

/// The part of the registry that lists and look-ups by id show.
#[derive(Clone, Copy)]
pub(super) enum View<'a> {
    All,
    ReadableWith(&'a dyn Rights),
}

impl View<'_> {
    /// `name` is a subject, or a context as a whole.
    pub fn shows(self, name: &str) -> bool {
        let View::ReadableWith(rights) = self else {
            return true;
        };
        match topic_of(name) {
            Some(topic) => TO_READ.iter().any(|it| rights.allows(*it, topic)),
            None => rights.allows(DescribeConfigs, Resource::CLUSTER),
        }
    }
}

/// `None` for a context, and for `""`, which stands for all subjects.
fn topic_of(name: &str) -> Option<Resource<'_>> {
    let (_, subject) = names::split(name);
    let topic = (subject.strip_suffix("-value")).or_else(|| subject.strip_suffix("-key"));
    let topic = topic.filter(|topic| !topic.is_empty()).unwrap_or(subject);
    (!topic.is_empty()).then(|| Resource::topic(topic))
}

impl Registry {
    /// Checks that the caller may make this request. Aliases and references count, so the request has to be decided on
    /// the same state, by [`Registry::decide_for`].
    pub fn authorize(&self, request: &Request, rights: &dyn Rights) -> Result<(), Denial> {
        use Request::*;
        let check = Check {
            registry: self,
            rights,
        };
        // Without `_`, so that a new request doesn't compile until it is listed here.
        match request {
            Root | ListTypes | GetClusterId | GetServerVersion => Ok(()),
            // `decide_for` filters these.
            ListSubjects { .. } | ListSchemas { .. } | ListContexts { .. } | ListIds { .. } => {
                Ok(())
            }
            ListVersions { subject, .. } | FindByMetadata { subject, .. } => {
                check.subject(TO_READ, subject)
            }
            ListReferrers { version, .. } => check.subject(TO_READ, &version.subject),
            GetVersion {
                version, deleted, ..
            } => check.version(version, *deleted),
            LookUp {
                subject, schema, ..
            }
            | TestCompatibility {
                subject, schema, ..
            } => {
                check.subject(TO_READ, subject)?;
                check.references(subject, schema)
            }
            Register {
                subject,
                schema,
                force,
                ..
            } => check.registration(subject, schema, *force),
            ChangeTags { version, .. } => check.subject(&[Write], &version.subject),
            DeleteSubject { subject, .. } => check.subject(&[Delete], subject),
            DeleteVersion { version, .. } => check.subject(&[Delete], &version.subject),
            GetById { id, .. } | ListUses { id, .. } => check.id(id),
            GetByGuid { guid, .. } => check.schema(|view| self.find_guid(guid, view)),
            GetConfig { subject, .. } | GetMode { subject, .. } => match topic_of(subject) {
                Some(_) => check.name(&[DescribeConfigs, Read, Write], subject),
                None => check.cluster(DescribeConfigs),
            },
            SetConfig { subject, changes } => {
                check.name(&[AlterConfigs], subject)?;
                check.new_alias(subject, changes)
            }
            DeleteConfig { subject } | SetMode { subject, .. } | DeleteMode { subject, .. } => {
                check.name(&[AlterConfigs], subject)
            }
            DeleteContext { .. } => check.cluster(AlterConfigs),
        }
    }
}

/// One caller's rights on one state.
struct Check<'a> {
    registry: &'a Registry,
    rights: &'a dyn Rights,
}

impl<'a> Check<'a> {
    fn view(&self) -> View<'a> {
        View::ReadableWith(self.rights)
    }

    fn cluster(&self, operation: Operation) -> Result<(), Denial> {
        if self.rights.allows(operation, Resource::CLUSTER) {
            return Ok(());
        }
        let message = format!("User is denied operation {operation:?} on the cluster");
        Err(Denial::new(message, Some((operation, Resource::CLUSTER))))
    }

    /// One of the operations on exactly this subject or context. A refusal names the first.
    fn name(&self, operations: &[Operation], name: &str) -> Result<(), Denial> {
        let first = operations[0];
        let Some(topic) = topic_of(name) else {
            return self.cluster(first);
        };
        if operations.iter().any(|it| self.rights.allows(*it, topic)) {
            return Ok(());
        }
        let message = format!(
            "User is denied operation {first:?} on Subject: {name} (it follows the topic {})",
            topic.name
        );
        Err(Denial::new(message, Some((first, topic))))
    }

    /// The same for a request that follows aliases. An alias gives no rights to its target.
    fn subject(&self, operations: &[Operation], subject: &str) -> Result<(), Denial> {
        self.name(operations, subject)?;
        match self.registry.actual(subject) {
            actual if actual == subject => Ok(()),
            actual => self.name(operations, &actual),
        }
    }

    fn new_alias(&self, subject: &str, changes: &Map<String, Value>) -> Result<(), Denial> {
        match changes.get("alias").and_then(Value::as_str) {
            None | Some("") => Ok(()),
            Some(alias) => self.name(TO_READ, &names::relative_to(subject, alias)),
        }
    }

    fn registration(&self, subject: &str, schema: &SchemaBody, force: bool) -> Result<(), Denial> {
        self.subject(&[Write], subject)?;
        // It has the effect of the compatibility level NONE.
        if force {
            self.subject(&[AlterConfigs], subject)?;
        }
        // All subjects of a context share its ids, and a high one would use them up.
        if schema.given_id().is_some() {
            self.cluster(AlterConfigs)?;
        }
        self.references(subject, schema)
    }

    /// A schema reveals those that it refers to, so the caller must be able to read them already.
    fn references(&self, subject: &str, schema: &SchemaBody) -> Result<(), Denial> {
        let subject = self.registry.actual(subject);
        let mut checked = HashSet::new();
        for reference in &schema.references {
            if !checked.insert((&reference.subject, reference.version)) {
                continue;
            }
            let (target, version) = self.registry.state.target(&subject, reference);
            if let Err(denial) = self.name(TO_READ, &target) {
                let version = version.filter(|_| reference.version > 0);
                if !version.is_some_and(|it| self.has_readable_referrer(&target, it.number)) {
                    return Err(denial);
                }
            }
        }
        Ok(())
    }

    /// Deserializers ask for each reference of a schema by subject and number, with the rights of their topic alone.
    fn version(&self, which: &SubjectVersion, deleted: bool) -> Result<(), Denial> {
        let Err(denial) = self.subject(TO_READ, &which.subject) else {
            return Ok(());
        };
        match (which.version, self.registry.find_version(which, deleted)) {
            (VersionId::Number(number), Ok((subject, _)))
                if self.has_readable_referrer(&subject, number) =>
            {
                Ok(())
            }
            _ => Err(denial),
        }
    }

    /// Whether a schema that the caller may read refers to this version, directly or through others. Deleted ones count,
    /// since their records may still exist.
    fn has_readable_referrer(&self, subject: &str, number: u32) -> bool {
        let mut seen = HashSet::new();
        let mut pending = vec![(Arc::<str>::from(subject), number)];
        while let Some((subject, number)) = pending.pop() {
            for (referrer, version) in self.registry.state.referrers(&subject, number, true) {
                if self.view().shows(referrer) {
                    return true;
                }
                if seen.insert((referrer.clone(), version.number)) {
                    pending.push((referrer.clone(), version.number));
                }
            }
        }
        false
    }

    fn id(&self, id: &SchemaId) -> Result<(), Denial> {
        if let Some(subject) = id.subject.as_deref().filter(|it| topic_of(it).is_some()) {
            self.name(TO_READ, subject)?;
        }
        self.schema(|view| self.registry.find_id(id, view))
    }

    /// A schema needs the right to read one of its subjects. Who may describe the cluster is told that it doesn't exist.
    fn schema(
        &self,
        find: impl Fn(View<'a>) -> Option<(&'a Arc<str>, &'a Version)>,
    ) -> Result<(), Denial> {
        if find(self.view()).is_some() {
            return Ok(());
        }
        let hidden = find(View::All);
        if hidden.is_none() && self.rights.allows(Describe, Resource::CLUSTER) {
            return Ok(());
        }
        let topic = hidden.and_then(|(subject, _)| topic_of(subject));
        let message = "User is denied operation Read on the subjects of this schema, if it exists";
        Err(Denial::new(message.into(), topic.map(|it| (Read, it))))
    }
}
