//! `klamm acl`: lists, adds and removes ACLs.

mod explain;
mod suggest;
#[cfg(test)]
mod tests;

use serde::Serialize;

use klamm_client::ClientError;
use klamm_model::{
    Acl, AclFilter, Addresses, CLUSTER_RESOURCE_NAME, ErrorCode, Host, Operation, PatternFilter,
    Permission, Principal, Resource, ResourceType,
};

use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{Output, Table, print};
use super::role::{bare_role_name, role_name};
use klamm_inspect::acls::{in_words, with_prefix_of_star};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List ACLs
    #[command(visible_alias = "ls")]
    List(List),
    /// Allow or deny operations: klamm acl add --user alice read,write topic orders
    Add(Change),
    /// Remove ACLs; takes the same arguments as `add`
    #[command(visible_alias = "rm")]
    Remove(Change),
    Explain(explain::Args),
    Suggest(suggest::Args),
}

/// `--user` or `--principal`.
#[derive(Debug, clap::Args)]
struct Who {
    /// The user's name; '*' in an ACL stands for everyone
    #[arg(long, value_name = "NAME", conflicts_with = "principal", value_parser = bare_name)]
    user: Option<String>,
    /// A principal with its type, instead of --user
    #[arg(long, value_name = "TYPE:NAME")]
    principal: Option<Principal>,
}

/// `--user User:alice` would be an ACL for nobody.
pub fn bare_name(name: &str) -> Result<String, String> {
    match name.starts_with("User:") {
        true => Err("leave out \"User:\"".into()),
        false => Ok(name.to_owned()),
    }
}

impl Who {
    fn principal(&self) -> Option<Principal> {
        let user = self.user.as_deref().map(Principal::user);
        user.or_else(|| self.principal.clone())
    }
}

/// Whom an ACL is for: `--user`, `--principal` or `--role`.
#[derive(Debug, clap::Args)]
struct Grantee {
    #[command(flatten)]
    who: Who,
    /// A role, instead of --user. Its ACLs apply to its members, and to tokens that name it
    #[arg(long, value_name = "NAME", conflicts_with_all = ["user", "principal"], value_parser = bare_role_name)]
    role: Option<String>,
}

impl Grantee {
    fn principal(&self) -> Option<Principal> {
        let role = self.role.as_deref().map(Principal::role);
        role.or_else(|| self.who.principal())
    }
}

#[derive(Debug, clap::Args)]
pub struct List {
    #[command(flatten)]
    who: Grantee,
    /// Only ACLs for this type of resource: topic, group, transactional-id or cluster
    #[arg(value_name = "TYPE")]
    kind: Option<ResourceType>,
    /// Only ACLs that cover the resource with this name, including by a prefix or '*'
    name: Option<String>,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, clap::Args)]
pub struct Change {
    #[command(flatten)]
    who: Grantee,
    /// Separated by commas: read, write, create, delete, alter, describe, describe-configs, alter-configs,
    /// cluster-action, idempotent-write, all
    #[arg(value_parser = operations)]
    operations: Operations,
    /// topic, group, transactional-id or cluster
    #[arg(value_name = "TYPE")]
    kind: ResourceType,
    /// The resource's name, 'PREFIX*', or '*' for all. The cluster needs none
    name: Option<String>,
    /// Treat a '*' at the end of NAME as part of the name
    #[arg(long)]
    literal: bool,
    /// Deny instead of allow. It overrides all ACLs that allow
    #[arg(long)]
    deny: bool,
    /// Only for clients with this IP address
    #[arg(long, value_name = "ADDRESS", default_value = "*")]
    host: String,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Clone, Debug)]
struct Operations(Vec<Operation>);

fn operations(list: &str) -> Result<Operations, String> {
    let operations: Result<_, _> = list.split(',').map(str::parse).collect();
    operations.map(Operations)
}

impl Change {
    /// One for each operation.
    fn acls(&self) -> Result<Vec<Acl>, CliError> {
        let nobody = || {
            CliError::Usage("specify who the ACL is for, with --user, --role or --principal".into())
        };
        let principal = self.who.principal().ok_or_else(nobody)?;
        let resource = resource(self.kind, self.name.as_deref())?;
        let acls = self.operations.0.iter().map(|operation| {
            let mut acl = Acl::allow(principal.clone(), *operation, resource);
            acl.host = Host::from(self.host.as_str());
            if self.deny {
                acl.permission = Permission::Deny;
            }
            match self.literal {
                true => acl,
                false => with_prefix_of_star(acl),
            }
        });
        Ok(acls.collect())
    }
}

/// The resource of the arguments TYPE and NAME.
fn resource(kind: ResourceType, name: Option<&str>) -> Result<Resource<'_>, CliError> {
    match (kind, name) {
        (ResourceType::Cluster, None | Some(CLUSTER_RESOURCE_NAME)) => Ok(Resource::CLUSTER),
        (ResourceType::Cluster, Some(_)) => {
            Err(CliError::Usage("the cluster takes no name".into()))
        }
        (_, None | Some("")) => Err(CliError::Usage(format!("the {kind} needs a name"))),
        (_, Some(name)) => Ok(Resource { kind, name }),
    }
}

pub async fn run(command: Command) -> Result<(), CliError> {
    let result = match command {
        Command::List(args) => list(args).await,
        Command::Add(args) => add(args).await,
        Command::Remove(args) => remove(args).await,
        Command::Explain(args) => explain::run(args).await,
        Command::Suggest(args) => suggest::run(args).await,
    };
    result.map_err(|error| match &error {
        CliError::Client(cause) if is_disabled(cause) => disabled(),
        _ => error,
    })
}

/// Whether a request has failed because the broker has no ACLs.
pub fn is_disabled(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::SecurityDisabled)
}

/// The error for [`is_disabled`].
pub fn disabled() -> CliError {
    CliError::failed(
        "the broker has no ACLs, because security.authorization is \"off\": set it to \"acls\" or \"report\"",
    )
}

/// An ACL in JSON.
#[derive(Serialize)]
struct Listed {
    principal: String,
    permission: &'static str,
    operation: &'static str,
    resource_type: &'static str,
    pattern_type: &'static str,
    resource_name: String,
    host: String,
}

impl From<&Acl> for Listed {
    fn from(acl: &Acl) -> Listed {
        Listed {
            principal: acl.principal.as_str().to_owned(),
            permission: acl.permission.name(),
            operation: acl.operation.name(),
            resource_type: acl.resource_type.name(),
            pattern_type: acl.pattern_type.name(),
            resource_name: acl.resource_name.clone(),
            host: acl.host.to_string(),
        }
    }
}

async fn list(args: List) -> Result<(), CliError> {
    let filter = AclFilter {
        resource_type: args.kind,
        pattern: PatternFilter::Match,
        resource_name: args.name,
        principal: args.who.principal().map(|it| it.as_str().to_owned()),
        ..AclFilter::default()
    };
    let admin = args.bootstrap.admin().await?;
    let mut acls = admin.describe_acls(&filter).await?;
    acls.sort_by(|a, b| a.principal.cmp(&b.principal));
    let listed: Vec<Listed> = acls.iter().map(Listed::from).collect();
    args.output.print(&listed, || {
        Table::new(&listed)
            .left("PRINCIPAL", |it| &it.principal)
            .left("PERMISSION", |it| it.permission)
            .left("OPERATION", |it| it.operation)
            .left("TYPE", |it| it.resource_type)
            .left("PATTERN", |it| it.pattern_type)
            .left("NAME", |it| &it.resource_name)
            .left("HOST", |it| &it.host)
            .text()
    })
}

async fn add(args: Change) -> Result<(), CliError> {
    let acls = args.acls()?;
    if let Some(role) = &args.who.role {
        role_name(role).map_err(CliError::Usage)?;
    }
    if Host::from(args.host.as_str()).addresses() == Addresses::None {
        return Err(CliError::Usage(format!(
            "--host {:?} would apply to nobody: it takes an IP address, not a host name or a network",
            args.host
        )));
    }
    let admin = args.bootstrap.admin().await?;
    admin.create_acls(&acls).await?;
    print_each("added", &acls)
}

async fn remove(args: Change) -> Result<(), CliError> {
    let acls = args.acls()?;
    let admin = args.bootstrap.admin().await?;
    let mut missing = Vec::new();
    for acl in &acls {
        let removed = admin.delete_acls(&acl.into()).await?;
        print_each("removed", &removed)?;
        if removed.is_empty() {
            missing.push(in_words(acl));
        }
    }
    match missing.is_empty() {
        true => Ok(()),
        false => Err(CliError::failed(format!(
            "there is no such ACL: {}",
            missing.join("; ")
        ))),
    }
}

/// Prints a line for each ACL, with what has happened to it.
pub fn print_each(verb: &str, acls: &[Acl]) -> Result<(), CliError> {
    (acls.iter()).try_for_each(|acl| print(&format!("{verb}: {}", in_words(acl))))
}
