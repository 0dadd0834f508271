//! `klamm quota`: sets, lists and removes the quotas of users, client IDs and addresses.

mod limits;

use std::collections::BTreeMap;
use std::iter::{repeat, zip};
use std::net::IpAddr;

use serde::Serialize;
use serde_json::Value;

use klamm_client::EntityQuotas;
use klamm_model::{QuotaEntity, QuotaKind};

use super::acl::bare_name;
use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{Output, Table, or_dash, print};
use limits::{Kinds, Limits, name_of, shown};

/// The first number from which a float can't hold every integer.
const EXACT_INTEGERS_END: f64 = (1_u64 << 53) as f64;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Set quotas, which apply per broker: klamm quota set --user alice --produce 10MiB
    Set(Set),
    /// List all quotas, or those that name a user, client ID or address
    #[command(visible_alias = "ls")]
    List(List),
    /// Remove some or all quotas of a user, client ID or address
    #[command(visible_alias = "rm")]
    Remove(Remove),
}

/// A user, a client ID, both, or an address.
#[derive(Debug, clap::Args)]
struct Whom {
    /// A user, with all its clients together. Clients that don't log in are ANONYMOUS
    #[arg(long, value_name = "NAME", conflicts_with = "default_user")]
    user: Option<String>,
    /// Each user that has no quota of its own
    #[arg(long)]
    default_user: bool,
    /// The clients with this ID: those of one user with --user, otherwise those of all users
    #[arg(long, value_name = "ID", conflicts_with = "default_client_id")]
    client_id: Option<String>,
    /// Each client ID that has no quota of its own
    #[arg(long)]
    default_client_id: bool,
    /// The connections from this IP address
    #[arg(long, value_name = "ADDRESS", conflicts_with = "default_ip", value_parser = QuotaEntity::parse_address)]
    ip: Option<IpAddr>,
    /// Each address that has no quota of its own
    #[arg(long)]
    default_ip: bool,
}

impl Whom {
    /// `None` if no option is given.
    fn entity(&self) -> Result<Option<QuotaEntity>, CliError> {
        let ip = self.ip.map(|ip| ip.to_string());
        let options = [
            (QuotaEntity::USER, &self.user, self.default_user),
            (
                QuotaEntity::CLIENT_ID,
                &self.client_id,
                self.default_client_id,
            ),
            (QuotaEntity::IP, &ip, self.default_ip),
        ];
        let given =
            (options.into_iter()).filter(|(_, name, is_default)| name.is_some() || *is_default);
        let parts = Vec::from_iter(given.map(|(of, name, _)| (of, name.as_deref())));
        let entity = (!parts.is_empty()).then(|| QuotaEntity::from_parts(parts));
        entity.transpose().map_err(CliError::Usage)
    }

    fn required(&self) -> Result<QuotaEntity, CliError> {
        let nobody = "specify who the quota is for, with --user, --client-id, --ip, or a default such as --default-user";
        self.entity()?.ok_or_else(|| CliError::Usage(nobody.into()))
    }

    /// Refuses the notations of ACLs, which would be quotas for nobody.
    fn check_names(&self) -> Result<(), CliError> {
        let hint = match (self.user.as_deref(), self.client_id.as_deref()) {
            (Some("*"), _) => "use --default-user for a default for all users",
            (_, Some("*")) => "use --default-client-id for a default for all client IDs",
            (Some(user), _) => return bare_name(user).map(drop).map_err(CliError::Usage),
            _ => return Ok(()),
        };
        Err(CliError::Usage(hint.into()))
    }
}

#[derive(Debug, clap::Args)]
pub struct Set {
    #[command(flatten)]
    whom: Whom,
    #[command(flatten)]
    limits: Limits,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct List {
    #[command(flatten)]
    whom: Whom,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, clap::Args)]
pub struct Remove {
    #[command(flatten)]
    whom: Whom,
    #[command(flatten)]
    kinds: Kinds,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Set(args) => set(args).await,
        Command::List(args) => list(args).await,
        Command::Remove(args) => remove(args).await,
    }
}

async fn set(args: Set) -> Result<(), CliError> {
    args.whom.check_names()?;
    let entity = args.whom.required()?;
    let limits = args.limits.for_entity(&entity)?;
    let changes = Vec::from_iter(limits.iter().map(|(kind, limit)| (*kind, Some(*limit))));
    let admin = args.bootstrap.admin().await?;
    admin.alter_quotas(&entity, &changes).await?;
    print_each("set", &entity, &limits)
}

async fn remove(args: Remove) -> Result<(), CliError> {
    let entity = args.whom.required()?;
    let admin = args.bootstrap.admin().await?;
    let mut limits = admin.describe_quotas(&entity).await?;
    limits.retain(|kind, _| args.kinds.include(*kind));
    if limits.is_empty() {
        return Err(CliError::failed(format!(
            "no such quota is set for {entity}; see \"klamm quota list\""
        )));
    }
    let changes = Vec::from_iter(limits.keys().map(|kind| (*kind, None)));
    admin.alter_quotas(&entity, &changes).await?;
    print_each("removed", &entity, &limits)
}

fn print_each(
    done: &str,
    entity: &QuotaEntity,
    limits: &BTreeMap<QuotaKind, f64>,
) -> Result<(), CliError> {
    limits.iter().try_for_each(|(kind, limit)| {
        let (name, limit) = (name_of(*kind), shown(*kind, *limit));
        print(&format!("{done}: {name} {limit} for {entity}"))
    })
}

/// With Kafka's names. The default of a type is `null`.
#[derive(Serialize)]
struct Listed {
    entity: BTreeMap<&'static str, Option<String>>,
    quotas: BTreeMap<&'static str, Value>,
}

impl From<&EntityQuotas> for Listed {
    fn from(quotas: &EntityQuotas) -> Listed {
        let number = |limit: f64| match limit.fract() == 0.0 && limit < EXACT_INTEGERS_END {
            true => Value::from(limit as u64),
            false => Value::from(limit),
        };
        let limits = quotas.limits.iter();
        Listed {
            entity: quotas.entity.parts().into_iter().collect(),
            quotas: limits
                .map(|(kind, it)| (kind.name(), number(*it)))
                .collect(),
        }
    }
}

async fn list(args: List) -> Result<(), CliError> {
    let including = args.whom.entity()?;
    let admin = args.bootstrap.admin().await?;
    let quotas = admin.list_quotas(including.as_ref()).await?;
    let listed = Vec::from_iter(quotas.iter().map(Listed::from));
    let limits = (quotas.iter()).flat_map(|it| zip(repeat(&it.entity), &it.limits));
    args.output.print(&listed, || {
        Table::new(limits)
            .left("USER", |(entity, _)| cell(entity.user()))
            .left("CLIENT-ID", |(entity, _)| cell(entity.client_id()))
            .left("IP", |(entity, _)| cell(entity.address()))
            .left("QUOTA", |(_, (kind, _))| name_of(*kind))
            .left("LIMIT", |(_, (kind, limit))| shown(*kind, *limit))
            .text()
    })
}

fn cell(part: Option<Option<impl ToString>>) -> String {
    or_dash(part.map(|name| name.map_or("(default)".into(), |name| name.to_string())))
}
