//! `klamm config set` and `reset`.

use klamm_client::ConfigChange;
use klamm_inspect::commands::DELETING_SETTINGS;
use klamm_inspect::units::age;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;

use super::Owner;
use super::show::{Setting, find, settings_of};
use crate::choices::setting;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{joined, or_dash, print, warn};

#[derive(Debug, clap::Args)]
pub struct Set {
    /// The new values, as in log.retention.ms=30d or log.segment.bytes=64MiB
    #[arg(required = true, value_name = "NAME=VALUE", value_parser = setting)]
    settings: Vec<(String, String)>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, clap::Args)]
pub struct Reset {
    /// The settings to reset
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, clap::Args)]
struct Target {
    #[command(flatten)]
    owner: Owner,
    /// Also make a change that may delete records: a shorter retention, or another cleanup policy
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn set(args: Set) -> Result<(), CliError> {
    let set = |(name, value)| (name, AlterConfigOp::Set, Some(value));
    let changes = Vec::from_iter(args.settings.into_iter().map(set));
    alter(&args.target, &changes).await
}

pub async fn reset(args: Reset) -> Result<(), CliError> {
    let reset = |name| (name, AlterConfigOp::Delete, None);
    let changes = Vec::from_iter(args.names.into_iter().map(reset));
    alter(&args.target, &changes).await
}

async fn alter(target: &Target, changes: &[ConfigChange]) -> Result<(), CliError> {
    let (admin, owner) = (target.bootstrap.admin().await?, &target.owner);
    let settings = match settings_of(&admin, owner).await {
        // The settings of a broker that is down can be changed too.
        Err(_) if owner.broker.is_some() => Vec::new(),
        settings => settings?,
    };
    for (name, _, value) in changes.iter().filter(|_| !settings.is_empty()) {
        check_dynamic(find(&settings, name)?)?;
        if owner.broker.is_none() && !target.force {
            let mut current = settings.iter().filter(|it| it.name == *name);
            current.try_for_each(|it| check_keeps_records(it, value.as_deref()))?;
        }
    }
    let scope = owner.scope();
    admin.alter_configs_of(&scope, changes).await?;
    for (name, _, value) in changes {
        print(&match value {
            Some(value) => format!("set {name}={value} for {scope}"),
            None => format!("reset {name} for {scope}"),
        })?;
        let overrides = settings
            .iter()
            .filter(|it| it.name == *name && it.source == "broker");
        for kept in overrides.filter(|_| owner.broker.is_none()) {
            let (value, brokers) = (or_dash(kept.value.as_ref()), joined(&kept.brokers));
            warn(&format!(
                "{name} stays {value} on broker {brokers}, until you reset it with --broker"
            ));
        }
    }
    Ok(())
}

fn check_dynamic(
    Setting {
        name, read_only, ..
    }: &Setting,
) -> Result<(), CliError> {
    let advice = match name.strip_suffix(".hours") {
        _ if !read_only => return Ok(()),
        Some(start) => format!("set {start}.ms instead"),
        None => "`klamm config show` lists the settings that can".to_owned(),
    };
    Err(CliError::failed(format!(
        "{name} can't be changed at run time; {advice}"
    )))
}

/// `new` is `None` for a reset.
fn check_keeps_records(setting: &Setting, new: Option<&str>) -> Result<(), CliError> {
    let (name, old) = (&*setting.name, setting.value.as_deref().unwrap_or_default());
    let new = new.or(setting.fallback.as_deref()).unwrap_or(old).trim();
    // -1 is no limit.
    let limit = |value: &str| {
        value
            .parse()
            .ok()
            .and_then(|it: i64| u64::try_from(it).ok())
            .unwrap_or(u64::MAX)
    };
    let may_delete = match name {
        _ if !DELETING_SETTINGS.contains(&name) => false,
        _ if name.starts_with("log.retention.") => limit(new) < limit(old),
        _ => new != old,
    };
    let shown = |value: &str| match value.parse() {
        Ok(ms @ 0..) if name.ends_with(".ms") => age(ms),
        _ => value.to_owned(),
    };
    let (old, new) = (shown(old), shown(new));
    match may_delete {
        true => Err(CliError::failed(format!(
            "changing {name} from {old} to {new} may delete records in all topics that don't set it; add --force to do that"
        ))),
        false => Ok(()),
    }
}
