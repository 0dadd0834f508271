//! `klamm role`: adds users to roles, removes them, and lists them.

use std::iter::{repeat, zip};

use serde::Serialize;

use klamm_model::{Principal, RoleChange, validate_role_name};

use super::acl::bare_name;
use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{Output, Table, print};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Add users to a role, whose ACLs then apply to them: klamm role add ops alice bob
    Add(Change),
    /// Remove users from a role. The role's ACLs stay
    #[command(visible_alias = "rm")]
    Remove(Change),
    /// List the members of roles. Roles that come from tokens aren't included
    #[command(visible_alias = "ls")]
    List(List),
}

#[derive(Debug, clap::Args)]
pub struct Change {
    /// The role's name
    #[arg(value_parser = role_name)]
    role: String,
    /// The names of the users. They may have a password, a certificate or tokens
    #[arg(required = true, value_name = "USER", value_parser = bare_name)]
    users: Vec<String>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct List {
    /// Only this role
    #[arg(value_parser = role_name)]
    role: Option<String>,
    /// Only the roles of this user
    #[arg(long, value_name = "NAME", value_parser = bare_name)]
    user: Option<String>,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

/// `Role:ops` would be another role than `ops`.
pub fn bare_role_name(name: &str) -> Result<String, String> {
    match name.starts_with("Role:") {
        true => Err("leave out \"Role:\"".into()),
        false => Ok(name.to_owned()),
    }
}

/// The name of a role that can have members.
pub fn role_name(name: &str) -> Result<String, String> {
    validate_role_name(name).and_then(|()| bare_role_name(name))
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Add(args) => change(args, true).await,
        Command::Remove(args) => change(args, false).await,
        Command::List(args) => list(args).await,
    }
}

/// One change, for a user with this name.
pub fn membership(role: &str, user: &str, is_member: bool) -> RoleChange {
    RoleChange {
        role: role.to_owned(),
        member: Principal::user(user),
        is_member,
    }
}

async fn change(mut args: Change, is_member: bool) -> Result<(), CliError> {
    args.users.sort();
    args.users.dedup();
    let mut changes = Vec::new();
    for user in &args.users {
        if user.starts_with("Role:") {
            return Err(CliError::Usage("a role can't be a member of a role".into()));
        }
        let change = membership(&args.role, user, is_member);
        (change.validate()).map_err(|refusal| CliError::Usage(refusal.message))?;
        changes.push(change);
    }
    let admin = args.bootstrap.admin().await?;
    let changed = admin.alter_roles(&changes).await?;
    let mut missing = Vec::new();
    for (change, changed) in changes.iter().zip(changed) {
        match (is_member, changed) {
            (true, true) => print_each("added", [change])?,
            (true, false) => print_each("already existed", [change])?,
            (false, true) => print_each("removed", [change])?,
            (false, false) => missing.push(change.member.to_string()),
        }
    }
    match missing.is_empty() {
        true => Ok(()),
        false => Err(CliError::failed(format!(
            "role {} has no such member: {}",
            args.role,
            missing.join("; ")
        ))),
    }
}

/// Prints a line for each membership, with what has happened to it.
pub fn print_each<'a>(
    verb: &str,
    memberships: impl IntoIterator<Item = &'a RoleChange>,
) -> Result<(), CliError> {
    memberships.into_iter().try_for_each(|it| {
        let role = Principal::role(&it.role);
        print(&format!("{verb}: {} in {role}", it.member))
    })
}

#[derive(Serialize)]
struct Listed {
    name: String,
    members: Vec<Principal>,
}

async fn list(args: List) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let member = args.user.as_deref().map(Principal::user);
    let roles = admin.describe_roles(args.role.as_deref(), member.as_ref());
    let roles = roles.await?.into_iter().map(|role| Listed {
        name: role.name,
        members: role.members,
    });
    let roles = Vec::from_iter(roles);
    args.output.print(&roles, || {
        Table::new(roles.iter().flat_map(|it| zip(repeat(it), &it.members)))
            .left("ROLE", |(role, _)| &role.name)
            .left("MEMBER", |(_, member)| member.as_str())
            .text()
    })
}
