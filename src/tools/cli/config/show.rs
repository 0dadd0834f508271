//! `klamm config show`: the effective settings, and where they come from.

use std::collections::BTreeMap;

use serde::Serialize;

use klamm_client::{Admin, ConfigScope};
use klamm_config::Config;
use klamm_inspect::brokers;
use klamm_inspect::names::closest;
use klamm_model::BrokerId;
use klamm_protocol::describe_configs::{
    ConfigSource, DescribeConfigsResourceResult, SOURCE_DYNAMIC_CLIENT_METRICS_CONFIG,
    SOURCE_DYNAMIC_GROUP_CONFIG,
};

use super::{Owner, chosen_brokers};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Table, joined, or_dash, warn};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Show only these settings
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    owner: Owner,
    /// Show only the settings that are set somewhere
    #[arg(long)]
    changed: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

/// One value of a setting.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Setting {
    pub name: String,
    pub value: Option<String>,
    pub source: &'static str,
    pub read_only: bool,
    /// What applies if nothing is set at run time.
    #[serde(skip)]
    pub fallback: Option<String>,
    /// The brokers that have this value. Empty for a group.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub brokers: Vec<BrokerId>,
}

impl From<DescribeConfigsResourceResult> for Setting {
    fn from(config: DescribeConfigsResourceResult) -> Setting {
        let mut synonyms = config.synonyms.into_iter();
        let fallback = synonyms.find(|it| it.source >= ConfigSource::StaticBrokerConfig as i8);
        Setting {
            fallback: fallback.and_then(|it| it.value),
            name: config.name,
            value: config.value,
            source: source_name(config.config_source),
            read_only: config.read_only,
            brokers: Vec::new(),
        }
    }
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let mut settings = settings_of(&admin, &args.owner).await?;
    for name in &args.names {
        find(&settings, name)?;
    }
    settings.retain(|it| match args.names.is_empty() {
        true => !it.read_only,
        false => args.names.contains(&it.name),
    });
    settings.retain(|it| !args.changed || it.source != "default");
    args.output.print(&settings, || {
        let table = Table::new(&settings)
            .left("SETTING", |it| &it.name)
            .left("VALUE", |it| or_dash(it.value.as_ref()))
            .left("FROM", |it| it.source);
        match args.owner.is_brokers() {
            false => table.text(),
            true => table.left("BROKERS", |it| joined(&it.brokers)).text(),
        }
    })
}

pub(super) async fn settings_of(admin: &Admin, owner: &Owner) -> Result<Vec<Setting>, CliError> {
    if !owner.is_brokers() {
        let configs = admin.describe_configs_of(&owner.scope()).await?;
        return Ok(configs.into_iter().map(Setting::from).collect());
    }
    let brokers = chosen_brokers(admin, owner.broker).await?;
    settings_of_brokers(admin, &brokers, ConfigScope::Broker).await
}

/// Each value that any of the brokers has. Fails if none of them answers.
pub async fn settings_of_brokers(
    admin: &Admin,
    ids: &[BrokerId],
    scope: fn(BrokerId) -> ConfigScope,
) -> Result<Vec<Setting>, CliError> {
    let answers = brokers::ask(ids, |id| async move {
        admin.describe_configs_of(&scope(id)).await
    })
    .await;
    for (id, reason) in answers.missing {
        let message = format!("can't read the settings of broker {id}: {reason}");
        match answers.given.is_empty() {
            true => return Err(CliError::failed(message)),
            false => warn(&message),
        }
    }
    let mut brokers_with = BTreeMap::<Setting, Vec<BrokerId>>::new();
    for (id, configs) in answers.given {
        for config in configs {
            brokers_with.entry(config.into()).or_default().push(id);
        }
    }
    let merged = |(setting, brokers)| Setting { brokers, ..setting };
    Ok(brokers_with.into_iter().map(merged).collect())
}

/// The setting with this name, or an error with the name that was probably meant.
pub fn find<'a>(settings: &'a [Setting], name: &str) -> Result<&'a Setting, CliError> {
    settings.iter().find(|it| it.name == name).ok_or_else(|| {
        let names = || settings.iter().map(|it| it.name.as_str());
        // A topic's `retention.ms` is a broker's `log.retention.ms`.
        let prefixed = names()
            .filter(|it| it.ends_with(name))
            .min_by_key(|it| it.len());
        CliError::failed(match prefixed.or_else(|| closest(name, names())) {
            Some(meant) if meant.starts_with("group.") && name.starts_with("consumer.") => {
                format!("{name} is a setting of groups; add --group")
            }
            Some(meant) => format!("there is no setting {name}; did you mean {meant}?"),
            None if Config::has_key(name) => {
                format!("{name} is a key of the config file, which a node reads when it starts")
            }
            None => format!("there is no setting {name}; `klamm config show` lists them"),
        })
    })
}

/// Where a setting's value comes from, in words.
pub fn source_name(number: i8) -> &'static str {
    let is = |source: ConfigSource| number == source as i8;
    match () {
        () if is(ConfigSource::DynamicTopicConfig) => "topic",
        () if is(ConfigSource::DynamicBrokerConfig) => "broker",
        () if is(ConfigSource::DynamicDefaultBrokerConfig) => "cluster",
        () if is(ConfigSource::DynamicBrokerLoggerConfig) => "logger",
        () if number == SOURCE_DYNAMIC_GROUP_CONFIG => "group",
        () if number == SOURCE_DYNAMIC_CLIENT_METRICS_CONFIG => "subscription",
        () if is(ConfigSource::StaticBrokerConfig) => "config file",
        () if is(ConfigSource::DefaultConfig) => "default",
        () => "unknown",
    }
}
