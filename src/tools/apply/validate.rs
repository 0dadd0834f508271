//! Finds the steps that the cluster would refuse, before the first step is taken.

use std::collections::BTreeMap;

use klamm_admin::brokers;
use klamm_client::raw::Raw;
use klamm_client::{Client, ConfigScope, NewTopic};
use klamm_command::error::CliError;
use klamm_model::{Acl, Addresses, ErrorCode, Operation, QuotaEntity, Resource, plural};
use klamm_protocol::describe_configs::RESOURCE_TOPIC;
use klamm_protocol::list_config_resources::RESOURCE_GROUP;
use klamm_protocol::{create_partitions, create_topics, incremental_alter_configs as alter};

use crate::creation::{self, TIMEOUT_MS};
use crate::plan::Plan;
use crate::step::{Change, Difference, Step};
use crate::wanted::{Place, Wanted};

/// Returns the reasons, each with the line that is responsible.
pub async fn validate(
    plan: &Plan,
    wanted: &Wanted,
    client: &Client,
) -> Result<Vec<String>, CliError> {
    let mut refusals = Vec::new();
    let creations = Vec::from_iter(plan.steps().filter_map(|step| match &step.change {
        Change::CreateTopic(topic) => Some((step, topic)),
        _ => None,
    }));
    // Together, since new topics can collide with each other, and share the limit on partitions.
    if !creations.is_empty() {
        let steps = BTreeMap::from_iter(creations.iter().map(|(step, topic)| (&topic.name, *step)));
        let request = creation::request(creations.iter().map(|(_, topic)| *topic), true);
        let response = Raw(client).call_controller::<create_topics::Api>(&request);
        for result in response.await?.topics {
            let step = steps.get(&result.name).copied();
            refusals.extend(step.zip(reason(result.error_code, result.error_message)));
        }
    }
    for step in plan.steps() {
        let reason = refusal(&step.change, client).await?;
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

async fn refusal(change: &Change, client: &Client) -> Result<Option<String>, CliError> {
    let needs = async |operation, resource: Resource<'_>| match client
        .admin()
        .explain_access(None, None, operation, resource)
        .await
    {
        Ok(answer) if answer.enforced && !answer.allowed => Some(format!(
            "{} may not {}",
            answer.principal,
            klamm_inspect::acls::action_in_words(operation, resource)
        )),
        _ => None,
    };
    Ok(match change {
        Change::AddPartitions { topic, to, .. } => {
            let request = create_partitions::Request {
                topics: vec![create_partitions::CreatePartitionsTopic {
                    name: topic.clone(),
                    count: *to,
                    assignments: None,
                }],
                timeout_ms: TIMEOUT_MS,
                validate_only: true,
            };
            let response = Raw(client).call_controller::<create_partitions::Api>(&request);
            let mut results = response.await?.results.into_iter();
            results.find_map(|result| reason(result.error_code, result.error_message))
        }
        Change::Configure(scope, changes) => {
            let request = alteration(scope, changes);
            let response = Raw(client).call_controller::<alter::Api>(&request);
            let mut results = response.await?.responses.into_iter();
            results.find_map(|result| reason(result.error_code, result.error_message))
        }
        Change::SetReplicas { to, .. } => match brokers::active(&client.admin()).await?.len() {
            count if count < *to as usize => Some(format!(
                "{to} replicas need as many brokers, but the cluster has {}",
                plural(count, "active broker")
            )),
            _ => needs(Operation::Alter, Resource::CLUSTER).await,
        },
        Change::SetQuotas(entity, changes) => {
            let is_set = changes.iter().any(|change| change.new.is_some());
            let mistake = quota_mistake(entity).filter(|_| is_set);
            mistake.or(needs(Operation::AlterConfigs, Resource::CLUSTER).await)
        }
        Change::AddAcl(acl) => {
            acl_mistake(acl).or(needs(Operation::Alter, Resource::CLUSTER).await)
        }
        Change::RemoveAcl(_) => needs(Operation::Alter, Resource::CLUSTER).await,
        Change::DeleteTopic(name) => needs(Operation::Delete, Resource::topic(name)).await,
        Change::CreateTopic(_) | Change::SetCompatibility { .. } | Change::Register { .. } => None,
    })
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

fn reason(code: ErrorCode, message: Option<String>) -> Option<String> {
    // A quota only delays the change.
    let is_refused = ![ErrorCode::None, ErrorCode::ThrottlingQuotaExceeded].contains(&code);
    is_refused.then(|| message.unwrap_or_else(|| code.to_string()))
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

fn alteration(scope: &ConfigScope, changes: &[Difference<String, String>]) -> alter::Request {
    let (resource_type, resource_name) = match scope {
        ConfigScope::Topic(name) => (RESOURCE_TOPIC, name.clone()),
        ConfigScope::Group(name) => (RESOURCE_GROUP, name.clone()),
        _ => unreachable!("a file has only the configs of topics and groups"),
    };
    let configs = changes.iter().map(Difference::to_change);
    let configs = configs.map(|(name, operation, value)| alter::AlterableConfig {
        name,
        config_operation: operation as i8,
        value,
    });
    alter::Request {
        resources: vec![alter::AlterConfigsResource {
            resource_type,
            resource_name,
            configs: configs.collect(),
        }],
        validate_only: true,
    }
}
