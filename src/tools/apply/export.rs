//! Writes what a cluster has as a file for `klamm apply`.

use std::collections::{BTreeMap, BTreeSet};

use serde_saphyr::{Location, Spanned};

use klamm_command::error::CliError;
use klamm_inspect::quotas::shown;
use klamm_model::{
    ACL_WILDCARD, Acl, CLUSTER_RESOURCE_NAME, PatternType, Permission, QuotaEntity, ResourceType,
};
use klamm_serdes::RegistryClient;

use crate::current::{Current, Selection, Settings};
use crate::format::{self, Document, Value};
use crate::schemas::qualified;
use crate::wanted::Limits;

/// The selected sections as YAML, and the schemas if there is a registry.
pub async fn export(
    current: &Current,
    selection: &Selection<'_>,
    registry: Option<&RegistryClient>,
) -> Result<String, CliError> {
    let topics = current.topics.iter().map(|(name, topic)| format::Topic {
        name: name.clone(),
        partitions: Some(topic.partitions),
        replicas: topic.replicas,
        config: configs(&topic.settings),
    });
    let groups = current.groups.iter().map(|(name, settings)| format::Group {
        name: name.clone(),
        config: configs(settings),
    });
    let quotas = current
        .quotas
        .iter()
        .map(|(entity, limits)| quota(entity, limits));
    let document = Document {
        topics: selection.topics.is_some().then(|| section(topics)),
        groups: selection.groups.is_some().then(|| section(groups)),
        acls: current.acls.as_ref().map(|acls| section(rights(acls))),
        quotas: selection.quotas.then(|| section(quotas)),
        schemas: match registry {
            Some(registry) => Some(section(subjects(registry).await?)),
            None => None,
        },
        ..Document::default()
    };
    serde_saphyr::to_string(&document)
        .map_err(|error| CliError::failed(format!("can't write YAML: {error}")))
}

fn section<Entry>(entries: impl IntoIterator<Item = Entry>) -> Vec<Spanned<Entry>> {
    entries.into_iter().map(without_place).collect()
}

fn without_place<T>(value: T) -> Spanned<T> {
    Spanned::new(value, Location::UNKNOWN, Location::UNKNOWN)
}

fn configs(settings: &Settings) -> Option<format::Configs> {
    let own = settings.own.iter();
    let configs = own.map(|(name, value)| (name.clone(), without_place(Value(value.clone()))));
    (!settings.own.is_empty()).then(|| configs.collect())
}

/// One entry for the ACLs that differ only in their operation and their permission.
fn rights(acls: &BTreeSet<Acl>) -> impl Iterator<Item = format::Rights> {
    let mut entries = BTreeMap::<_, Vec<&Acl>>::new();
    for acl in acls {
        let resource = (acl.resource_type, &acl.resource_name, acl.pattern_type);
        entries
            .entry((&acl.principal, resource, &acl.host))
            .or_default()
            .push(acl);
    }
    entries
        .into_iter()
        .map(|((principal, (kind, name, pattern), host), acls)| {
            let operations = |permission| {
                let acls = acls.iter().filter(|acl| acl.permission == permission);
                let names = Vec::from_iter(acls.map(|acl| acl.operation.name()));
                (!names.is_empty()).then(|| Value(names.join(", ")))
            };
            let is_literal = pattern == PatternType::Literal;
            format::Rights {
                principal: principal.as_str().to_owned(),
                allow: operations(Permission::Allow),
                deny: operations(Permission::Deny),
                resource: kind.name().to_owned(),
                name: match is_literal {
                    true if kind == ResourceType::Cluster && name == CLUSTER_RESOURCE_NAME => None,
                    true => Some(name.clone()),
                    false => Some(format!("{name}*")),
                },
                literal: is_literal && name.ends_with('*') && name != ACL_WILDCARD,
                host: (host.as_str() != ACL_WILDCARD).then(|| host.to_string()),
            }
        })
}

fn quota(entity: &QuotaEntity, limits: &Limits) -> format::Quota {
    let mut entry = format::Quota {
        user: entity.user().flatten().map(str::to_owned),
        default_user: entity.user() == Some(None),
        client_id: entity.client_id().flatten().map(str::to_owned),
        default_client_id: entity.client_id() == Some(None),
        ip: entity
            .address()
            .flatten()
            .map(|address| address.to_string()),
        default_ip: entity.address() == Some(None),
        ..format::Quota::default()
    };
    for (kind, limit) in limits {
        *entry.limit(*kind) = Some(Value(shown(*kind, *limit)));
    }
    entry
}

/// A reference to a latest version has no number, so that the file also fits a registry that lacks the earlier versions.
async fn subjects(registry: &RegistryClient) -> Result<Vec<format::Subject>, CliError> {
    let all = registry.list_all_contexts().await?;
    if let Some(stored) = all.iter().find(|stored| stored.has_rules_or_metadata()) {
        return Err(CliError::failed(format!(
            "a file can't hold the rules and metadata of the subject {}: leave out the schemas with --only",
            stored.subject
        )));
    }
    let latest = BTreeSet::from_iter(
        all.iter()
            .map(|stored| (&stored.subject, stored.version as i32)),
    );
    let mut subjects = Vec::new();
    for stored in &all {
        let references = stored.references.iter().map(|used| format::Reference {
            name: used.name.clone(),
            subject: used.subject.clone(),
            version: (!latest.contains(&(&qualified(&stored.subject, used).subject, used.version)))
                .then_some(used.version as u32),
        });
        subjects.push(format::Subject {
            subject: stored.subject.clone(),
            schema_type: Some(stored.schema_type.to_lowercase()),
            compatibility: Some(registry.compatibility(&stored.subject).await?),
            references: references.collect(),
            file: None,
            schema: Some(stored.schema.clone()),
        });
    }
    Ok(subjects)
}
