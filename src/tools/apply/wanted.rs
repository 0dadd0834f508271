//! What the files declare together, each thing with the line that declares it.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::rc::Rc;

use serde::de::DeserializeOwned;
use serde_saphyr::Spanned;

use klamm_command::error::CliError;
use klamm_command::output::warn;
use klamm_command::profile::read_text;
use klamm_inspect::acls::with_prefix_of_star;
use klamm_inspect::quotas;
use klamm_inspect::units::setting_value;
use klamm_model::{
    ACL_WILDCARD, Acl, CLUSTER_RESOURCE_NAME, Permission, QuotaEntity, QuotaKind, Resource,
    ResourceType,
};

use crate::current::{canonical, is_internal};
use crate::format::{self, Document, Section};
use crate::schemas::Subject;
use crate::strimzi::{Header, TOPIC_KIND};

/// A cluster has fewer topics than this, and Strimzi needs a document for each.
const DOCUMENTS_MAX: usize = 1_000_000;
const NODES_MAX: usize = 20_000_000;

#[derive(Clone, Debug)]
pub struct Place {
    pub file: Rc<Path>,
    pub line: u64,
}

impl Place {
    pub fn error(&self, reason: impl fmt::Display) -> CliError {
        CliError::failed(format!("{self}: {reason}"))
    }

    /// Another place in the same file.
    fn of<T>(&self, spanned: &Spanned<T>) -> Place {
        Place {
            file: self.file.clone(),
            line: spanned.referenced.line(),
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file.display(), self.line)
    }
}

pub struct Declared<T> {
    pub value: T,
    pub place: Place,
}

/// `None` if no file has the section.
pub type Declarations<Key, T> = Option<BTreeMap<Key, Declared<T>>>;
pub type Configs = BTreeMap<String, Declared<String>>;
pub type Limits = BTreeMap<QuotaKind, f64>;

pub struct Topic {
    /// `None`: the cluster's default for a new topic, and any number for an existing topic.
    pub partitions: Option<i32>,
    pub replicas: Option<i16>,
    pub configs: Configs,
}

#[derive(Default)]
pub struct Wanted {
    pub(crate) topics: Declarations<String, Topic>,
    /// Topics that are neither changed nor pruned.
    pub(crate) unmanaged: BTreeSet<String>,
    pub(crate) groups: Declarations<String, Configs>,
    pub(crate) acls: Declarations<Acl, ()>,
    pub(crate) quotas: Declarations<QuotaEntity, Limits>,
    pub(crate) schemas: Declarations<String, Subject>,
    strimzi_cluster: Option<Declared<String>>,
}

impl Wanted {
    /// Adds what a file declares. An error names the line.
    pub fn add_file(&mut self, file: &Path) -> Result<(), CliError> {
        self.add_text(file, &read_text(file)?)
    }

    /// `file` is the name for messages, and the schemas' files are relative to it.
    pub fn add_text(&mut self, file: &Path, text: &str) -> Result<(), CliError> {
        let start = Place {
            file: file.into(),
            line: 1,
        };
        let headers = parse::<Header>(&start, text)?;
        if let Some(kind) = headers.iter().find_map(Header::foreign_kind) {
            let reason = format!("{} isn't supported, only {TOPIC_KIND}", kind.value);
            return Err(start.of(kind).error(reason));
        }
        if headers.is_empty() {
            return Err(start.error("the file declares nothing"));
        }
        let documents = parse::<Spanned<Document>>(&start, text)?;
        (documents.into_iter()).try_for_each(|document| self.add_document(&start, document))
    }

    pub fn has_schemas(&self) -> bool {
        self.schemas.as_ref().is_some_and(|all| !all.is_empty())
    }

    fn add_document(&mut self, file: &Place, document: Spanned<Document>) -> Result<(), CliError> {
        let (place, document) = (file.of(&document), document.value);
        let is_resource = document.metadata.is_some() || document.spec.is_some();
        match (document.kind.map(|kind| kind.value), document.spec) {
            (None, _) if is_resource => {
                return Err(place.error(format!("kind: {TOPIC_KIND} is missing")));
            }
            (Some(kind), spec) if kind == TOPIC_KIND => {
                let metadata = document.metadata.unwrap_or_default();
                self.check_strimzi_cluster(metadata.cluster(), &place)?;
                let topic = metadata.topic(spec.unwrap_or_default());
                let topic = topic.ok_or_else(|| place.error("the topic has no metadata.name"))?;
                // Strimzi's operator used to make a resource for each topic that it found.
                if is_internal(&topic.name) {
                    warn(&format!(
                        "{place}: skipping the internal topic {}",
                        topic.name
                    ));
                } else if metadata.is_unmanaged() {
                    self.unmanaged.insert(topic.name);
                } else {
                    let (name, topic) = self::topic(topic, &place)?;
                    declare(self.topics.get_or_insert_default(), name, topic, place)?;
                }
            }
            _ => {}
        }
        for item in document.items {
            self.add_document(file, item)?;
        }
        add_section(&mut self.topics, document.topics, file, topic)?;
        add_section(&mut self.groups, document.groups, file, |group, place| {
            Ok((group.name, configs(group.config, place)?))
        })?;
        add_section(&mut self.quotas, document.quotas, file, |entry, place| {
            quota(entry).map_err(|reason| place.error(reason))
        })?;
        add_section(&mut self.schemas, document.schemas, file, Subject::read)?;
        let Some(entries) = document.acls else {
            return Ok(());
        };
        // Two entries may well overlap.
        let declared = self.acls.get_or_insert_default();
        for entry in entries {
            let place = file.of(&entry);
            for acl in acls(&entry.value).map_err(|reason| place.error(reason))? {
                let (value, place) = ((), place.clone());
                declared.insert(acl, Declared { value, place });
            }
        }
        Ok(())
    }

    /// `kubectl get kafkatopics` lists the topics of all clusters in a namespace.
    fn check_strimzi_cluster(&mut self, name: Option<&str>, place: &Place) -> Result<(), CliError> {
        let Some(name) = name else { return Ok(()) };
        let first = self.strimzi_cluster.get_or_insert_with(|| Declared {
            value: name.to_owned(),
            place: place.clone(),
        });
        match first.value == name {
            true => Ok(()),
            false => Err(place.error(format!(
                "this topic is for the cluster {name}, but the topic at {} is for {}",
                first.place, first.value
            ))),
        }
    }
}

fn parse<T: DeserializeOwned>(start: &Place, text: &str) -> Result<Vec<T>, CliError> {
    let options = serde_saphyr::options! {
        strict_booleans: true,
        with_snippet: false,
        budget: serde_saphyr::budget! {
            max_documents: DOCUMENTS_MAX,
            max_nodes: NODES_MAX,
            max_events: 2 * NODES_MAX,
            // Many topics may share one anchor's configs.
            enforce_alias_anchor_ratio: false,
        },
    };
    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| {
        let place = Place {
            line: error.location().map_or(1, |location| location.line()),
            ..start.clone()
        };
        let message = error.render_with_formatter(&serde_saphyr::UserMessageFormatter);
        place.error(
            message
                .rsplit_once(" at line ")
                .map_or(&*message, |parts| parts.0),
        )
    })
}

fn add_section<Raw, Key: Ord + fmt::Display, T>(
    declared: &mut Declarations<Key, T>,
    section: Section<Raw>,
    file: &Place,
    convert: impl Fn(Raw, &Place) -> Result<(Key, T), CliError>,
) -> Result<(), CliError> {
    let Some(entries) = section else {
        return Ok(());
    };
    let declared = declared.get_or_insert_default();
    entries.into_iter().try_for_each(|entry| {
        let place = file.of(&entry);
        let (key, value) = convert(entry.value, &place)?;
        declare(declared, key, value, place)
    })
}

fn declare<Key: Ord + fmt::Display, T>(
    declared: &mut BTreeMap<Key, Declared<T>>,
    key: Key,
    value: T,
    place: Place,
) -> Result<(), CliError> {
    match declared.entry(key) {
        Entry::Occupied(first) => Err(place.error(format!(
            "{} is already declared at {}",
            first.key(),
            first.get().place
        ))),
        Entry::Vacant(free) => {
            free.insert(Declared { value, place });
            Ok(())
        }
    }
}

fn topic(entry: format::Topic, place: &Place) -> Result<(String, Topic), CliError> {
    let counts = [entry.partitions, entry.replicas.map(i32::from)];
    if counts.into_iter().flatten().any(|count| count < 1) {
        return Err(place.error("partitions and replicas must be at least 1, or be left out"));
    }
    let topic = Topic {
        partitions: entry.partitions,
        replicas: entry.replicas,
        configs: configs(entry.config, place)?,
    };
    Ok((entry.name, topic))
}

fn configs(entries: Option<format::Configs>, file: &Place) -> Result<Configs, CliError> {
    let convert = |(name, text): (String, Spanned<format::Value>)| {
        let place = file.of(&text);
        match setting_value(&name, &text.value.0) {
            Ok(value) => Ok((name, Declared { value, place })),
            Err(reason) => Err(place.error(format!("{name}: {reason}"))),
        }
    };
    entries.into_iter().flatten().map(convert).collect()
}

fn acls(entry: &format::Rights) -> Result<Vec<Acl>, String> {
    let kind: ResourceType = entry.resource.parse()?;
    let name = match (kind, entry.name.as_deref()) {
        (_, Some(name)) => name,
        (ResourceType::Cluster, None) => CLUSTER_RESOURCE_NAME,
        (_, None) => return Err(format!("the {kind} needs a name")),
    };
    let mut acls = Vec::new();
    for (permission, list) in [
        (Permission::Allow, &entry.allow),
        (Permission::Deny, &entry.deny),
    ] {
        for operation in list.iter().flat_map(|list| list.0.split_terminator(',')) {
            let (principal, operation) = (entry.principal.parse()?, operation.trim().parse()?);
            let mut acl = Acl::allow(principal, operation, Resource { kind, name });
            acl.permission = permission;
            acl.host = entry.host.as_deref().unwrap_or(ACL_WILDCARD).into();
            acls.push(canonical(match entry.literal {
                true => acl,
                false => with_prefix_of_star(acl),
            }));
        }
    }
    match acls.is_empty() {
        true => Err("the entry needs operations to allow or to deny".into()),
        false => Ok(acls),
    }
}

fn quota(mut entry: format::Quota) -> Result<(QuotaEntity, Limits), String> {
    let mut parts = Vec::new();
    for (kind, name, is_default) in [
        (QuotaEntity::USER, &entry.user, entry.default_user),
        (
            QuotaEntity::CLIENT_ID,
            &entry.client_id,
            entry.default_client_id,
        ),
        (QuotaEntity::IP, &entry.ip, entry.default_ip),
    ] {
        match (name.as_deref(), is_default) {
            (None, false) => {}
            (Some(_), true) => {
                return Err(format!("{kind} and default-{kind} contradict each other"));
            }
            (name, _) => parts.push((kind, name)),
        }
    }
    if parts.is_empty() {
        return Err(
            "say whom the quota is for: a user, client-id or ip, or a default such as default-user"
                .into(),
        );
    }
    let entity = QuotaEntity::from_parts(parts)?;
    let mut limits = Limits::new();
    for kind in QuotaKind::ALL {
        let Some(text) = entry.limit(kind) else {
            continue;
        };
        let name = quotas::name_of(kind);
        if !kind.applies_to(&entity) {
            return Err(format!("{entity} can't have the quota {name}"));
        }
        let limit = quotas::parse(kind, &text.0).map_err(|reason| format!("{name}: {reason}"))?;
        limits.insert(kind, limit);
    }
    Ok((entity, limits))
}
