//! Copies the ACLs that the clients of the mirror topics need.

use std::collections::BTreeSet;

use klamm_model::{plural, Acl, AclFilter, ErrorCode, Operation, ResourceType, ACL_WILDCARD};

use crate::cluster::Cluster;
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
        let wanted = BTreeSet::from_iter(wanted.cloned());
        let of_cluster =
            (at_source.difference(&wanted)).filter(|it| it.resource_type == ResourceType::Cluster);
        if let count @ 1.. = of_cluster.count() {
            let acls = plural(count, "ACL");
            report.note(
                "ACLs",
                format_args!("those on the cluster itself aren't copied: {acls}"),
            );
        }
        if wanted.is_empty() && self.copied.is_empty() {
            return Ok(());
        }
        let Some(at_target) = describe(target).await? else {
            report.note(
                "ACLs",
                "none are copied, since the target has them turned off",
            );
            return Ok(());
        };
        let (admin, failed) = (target.client.admin(), |error| target.failed(error));
        let (deleted, others): (Vec<_>, Vec<_>) =
            (at_target.difference(&at_source)).partition(|acl| self.copied.contains(acl));
        for acl in deleted {
            admin.delete_acls(&acl.into()).await.map_err(failed)?;
        }
        let missing = Vec::from_iter(wanted.difference(&at_target).cloned());
        self.copied = wanted;
        admin.create_acls(&missing).await.map_err(failed)?;
        let others = others
            .into_iter()
            .filter(|acl| is_copied(acl, settings, report));
        let principals = BTreeSet::from_iter(others.map(|acl| acl.principal.as_str()));
        if !principals.is_empty() {
            let principals = Vec::from_iter(principals).join(", ");
            let text =
                format_args!("the target has some that the source doesn't, for {principals}");
            report.note("ACLs", text);
        }
        Ok(())
    }
}

/// `None` if the cluster has no authorizer.
async fn describe(cluster: &Cluster) -> Result<Option<BTreeSet<Acl>>, Error> {
    match cluster
        .client
        .admin()
        .describe_acls(&AclFilter::default())
        .await
    {
        Ok(acls) => Ok(Some(BTreeSet::from_iter(acls))),
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => Ok(None),
        Err(error) => Err(cluster.failed(error)),
    }
}

/// Rights on the cluster would make the source's operators and brokers those of the target. Only producers before
/// Kafka 2.8 need one.
fn is_copied(acl: &Acl, settings: &Settings, report: &Report) -> bool {
    let name = acl.resource_name.as_str();
    match acl.resource_type {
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
