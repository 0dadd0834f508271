//! What the cluster has, as its controller knows it.

use std::collections::{BTreeMap, BTreeSet};

use klamm_admin::reassignment;
use klamm_client::raw::Raw;
use klamm_client::{Admin, Client};
use klamm_command::error::CliError;
use klamm_model::{
    Acl, AclFilter, Addresses, CLUSTER_RESOURCE_NAME, ErrorCode, INTERNAL_TOPIC_NAMES,
    MIRROR_CUT_OVER_CONFIG, MIRROR_SOURCE_CONFIG, Operation, PatternType, Principal, QuotaEntity,
    Resource, ResourceType, SQL_PREFIX,
};
use klamm_protocol::describe_configs::{
    self, ConfigSource, DescribeConfigsResource, DescribeConfigsResourceResult, RESOURCE_TOPIC,
    SOURCE_DYNAMIC_GROUP_CONFIG,
};
use klamm_protocol::explain_access::REASON_OPEN_RESOURCE;
use klamm_protocol::list_config_resources::{self, RESOURCE_GROUP};

use crate::plan::Unlisted;
use crate::wanted::{Limits, Wanted};

const RESOURCES_PER_REQUEST: usize = 200;

/// `klamm mirror` and `klamm topic reassign` set these configs while they work.
pub const CONFIGS_OF_COMMANDS: [&str; 4] = [
    MIRROR_SOURCE_CONFIG,
    MIRROR_CUT_OVER_CONFIG,
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];

/// The configs of a topic or a group.
#[derive(Default)]
pub struct Settings {
    /// The configs that are set for it.
    pub own: BTreeMap<String, String>,
    /// The values that apply otherwise, as far as the cluster tells them.
    pub inherited: BTreeMap<String, String>,
}

pub struct Topic {
    pub partitions: i32,
    /// `None` if the partitions differ.
    pub replicas: Option<i16>,
    pub settings: Settings,
}

/// Only what is selected. Internal topics and groups are left out.
#[derive(Default)]
pub struct Current {
    pub(crate) topics: BTreeMap<String, Topic>,
    pub(crate) groups: BTreeMap<String, Settings>,
    /// `None` if the cluster has no authorization.
    pub(crate) acls: Option<BTreeSet<Acl>>,
    /// The declared ACLs that would be the first for a resource that everybody may use until then.
    pub(crate) closing_acls: BTreeSet<Acl>,
    pub(crate) quotas: BTreeMap<QuotaEntity, Limits>,
}

/// What to read. Reading no more than necessary lets users apply files who have rights only for their own topics.
pub struct Selection<'a> {
    pub(crate) topics: Option<Names<'a>>,
    pub(crate) groups: Option<Names<'a>>,
    /// All ACLs are read. These are the declared ACLs.
    pub(crate) acls: Option<Vec<&'a Acl>>,
    pub(crate) quotas: bool,
}

pub enum Names<'a> {
    All,
    Only(BTreeSet<&'a str>),
}

impl Selection<'_> {
    /// All of the sections for which `includes` is true.
    pub fn of_sections(includes: impl Fn(&str) -> bool) -> Selection<'static> {
        Selection {
            topics: includes("topics").then_some(Names::All),
            groups: includes("groups").then_some(Names::All),
            acls: includes("acls").then(Vec::new),
            quotas: includes("quotas"),
        }
    }

    pub fn for_plan(wanted: &Wanted, unlisted: Unlisted) -> Selection<'_> {
        fn names<T>(declared: &BTreeMap<String, T>, unlisted: Unlisted) -> Names<'_> {
            match unlisted {
                Unlisted::Keep => Names::Only(declared.keys().map(String::as_str).collect()),
                Unlisted::Remove => Names::All,
            }
        }
        Selection {
            topics: (wanted.topics.as_ref()).map(|topics| names(topics, unlisted)),
            groups: (wanted.groups.as_ref()).map(|groups| names(groups, unlisted)),
            acls: (wanted.acls.as_ref()).map(|acls| acls.keys().collect()),
            quotas: wanted.quotas.is_some(),
        }
    }
}

impl Current {
    pub async fn read(client: &Client, selection: &Selection<'_>) -> Result<Current, CliError> {
        let (admin, mut current) = (client.admin(), Current::default());
        if let Some(names) = &selection.topics {
            current.read_topics(client, names).await?;
        }
        if let Some(names) = &selection.groups {
            let names = match names {
                Names::All => configured_groups(client).await?,
                Names::Only(names) => names.iter().map(|name| name.to_string()).collect(),
            };
            current.groups = settings(client, RESOURCE_GROUP, &names).await?;
        }
        if selection.acls.is_some() {
            current.acls = match admin.describe_acls(&AclFilter::default()).await {
                Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => None,
                acls => Some(acls?.into_iter().map(canonical).collect()),
            };
        }
        for acl in selection.acls.iter().flatten().copied() {
            let is_new = (current.acls.as_ref()).is_some_and(|existing| !existing.contains(acl));
            if is_new && acl.validate().is_ok() && covers_open_resource(&admin, acl).await? {
                current.closing_acls.insert(acl.clone());
            }
        }
        if selection.quotas {
            let quotas = admin.list_quotas(None).await?.into_iter();
            current.quotas = quotas.map(|of| (of.entity, of.limits)).collect();
        }
        Ok(current)
    }

    async fn read_topics(&mut self, client: &Client, names: &Names<'_>) -> Result<(), CliError> {
        let admin = client.admin();
        // Before the topics, or else the old replicas of a move that ends in between would count.
        let moves = match admin.list_reassignments().await {
            // Only the moves need a right on the cluster.
            Err(error) if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) => Vec::new(),
            moves => moves?,
        };
        let mut topics = admin.newest_topics().await?;
        topics.retain(|topic| !topic.is_internal && !is_internal(&topic.name));
        if let Names::Only(names) = names {
            topics.retain(|topic| names.contains(&*topic.name));
        }
        let mut replicas = BTreeMap::<String, BTreeSet<usize>>::new();
        for placed in reassignment::after_moves(&topics, moves) {
            replicas
                .entry(placed.topic)
                .or_default()
                .insert(placed.replicas.len());
        }
        let names = Vec::from_iter(topics.iter().map(|topic| topic.name.to_string()));
        let mut settings = settings(client, RESOURCE_TOPIC, &names).await?;
        for (name, described) in names.into_iter().zip(topics) {
            let counts = replicas.remove(&name).unwrap_or_default();
            let only_count = counts.first().filter(|_| counts.len() == 1);
            let topic = Topic {
                partitions: described.partitions.len() as i32,
                replicas: only_count.map(|count| *count as i16),
                settings: settings.remove(&name).unwrap_or_default(),
            };
            self.topics.insert(name, topic);
        }
        Ok(())
    }
}

/// Whether the brokers or a continuous query own the topic or group, even if it doesn't exist yet.
pub fn is_internal(name: &str) -> bool {
    INTERNAL_TOPIC_NAMES.contains(&name) || name.starts_with(SQL_PREFIX)
}

/// Whether everybody may use some of the ACL's resources, since they have no ACL and `allow_everyone_if_no_acl_found` is set.
async fn covers_open_resource(admin: &Admin, acl: &Acl) -> Result<bool, CliError> {
    // No other ACL is likely to name this user or such a resource.
    const UNUSED_NAME: &str = "~";
    let name = match acl.pattern_type {
        _ if acl.resource_type == ResourceType::Cluster => CLUSTER_RESOURCE_NAME.to_owned(),
        PatternType::Literal => acl.resource_name.clone(),
        PatternType::Prefixed => format!("{}{UNUSED_NAME}", acl.resource_name),
    };
    let user = Principal::user(UNUSED_NAME);
    let kind = acl.resource_type;
    let resource = Resource { kind, name: &name };
    let answer = admin.explain_access(Some(&user), None, Operation::Describe, resource);
    Ok(answer.await?.reason == REASON_OPEN_RESOURCE)
}

/// The ACL with its address in the standard notation, since the cluster takes all notations for the same.
pub fn canonical(mut acl: Acl) -> Acl {
    if let Addresses::One(address) = acl.host.addresses() {
        acl.host = address.to_string().into();
    }
    acl
}

async fn configured_groups(client: &Client) -> Result<Vec<String>, CliError> {
    let request = list_config_resources::Request {
        resource_types: vec![RESOURCE_GROUP],
    };
    let response = Raw(client).call_controller::<list_config_resources::Api>(&request);
    let response = response.await?;
    if response.error_code != ErrorCode::None {
        let reason = format!("can't list the groups' configs: {}", response.error_code);
        return Err(CliError::failed(reason));
    }
    let names = (response.config_resources.into_iter()).map(|group| group.resource_name);
    Ok(names.filter(|name| !is_internal(name)).collect())
}

async fn settings(
    client: &Client,
    resource_type: i8,
    names: &[String],
) -> Result<BTreeMap<String, Settings>, CliError> {
    let mut all = BTreeMap::new();
    for names in names.chunks(RESOURCES_PER_REQUEST) {
        let resources = names.iter().map(|name| DescribeConfigsResource {
            resource_type,
            resource_name: name.clone(),
            configuration_keys: None,
        });
        let request = describe_configs::Request {
            resources: resources.collect(),
            include_synonyms: true,
            include_documentation: false,
        };
        let response = Raw(client).call_controller::<describe_configs::Api>(&request);
        for result in response.await?.results {
            let name = result.resource_name;
            if result.error_code != ErrorCode::None {
                let reason = (result.error_message).unwrap_or(result.error_code.to_string());
                let message = format!("can't read the configs of {name:?}: {reason}");
                return Err(CliError::failed(message));
            }
            all.insert(name, Settings::from(result.configs));
        }
    }
    Ok(all)
}

impl From<Vec<DescribeConfigsResourceResult>> for Settings {
    fn from(configs: Vec<DescribeConfigsResourceResult>) -> Settings {
        let own_sources = [
            ConfigSource::DynamicTopicConfig as i8,
            SOURCE_DYNAMIC_GROUP_CONFIG,
        ];
        let mut settings = Settings::default();
        for config in configs {
            let Some(value) = config.value else { continue };
            if !own_sources.contains(&config.config_source) {
                settings.inherited.insert(config.name, value);
            } else if !CONFIGS_OF_COMMANDS.contains(&&*config.name) {
                let mut synonyms = config.synonyms.into_iter();
                let next = synonyms.find(|synonym| !own_sources.contains(&synonym.source));
                if let Some(inherited) = next.and_then(|synonym| synonym.value) {
                    settings.inherited.insert(config.name.clone(), inherited);
                }
                settings.own.insert(config.name, value);
            }
        }
        settings
    }
}
