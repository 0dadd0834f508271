//! Finds the steps that the cluster would refuse, before the first step is taken.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};

use klamm_admin::brokers;
use klamm_client::{Admin, Client, ConfigScope, NewTopic};
use klamm_command::error::CliError;
use klamm_model::{Acl, Addresses, Operation, QuotaEntity, Resource, plural};

use crate::plan::Plan;
use crate::step::{Change, Difference, Step};
use crate::wanted::{Place, Wanted};

/// Returns the reasons, each with the line that is responsible.
pub async fn validate(
    plan: &Plan,
    wanted: &Wanted,
    client: &Client,
) -> Result<Vec<String>, CliError> {
    let (admin, mut refusals) = (&client.admin(), Vec::new());
    let creations = Vec::from_iter(plan.steps().filter_map(|step| match &step.change {
        Change::CreateTopic(topic) => Some((step, topic)),
        _ => None,
    }));
    if !creations.is_empty() {
        let steps = BTreeMap::from_iter(creations.iter().map(|(step, topic)| (&topic.name, *step)));
        let topics = Vec::from_iter(creations.iter().map(|(_, topic)| *topic));
        for (name, reason) in admin.validate_topics(&topics).await? {
            refusals.extend(steps.get(&name).map(|step| (*step, reason)));
        }
    }
    let mut denials = HashMap::new();
    for step in plan.steps() {
        let mut reason = mistake(&step.change, admin).await?;
        if let (None, Some((operation, resource))) = (&reason, needed_right(&step.change)) {
            let right = (operation, resource.kind, resource.name);
            reason = match denials.entry(right) {
                Entry::Occupied(known) => Option::clone(known.get()),
                Entry::Vacant(new) => new.insert(denial(admin, operation, resource).await).clone(),
            };
        }
        refusals.extend(reason.map(|reason| (step, reason)));
    }
    let describe = |(step, reason): (&Step, String)| match place(step, &reason, wanted) {
        Some(place) => format!("{place}: {reason}"),
        None => format!("{}: {reason}", step.change),
    };
    let mut reasons = Vec::from_iter(refusals.into_iter().map(describe));
    reasons.dedup();
    Ok(reasons)
}

async fn mistake(change: &Change, admin: &Admin) -> Result<Option<String>, CliError> {
    Ok(match change {
        Change::AddPartitions { topic, to, .. } => admin.validate_partitions(topic, *to).await?,
        Change::Configure(scope, changes) => {
            let changes = Vec::from_iter(changes.iter().map(Difference::to_change));
            admin.validate_configs(scope, &changes).await?
        }
        Change::SetReplicas { to, .. } => {
            let count = brokers::active(admin).await?.len();
            let brokers = plural(count, "active broker");
            (count < *to as usize).then(|| {
                format!("{to} replicas need as many brokers, but the cluster has {brokers}")
            })
        }
        Change::SetQuotas(entity, changes) if changes.iter().any(|change| change.new.is_some()) => {
            quota_mistake(entity)
        }
        Change::AddAcl(acl) => acl_mistake(acl),
        _ => None,
    })
}

/// For the changes that the cluster can't validate.
fn needed_right(change: &Change) -> Option<(Operation, Resource<'_>)> {
    match change {
        Change::SetReplicas { .. } | Change::AddAcl(_) | Change::RemoveAcl(_) => {
            Some((Operation::Alter, Resource::CLUSTER))
        }
        Change::SetQuotas(..) => Some((Operation::AlterConfigs, Resource::CLUSTER)),
        Change::DeleteTopic(name) => Some((Operation::Delete, Resource::topic(name))),
        _ => None,
    }
}

async fn denial(admin: &Admin, operation: Operation, resource: Resource<'_>) -> Option<String> {
    let answer = admin
        .explain_access(None, None, operation, resource)
        .await
        .ok()?;
    let action = klamm_inspect::acls::action_in_words(operation, resource);
    (answer.enforced && !answer.allowed).then(|| format!("{} may not {action}", answer.principal))
}

fn acl_mistake(acl: &Acl) -> Option<String> {
    match acl.host.addresses() {
        Addresses::None => Some(format!(
            "the host {:?} would apply to nobody: it takes an IP address, not a host name or a network",
            acl.host.as_str()
        )),
        _ => acl.validate().err(),
    }
}

/// The notations of ACLs would be quotas for nobody.
fn quota_mistake(entity: &QuotaEntity) -> Option<String> {
    match (entity.user().flatten(), entity.client_id().flatten()) {
        (Some("*"), _) => Some("for all users, write default-user: true".into()),
        (_, Some("*")) => Some("for all client IDs, write default-client-id: true".into()),
        (Some(user), _) if user.starts_with("User:") => Some("leave out \"User:\"".into()),
        _ => entity.validate().err(),
    }
}

/// The line of the config that the reason names, or else the line of the step's entry.
fn place<'a>(step: &'a Step, reason: &str, wanted: &'a Wanted) -> Option<&'a Place> {
    let configs = match &step.change {
        Change::CreateTopic(NewTopic { name, .. })
        | Change::Configure(ConfigScope::Topic(name), _) => {
            Some(&wanted.topics.as_ref()?.get(name)?.value.configs)
        }
        Change::Configure(ConfigScope::Group(name), _) => {
            Some(&wanted.groups.as_ref()?.get(name)?.value)
        }
        _ => None,
    };
    let mentions = configs.into_iter().flatten().filter_map(|(name, config)| {
        Some((reason.find(name)?, usize::MAX - name.len(), &config.place))
    });
    let first = mentions.min_by_key(|(position, shortness, _)| (*position, *shortness));
    first.map(|(.., place)| place).or(step.place.as_ref())
}
