//! Copies the ACLs that the clients of the mirror topics need.

use std::collections::BTreeSet;
use std::sync::Arc;

use klamm_model::{ACL_WILDCARD, Collect, ResourceType};
use klamm_model::{Acl, AclFilter, ErrorCode, Operation, PatternType, Permission, plural};

use crate::cluster::Cluster;
use crate::configs::Configs;
use crate::{Error, Report, Settings};

/// Remembers the ACLs of the last round, to delete those that the source has deleted since.
#[derive(Default)]
pub struct AclSync {
    copied: BTreeSet<Acl>,
}

impl AclSync {
    pub async fn run(
        &mut self,
        [source, target]: [&Cluster; 2],
        settings: &Settings,
        report: &mut Report,
    ) -> Result<(), Error> {
        let Some(at_source) = describe(source).await? else {
            return Ok(());
        };
        let wanted = at_source
            .iter()
            .filter(|acl| is_copied(acl, settings, report));
        let mut wanted = wanted.cloned().collect_set();
        let of_cluster =
            (at_source.difference(&wanted)).filter(|it| it.resource_type == ResourceType::Cluster);
        if let count @ 1.. = of_cluster.count() {
            let acls = plural(count, "ACL");
            report.note(
                "ACLs",
                format_args!("those on the cluster itself aren't copied: {acls}"),
            );
        }
        let described = describe(target).await;
        // With nothing to copy, the mirror needs no right to the target's ACLs.
        let is_idle = wanted.is_empty() && self.copied.is_empty();
        if is_idle && !matches!(described, Ok(Some(_))) {
            return Ok(());
        }
        let Some(mut at_target) = described? else {
            report.note(
                "ACLs",
                "none are copied, since the target has them turned off",
            );
            return Ok(());
        };
        at_target.retain(|acl| is_copied(acl, settings, report) || self.copied.contains(acl));
        let cut_over = cut_over_topics(target, wanted.symmetric_difference(&at_target)).await?;
        for acls in [&mut wanted, &mut at_target] {
            acls.retain(|acl| topic_of(acl).is_none_or(|name| !cut_over.contains(name)));
        }

        let (admin, failed) = (target.client.admin(), |error| target.failed(error));
        let (revoked, others): (Vec<_>, Vec<_>) =
            (at_target.difference(&at_source)).partition(|acl| self.copied.contains(acl));
        // Producers are stopped at the source by taking their rights, which they then need at the target.
        let kept = revoked
            .iter()
            .copied()
            .filter_map(right_to_write)
            .collect_set();
        let missing = wanted.union(&kept).filter(|acl| !at_target.contains(acl));
        let missing = Vec::from_iter(missing.cloned());
        self.copied.extend(wanted.iter().cloned());
        if !missing.is_empty() {
            admin.create_acls(&missing).await.map_err(failed)?;
        }
        for acl in revoked.into_iter().filter(|acl| !kept.contains(acl)) {
            admin.delete_acls(&acl.into()).await.map_err(failed)?;
        }
        note_denials(&wanted, report);
        note_extras(
            others.into_iter().chain(kept.difference(&at_source)),
            report,
        );
        self.copied = wanted;
        Ok(())
    }
}

/// Names the copies that lock producers out. Only the operator knows whether they were meant for the source alone.
fn note_denials(copied: &BTreeSet<Acl>, report: &mut Report) {
    for acl in copied {
        let is_selected = |name| report.topics.iter().any(|it| &*it.name == name);
        let denies_writing = acl.permission == Permission::Deny && concerns_writing(acl);
        if denies_writing && topic_of(acl).is_none_or(is_selected) {
            let (principal, resource) = (acl.principal.as_str(), resource(acl));
            report.note(
                "ACLs",
                format_args!(
                    "{principal} is denied writing {resource} at the target too. If that was \
                     only to stop producers at the source, delete the ACL after the cut-over"
                ),
            );
        }
    }
}

/// Names what only the target has.
fn note_extras<'a>(extras: impl Iterator<Item = &'a Acl>, report: &mut Report) {
    let mut principals = BTreeSet::new();
    for acl in extras {
        let principal = acl.principal.as_str();
        if right_to_write(acl).as_ref() == Some(acl) {
            let text = format!(
                "{principal} may write {} at the target, by an ACL that the source doesn't have. \
                 Delete it if the right was revoked for good",
                resource(acl)
            );
            report.note("ACLs", text);
        } else {
            principals.insert(principal);
        }
    }
    if !principals.is_empty() {
        let principals = Vec::from_iter(principals).join(", ");
        let text = format_args!("the target has some that the source doesn't, for {principals}");
        report.note("ACLs", text);
    }
}

fn resource(acl: &Acl) -> String {
    let name = &acl.resource_name;
    let rest = if acl.pattern_type == PatternType::Prefixed {
        "*"
    } else {
        ""
    };
    match acl.resource_type {
        ResourceType::Topic => format!("to topic {name}{rest}"),
        ResourceType::TransactionalId => format!("with transactional id {name}{rest}"),
        _ => "idempotently".into(),
    }
}

fn concerns_writing(acl: &Acl) -> bool {
    match acl.resource_type {
        ResourceType::Topic | ResourceType::TransactionalId => {
            acl.covers_operation(Operation::Write)
        }
        _ => acl.operation == Operation::IdempotentWrite,
    }
}

/// The part of an ACL that lets producers write.
fn right_to_write(acl: &Acl) -> Option<Acl> {
    let operation = match acl.operation {
        Operation::All => Operation::Write,
        operation => operation,
    };
    (acl.permission == Permission::Allow && concerns_writing(acl)).then(|| Acl {
        operation,
        ..acl.clone()
    })
}

/// The topic of an ACL that names exactly one.
fn topic_of(acl: &Acl) -> Option<&str> {
    let is_literal = acl.pattern_type == PatternType::Literal && acl.resource_name != ACL_WILDCARD;
    (acl.resource_type == ResourceType::Topic && is_literal).then_some(&acl.resource_name)
}

/// The topics that these ACLs name and that are cut over, selected or not. The mirror leaves their ACLs alone.
async fn cut_over_topics<'a>(
    target: &Cluster,
    acls: impl Iterator<Item = &'a Acl>,
) -> Result<BTreeSet<String>, Error> {
    let names = acls.filter_map(topic_of).collect_set();
    let names = Vec::from_iter(names.into_iter().map(Arc::from));
    let described = Configs::describe(target, None, &names).await?.into_iter();
    let cut_over =
        described.filter(|(_, configs)| configs.as_ref().is_ok_and(Configs::is_cut_over));
    Ok(cut_over.map(|(name, _)| name).collect())
}

/// `None` if the cluster has no authorizer.
async fn describe(cluster: &Cluster) -> Result<Option<BTreeSet<Acl>>, Error> {
    let admin = cluster.client.admin();
    match admin.describe_acls(&AclFilter::default()).await {
        Ok(acls) => Ok(Some(acls.into_iter().collect_set())),
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => Ok(None),
        Err(error) => Err(cluster.failed(error)),
    }
}

/// Rights on the cluster are left out, since they would give the source's operators and brokers power over the target. The
/// exception is IdempotentWrite, which producers need before Kafka 2.8.
fn is_copied(acl: &Acl, settings: &Settings, report: &Report) -> bool {
    let name = acl.resource_name.as_str();
    match acl.resource_type {
        // A copied wildcard or prefix may allow what these deny, also for names that don't exist yet.
        ResourceType::Topic | ResourceType::Group if acl.permission == Permission::Deny => true,
        ResourceType::Topic => {
            settings.selects_topic(name) || report.topics.iter().any(|it| acl.covers_name(&it.name))
        }
        ResourceType::Group => {
            name == ACL_WILDCARD
                || settings.groups.has(name)
                || report.groups.iter().any(|it| acl.covers_name(&it.name))
        }
        ResourceType::TransactionalId => true,
        ResourceType::Cluster => acl.operation == Operation::IdempotentWrite,
        _ => false,
    }
}
