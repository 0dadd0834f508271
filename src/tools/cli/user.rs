//! `klamm user`: creates, lists and deletes users with a password.

mod login;
mod rights;

use serde::Serialize;

use klamm_admin::users::{acls_of, leave_roles, remove_allowing, roles_of};
use klamm_client::Admin;
use klamm_model::{Acl, Collect, RoleChange, validate_user_name};

use super::acl::{disabled, is_disabled, print_each};
use super::connection::{Bootstrap, Listing};
use super::error::CliError;
use super::output::{Table, joined, print, warn};
use super::role::{self, membership, role_name};
use login::{Login, LoginArgs};
use rights::Rights;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a user with a password, ACLs and roles, and write the files that its clients need
    Create(Create),
    /// Give a user a new password, and write the files that its clients need
    Password(Password),
    /// List the users that have a password
    #[command(visible_alias = "ls")]
    List(Listing),
    /// Delete a user, its role memberships, and its allow ACLs; deny ACLs stay
    #[command(visible_alias = "rm")]
    Delete(Delete),
}

#[derive(Debug, clap::Args)]
pub struct Create {
    /// The user's name
    #[arg(value_parser = new_user_name)]
    name: String,
    #[command(flatten)]
    rights: Rights,
    /// Make the user a member of this role; may be repeated
    #[arg(long, value_name = "NAME", value_parser = role_name)]
    role: Vec<String>,
    #[command(flatten)]
    login: LoginArgs,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Password {
    /// The user's name
    #[arg(value_parser = user_name)]
    name: String,
    #[command(flatten)]
    login: LoginArgs,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Delete {
    /// The user's name
    #[arg(value_parser = user_name)]
    name: String,
    /// Keep the ACLs that name the user, and its roles. They apply to a certificate or a later user with this name
    #[arg(long)]
    keep_acls: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

fn user_name(name: &str) -> Result<String, String> {
    validate_user_name(name).map(|()| name.to_owned())
}

/// Also refuses names that Kafka's API accepts, but that are a mistake or don't work with all clients.
fn new_user_name(name: &str) -> Result<String, String> {
    let is_keyword =
        |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_uppercase());
    if name
        .split_once('=')
        .is_some_and(|(start, _)| is_keyword(start))
    {
        return Err(
            "the user would have the permissions of the certificate with this subject".into(),
        );
    }
    if name.contains(':') || name.trim() != name {
        return Err(
            "a name can't contain \":\" (HTTP), or begin or end with a space (kcat)".into(),
        );
    }
    user_name(name)
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Create(args) => create(args).await,
        Command::Password(args) => change_password(args).await,
        Command::List(args) => list(args).await,
        Command::Delete(args) => delete(args).await,
    }
}

async fn create(args: Create) -> Result<(), CliError> {
    let name = &args.name;
    let acls = args.rights.acls(name)?;
    let admin = args.bootstrap.admin().await?;
    if admin.describe_user(name).await?.is_some() {
        return Err(CliError::failed(format!(
            "user {name} already exists; see \"klamm user password\" and \"klamm acl add\""
        )));
    }
    let login = args.login.prepare(name, &args.bootstrap)?;
    let earlier = match admin.describe_acls(&acls_of(name)).await {
        Ok(earlier) => earlier,
        Err(error) if !is_disabled(&error) => return Err(error.into()),
        Err(_) if acls.is_empty() => Vec::new(),
        Err(_) => return Err(disabled()),
    };
    let earlier_roles = roles_of(&admin, name).await?.into_iter().collect_set();
    let new_roles = &args.role.into_iter().collect_set() - &earlier_roles;
    let joining = memberships(new_roles, name, true);
    if let Err(error) = create_with(&admin, name, &login, &acls, &joining).await {
        undo_create(&admin, name, joining).await;
        return Err(error);
    }
    print(&format!("created user {name}"))?;
    print_each("added", &acls)?;
    role::print_each("added", &joining)?;
    let kept: Vec<Acl> = earlier
        .into_iter()
        .filter(|acl| !acls.contains(acl))
        .collect();
    print_each("already existed", &kept)?;
    role::print_each("already existed", &memberships(earlier_roles, name, true))?;
    if args.rights.consumes_without_group() {
        warn(&format!(
            "without --group, user {name} can't consume in a group or commit offsets"
        ));
    }
    Ok(())
}

async fn create_with(
    admin: &Admin,
    name: &str,
    login: &Login,
    acls: &[Acl],
    joining: &[RoleChange],
) -> Result<(), CliError> {
    admin.set_password(name, login.password()).await?;
    admin.alter_roles(joining).await?;
    admin.create_acls(acls).await?;
    login.write_files()
}

/// The user's password may be lost, and the user would be in the way of another attempt.
async fn undo_create(admin: &Admin, name: &str, mut joined: Vec<RoleChange>) {
    if matches!(admin.delete_user(name).await, Ok(true)) {
        warn(&format!("deleted the incomplete user {name}"));
    }
    joined.iter_mut().for_each(|it| it.is_member = false);
    if admin.alter_roles(&joined).await.is_err() {
        warn(&format!(
            "the roles of user {name} may remain; see \"klamm role list\""
        ));
    }
}

fn memberships(
    roles: impl IntoIterator<Item = String>,
    user: &str,
    is_member: bool,
) -> Vec<RoleChange> {
    let change = |role: String| membership(&role, user, is_member);
    roles.into_iter().map(change).collect()
}

async fn change_password(args: Password) -> Result<(), CliError> {
    let name = &args.name;
    let admin = args.bootstrap.admin().await?;
    if admin.describe_user(name).await?.is_none() {
        return Err(CliError::failed(format!("user {name} doesn't exist")));
    }
    let login = args.login.prepare(name, &args.bootstrap)?;
    admin.set_password(name, login.password()).await?;
    login.write_files()?;
    print(&format!("changed the password of user {name}"))
}

#[derive(Serialize)]
struct Listed {
    name: String,
    mechanisms: Vec<&'static str>,
}

async fn list(args: Listing) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let users = admin.list_users().await?.into_iter().map(|user| Listed {
        mechanisms: user.mechanisms.keys().map(|it| it.name()).collect(),
        name: user.name,
    });
    let users = Vec::from_iter(users);
    args.output.print(&users, || {
        Table::new(&users)
            .left("NAME", |it| &it.name)
            .left("MECHANISMS", |it| joined(&it.mechanisms))
            .text()
    })
}

/// The password goes first: without a role that an ACL denies something, the user might be allowed more than before.
async fn delete(args: Delete) -> Result<(), CliError> {
    let name = &args.name;
    let admin = args.bootstrap.admin().await?;
    if !admin.delete_user(name).await? {
        return Err(CliError::failed(format!("user {name} doesn't exist")));
    }
    print(&format!("deleted user {name}"))?;
    warn(&format!(
        "tokens that others have created for {name} stay valid; see \"klamm token revoke-all\""
    ));
    if args.keep_acls {
        return Ok(());
    }
    let left = leave_roles(&admin, name).await.map_err(|error| {
        CliError::failed(format!(
            "the roles and ACLs of user {name} may remain; see \"klamm role list\": {error}"
        ))
    })?;
    role::print_each("removed", &left)?;
    match remove_allowing(&admin, name).await {
        Ok((removed, kept)) => {
            print_each("removed", &removed).and_then(|()| print_each("kept", &kept))
        }
        Err(error) if is_disabled(&error) => Ok(()),
        Err(error) => Err(CliError::failed(format!(
            "the ACLs of user {name} may remain; see \"klamm acl list\": {error}"
        ))),
    }
}
