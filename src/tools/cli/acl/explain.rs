//! `klamm acl explain`: says whether a user may do something, by which rule, and how to allow it.

use std::net::IpAddr;

use serde::Serialize;

use klamm_admin::acls::{allowing, can_be_shown};
use klamm_client::Explanation;
use klamm_model::{Operation, Principal, Resource, ResourceType};
use klamm_protocol::explain_access::{
    REASON_ACL, REASON_AUTHORIZATION_OFF, REASON_NO_ACL, REASON_OPEN_RESOURCE, REASON_SUPER_USER,
};

use super::{Listed, Who, resource};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Text};
use crate::role::role_name;
use klamm_inspect::acls::{action_in_words, command, in_words};

/// Show whether a user may do something, and which rule decides it
///
/// Without --user, --principal or --role, the question is about the caller.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    who: Who,
    /// A role that the user's token names; may be repeated. Without a user, the question is about the role itself
    #[arg(long, value_name = "NAME", value_parser = role_name)]
    role: Vec<String>,
    /// The operation, such as read, write, create, delete, alter or describe
    operation: Operation,
    /// topic, group, transactional-id or cluster
    #[arg(value_name = "TYPE")]
    kind: ResourceType,
    /// The resource's name. The cluster needs none
    name: Option<String>,
    /// The IP address that the user connects from [default: this command's address]
    #[arg(long, value_name = "ADDRESS")]
    host: Option<IpAddr>,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Serialize)]
struct Explained<'a> {
    principal: &'a str,
    address: IpAddr,
    allowed: bool,
    enforced: bool,
    reason: &'a str,
    /// The role through which the rule applies.
    role: Option<&'a str>,
    /// The ACL that decides.
    acl: Option<Listed>,
    nearest: Option<Listed>,
    /// Why the nearest ACL doesn't apply.
    mismatch: Option<&'a str>,
    /// Removes what denies it, or adds what allows it.
    command: Option<String>,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let (operation, resource) = (args.operation, resource(args.kind, args.name.as_deref())?);
    let admin = args.bootstrap.admin().await?;
    let (roles, host) = (&args.role, args.host);
    let first_role = roles.first().map(|name| Principal::role(name));
    let principal = args.who.principal().or(first_role);
    let answer =
        admin.explain_access_with_roles(principal.as_ref(), roles, host, operation, resource);
    let answer = answer.await?;
    let nearest = answer.nearest.as_ref();
    let explained = Explained {
        principal: answer.principal.as_str(),
        address: answer.address,
        allowed: answer.allowed,
        enforced: answer.enforced,
        reason: &answer.reason,
        role: answer.role.as_deref(),
        acl: answer.acl.as_ref().map(Listed::from),
        nearest: nearest.map(|(acl, _)| acl.into()),
        mismatch: nearest.map(|(_, mismatch)| mismatch.as_str()),
        command: remedy(&answer, operation, resource),
    };
    let action = action_in_words(operation, resource);
    args.output.print(&explained, || {
        let mut text = text(&answer, &action, explained.command.as_deref());
        if operation == Operation::IdempotentWrite && !answer.allowed {
            text.push("note: a producer that may write a topic doesn't need this permission");
        }
        text
    })
}

fn remedy(answer: &Explanation, operation: Operation, resource: Resource<'_>) -> Option<String> {
    match (answer.allowed, answer.reason.as_str()) {
        (false, REASON_NO_ACL) => {
            allowing(&answer.principal, operation, resource).map(|acl| command("add", &acl))
        }
        (false, _) => {
            let denying = answer.acl.as_ref().filter(|acl| can_be_shown(acl));
            denying.map(|acl| command("remove", acl))
        }
        (true, _) => None,
    }
}

fn text(answer: &Explanation, action: &str, remedy: Option<&str>) -> Text {
    let (principal, address) = (&answer.principal, answer.address);
    let verdict = match answer.allowed {
        true => format!("allowed: {principal} may {action} from {address}"),
        false => format!("denied: {principal} may not {action} from {address}"),
    };
    let mut lines = vec![verdict, format!("reason: {}", reason(answer))];
    if let Some(role) = &answer.role {
        lines.push(format!("through the role: {role}"));
    }
    if let Some((acl, mismatch)) = &answer.nearest {
        let acl = in_words(acl);
        lines.push(format!("nearest ACL, for another {mismatch}: {acl}"));
    }
    lines.extend(remedy.map(|command| match answer.acl {
        Some(_) => format!("to remove that ACL: {command}"),
        None => format!("to allow it: {command}"),
    }));
    if !answer.allowed && !answer.enforced {
        lines.push("not enforced: security.authorization is \"report\"".into());
    }
    Text::from_iter(lines)
}

fn reason(answer: &Explanation) -> String {
    match (answer.reason.as_str(), &answer.acl) {
        (REASON_ACL, Some(acl)) => format!("the ACL \"{}\"", in_words(acl)),
        (REASON_ACL, None) => "an ACL; seeing it requires describe on the cluster".into(),
        (REASON_NO_ACL, _) => "no ACL allows it".into(),
        (REASON_SUPER_USER, _) => "security.super_users may do everything".into(),
        (REASON_OPEN_RESOURCE, _) => {
            "the resource has no ACL, and security.allow_everyone_if_no_acl_found is true".into()
        }
        (REASON_AUTHORIZATION_OFF, _) => "security.authorization is \"off\"".into(),
        (other, _) => other.to_owned(),
    }
}
