//! Users, ACLs and denials.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::values::{Int64, Listing, Named, Page, containing};
use crate::call::{Call, Changed};
use crate::error::{ApiError, Result};
use klamm_admin::acls::allowing;
use klamm_admin::users::{leave_roles, remove_allowing};
use klamm_inspect::acls::{command, in_words};
use klamm_inspect::brokers::ask;
use klamm_inspect::commands::Command;
use klamm_model::{
    AclFilter, PatternType, Permission, Principal, Resource, ResourceType, plural,
    validate_user_name,
};

#[derive(Default, Serialize, JsonSchema)]
pub struct User {
    name: String,
    has_password: bool,
    roles: Vec<String>,
}

pub async fn users(call: &Call, input: Listing) -> Result<Page<User>> {
    let mut users = BTreeMap::<String, User>::new();
    for user in call.admin.list_users().await? {
        users.entry(user.name).or_default().has_password = true;
    }
    for role in call.admin.describe_roles(None, None).await? {
        for member in role.members.iter().filter_map(Principal::user_name) {
            users
                .entry(member.to_owned())
                .or_default()
                .roles
                .push(role.name.clone());
        }
    }
    let is_found = containing(&input.search);
    let found = users.into_iter().filter(|(name, _)| is_found(name));
    Ok(Page::of(
        found.map(|(name, user)| User { name, ..user }).collect(),
        input.offset,
        input.limit,
    ))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateUser {
    name: String,
    password: String,
}

pub async fn create_user(
    call: &Call,
    CreateUser { name, password }: CreateUser,
) -> Result<Changed> {
    validate_user_name(&name).map_err(ApiError::invalid)?;
    let create = async {
        if call.admin.describe_user(&name).await?.is_some() {
            return Err(ApiError::conflict(format!(
                "The user {name} already exists"
            )));
        }
        call.admin.set_password(&name, &password).await?;
        Ok(vec![format!("Created the user {name}.")])
    };
    let command = Command::new("user create").operand(&name);
    call.change(
        command.options("--new-password-file", ["password.txt"]),
        create,
    )
    .await
}

pub async fn delete_user(call: &Call, Named { name }: Named) -> Result<Changed> {
    let delete = async {
        if !call.admin.delete_user(&name).await? {
            return Err(ApiError::not_found(format!(
                "There is no user {name} with a password"
            )));
        }
        let roles = leave_roles(&call.admin, &name).await?.len();
        let acls = if call.has_acls() {
            remove_allowing(&call.admin, &name).await?.0.len()
        } else {
            0
        };
        Ok(vec![
            format!(
                "Deleted the user {name}, with {} and {}.",
                plural(acls, "ACL"),
                plural(roles, "role membership")
            ),
            "Tokens that others have created for it stay valid.".to_owned(),
        ])
    };
    call.change(Command::new("user delete").operand(&name), delete)
        .await
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Acl {
    /// Such as `User:ana` or `Role:ops`.
    principal: String,
    /// Whether it allows, or else denies.
    allows: bool,
    /// Such as `read` or `alter-configs`.
    operation: String,
    /// `topic`, `group`, `transactional-id` or `cluster`.
    resource_type: String,
    /// `*` stands for all. It is ignored for the cluster.
    resource_name: String,
    /// Whether it applies to all names that begin with this one.
    is_prefix: bool,
    /// The client's IP address, or `*`.
    host: String,
}

impl From<klamm_model::Acl> for Acl {
    fn from(acl: klamm_model::Acl) -> Acl {
        Acl {
            principal: acl.principal.to_string(),
            allows: acl.permission == Permission::Allow,
            operation: acl.operation.to_string(),
            resource_type: acl.resource_type.to_string(),
            resource_name: acl.resource_name,
            is_prefix: acl.pattern_type == PatternType::Prefixed,
            host: acl.host.into(),
        }
    }
}

impl Acl {
    fn parse(self) -> Result<klamm_model::Acl> {
        let resource = resource(&self.resource_type, &self.resource_name)?;
        let is_prefix = self.is_prefix && resource.kind != ResourceType::Cluster;
        Ok(klamm_model::Acl {
            pattern_type: if is_prefix {
                PatternType::Prefixed
            } else {
                PatternType::Literal
            },
            permission: if self.allows {
                Permission::Allow
            } else {
                Permission::Deny
            },
            host: self.host.as_str().into(),
            ..klamm_model::Acl::allow(parsed(&self.principal)?, parsed(&self.operation)?, resource)
        })
    }
}

fn parsed<T: FromStr<Err: ToString>>(text: &str) -> Result<T> {
    text.parse().map_err(ApiError::invalid)
}

fn resource<'a>(kind: &str, name: &'a str) -> Result<Resource<'a>> {
    Ok(match parsed(kind)? {
        ResourceType::Cluster => Resource::CLUSTER,
        kind => Resource { kind, name },
    })
}

pub async fn acls(call: &Call, input: Listing) -> Result<Page<Acl>> {
    let (mut acls, is_found) = (
        call.admin.describe_acls(&AclFilter::default()).await?,
        containing(&input.search),
    );
    acls.retain(|acl| is_found(&in_words(acl)));
    acls.sort_by(|a, b| (&a.principal, a).cmp(&(&b.principal, b)));
    Ok(Page::of(acls, input.offset, input.limit).map(Default::default(), Acl::from))
}

pub async fn add_acl(call: &Call, acl: Acl) -> Result<Changed> {
    let acl = acl.parse()?;
    acl.validate().map_err(ApiError::invalid)?;
    let add = async {
        call.admin.create_acls(std::slice::from_ref(&acl)).await?;
        Ok(vec![format!("Added: {}", in_words(&acl))])
    };
    call.change(command("add", &acl), add).await
}

pub async fn remove_acl(call: &Call, acl: Acl) -> Result<Changed> {
    let acl = acl.parse()?;
    let remove = async {
        match call
            .admin
            .delete_acls(&AclFilter::from(&acl))
            .await?
            .is_empty()
        {
            true => Err(ApiError::not_found("There is no such ACL")),
            false => Ok(vec![format!("Removed: {}", in_words(&acl))]),
        }
    };
    call.change(command("remove", &acl), remove).await
}

#[derive(Serialize, JsonSchema)]
pub struct Denial {
    principal: String,
    operation: String,
    resource_type: String,
    resource_name: String,
    /// On all nodes together.
    count: Int64,
}

/// The most frequent first.
pub async fn denials(call: &Call, input: Listing) -> Result<Page<Denial>> {
    call.require_cluster()?;
    let answers = ask(&call.active_nodes(), |node| {
        call.admin.list_denials(node, None)
    })
    .await;
    let (mut counts, is_found) = (BTreeMap::<_, u64>::new(), containing(&input.search));
    for denial in answers.given.into_values().flat_map(|it| it.listed) {
        if is_found(denial.principal.as_str()) || is_found(&denial.resource_name) {
            let key = (
                denial.principal,
                denial.operation,
                denial.resource_type,
                denial.resource_name,
            );
            *counts.entry(key).or_default() += denial.count;
        }
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));
    let page = Page::of(counts, input.offset, input.limit);
    Ok(page.map(
        answers.missing,
        |((principal, operation, kind, resource_name), count)| Denial {
            principal: principal.to_string(),
            operation: operation.to_string(),
            resource_type: kind.to_string(),
            resource_name,
            count: count.into(),
        },
    ))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Question {
    /// By default the caller. Any other needs the right to describe the cluster.
    principal: Option<String>,
    /// The IP address that it connects from; by default the caller's.
    host: Option<String>,
    operation: String,
    resource_type: String,
    #[serde(default)]
    resource_name: String,
}

#[derive(Serialize, JsonSchema)]
pub struct Explanation {
    is_allowed: bool,
    /// False unless `security.authorization` is `acls`: then everything is allowed, whatever the ACLs say.
    is_enforced: bool,
    reason: String,
    /// The ACL that decides, in words.
    acl: Option<String>,
    /// An ACL that almost allows it, and why it doesn't.
    nearest: Option<String>,
    /// The ACL that would allow it.
    remedy: Option<Acl>,
}

pub async fn explain(call: &Call, question: Question) -> Result<Explanation> {
    let principal = question
        .principal
        .as_deref()
        .map(parsed::<Principal>)
        .transpose()?;
    let address = question.host.as_deref().map(parsed).transpose()?;
    let (operation, resource) = (
        parsed(&question.operation)?,
        resource(&question.resource_type, &question.resource_name)?,
    );
    let answer = call
        .admin
        .explain_access(principal.as_ref(), address, operation, resource)
        .await?;
    let lacks_acl = !answer.allowed && answer.acl.is_none();
    Ok(Explanation {
        is_allowed: answer.allowed,
        is_enforced: answer.enforced,
        reason: answer.reason,
        acl: answer.acl.as_ref().map(in_words),
        nearest: answer
            .nearest
            .map(|(acl, reason)| format!("{}: {reason}", in_words(&acl))),
        remedy: allowing(&answer.principal, operation, resource)
            .filter(|_| lacks_acl)
            .map(Acl::from),
    })
}
