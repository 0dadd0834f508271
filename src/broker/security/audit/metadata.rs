//! Describes the changes of the metadata. The state before a change is from this node's metadata.
//!
//! Each field is named here and nothing is serialised as a whole, so a new kind of change doesn't compile until it has
//! an event, and no secret gets into one by accident.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::event::{ITEMS_MAX, cut, text};
use super::{ChangeEvent, Outcome, PendingChanges};
use crate::Guard;
use klamm_engine::metadata::alter_acls::deleted;
use klamm_engine::metadata::alter_configs::ConfigChange;
use klamm_engine::metadata::alter_credentials::CredentialChange;
use klamm_engine::metadata::alter_quotas::QuotaChange;
use klamm_engine::metadata::change::{Change, Decided};
use klamm_engine::metadata::create_topics::NewTopic;
use klamm_engine::metadata::delete_topics::TopicRef;
use klamm_engine::metadata::elect_leaders::ElectionType;
use klamm_engine::metadata::{ConfigKey, MetadataImage, Topic};
use klamm_model::{
    Acl, AclFilter, BrokerId, Collect, PatternFilter, RoleChange, TopicPartition, quota_value,
};

/// In place of the value of an unknown config. Klamm has no secret configs, but clients may try to set Kafka's.
const HIDDEN: &str = "(hidden)";

/// So short that an event has room for all configs of a topic, however they are padded.
const CONFIG_VALUE_BYTES_MAX: usize = 128;

/// The names of a resource's configs with their values.
type Configs = BTreeMap<String, String>;

/// Must be called before the controller is asked.
pub fn begin<'a>(guard: &'a Guard, change: &Change) -> PendingChanges<'a> {
    guard.begin_changes(|| {
        // A request may have very many parts, so only one of them is described at a time.
        let (change, image) = (change.clone(), guard.security().images.borrow().clone());
        (0..change.parts()).map_while(move |part| describe(&image, &change, part))
    })
}

/// Records each part. Each ACL that a filter has deleted gets an event of its own.
pub fn finish(mut pending: PendingChanges<'_>, decided: &[Decided]) {
    for decided in decided {
        match decided {
            Err(refusal) => pending.finish(refusal.code),
            Ok(commands) => pending.finish_as(Outcome::Done, |event| {
                let events = deleted(commands).map(|it| event.clone().replacing(acl(it)));
                let events: Vec<_> = events.collect();
                match events.is_empty() {
                    true => vec![event],
                    false => events,
                }
            }),
        }
    }
}

/// `None` for the changes that only brokers ask for.
pub(super) fn describe(image: &MetadataImage, change: &Change, part: usize) -> Option<ChangeEvent> {
    let event = match change {
        Change::CreateTopics(topics) => create_topic(&topics[part]),
        Change::DeleteTopics(topics) => delete_topic(image, &topics[part]),
        Change::CreatePartitions(topics) => {
            let (name, count) = (&topics[part].topic, topics[part].count);
            let known = image.topic_by_name(name);
            let details = json!({ "topic": text(name), "partitions": count });
            ChangeEvent::new("create_partitions", details)
                .replacing(known.map(|it| json!({ "partitions": it.partitions.len() })))
        }
        Change::ReplaceTopicConfigs(topics) => {
            Configured::topic(image, &topics[part].topic).replace(&topics[part].configs)
        }
        Change::AlterTopicConfigs(topics) => {
            Configured::topic(image, &topics[part].topic).alter(&topics[part].changes)
        }
        Change::ReplaceBrokerConfigs(brokers) => {
            Configured::broker(image, brokers[part].broker).replace(&brokers[part].configs)
        }
        Change::AlterBrokerConfigs(brokers) => {
            Configured::broker(image, brokers[part].broker).alter(&brokers[part].changes)
        }
        Change::AlterGroupConfigs(groups) => {
            Configured::group(image, &groups[part].group).alter(&groups[part].changes)
        }
        Change::AlterMetricsSubscriptions(all) => {
            Configured::subscription(image, &all[part].name).alter(&all[part].changes)
        }
        Change::ElectLeaders {
            election,
            partitions,
        } => elect_leader(image, &partitions[part], *election),
        Change::ReassignPartitions { partitions, .. } => {
            let asked = &partitions[part];
            reassign(image, &asked.partition, asked.replicas.as_deref())
        }
        Change::ReadmitVoter { voter, directory } => {
            let details = json!({ "voter": voter, "directory": directory });
            ChangeEvent::new("readmit_voter", details)
        }
        Change::AddVoter(voter) => ChangeEvent::new("add_voter", json!({ "voter": voter.id })),
        Change::RemoveVoter(voter) => {
            ChangeEvent::new("remove_voter", json!({ "voter": voter.id }))
        }
        Change::UnregisterBroker { broker } => {
            ChangeEvent::new("unregister_broker", json!({ "broker": broker }))
        }
        Change::AlterCredentials(changes) => alter_credential(image, &changes[part]),
        Change::CreateAcls(acls) => ChangeEvent::new("create_acl", acl(&acls[part])),
        Change::DeleteAcls(filters) => ChangeEvent::new("delete_acl", filter(&filters[part])),
        Change::AlterQuotas(changes) => alter_quotas(image, &changes[part]),
        Change::AlterRoles(changes) => alter_role(image, &changes[part]),
        Change::SetTokenKey { key: _, replace } => {
            ChangeEvent::new("set_token_key", json!({ "replace": replace }))
                .replacing(json!({ "exists": image.access().token_key().is_some() }))
        }
        Change::RegisterBroker(_)
        | Change::FenceBroker { .. }
        | Change::BeginFencing { .. }
        | Change::UnfenceBroker { .. }
        | Change::ControlledShutdown { .. }
        | Change::AlterPartition { .. }
        | Change::AlterPartitions { .. }
        | Change::AllocateProducerIds { .. }
        | Change::ReserveNodeId { .. }
        | Change::Remote(_)
        | Change::RestoreTopic(_)
        | Change::RestoreSettings(_)
        | Change::RaiseVersion(_)
        | Change::SetSlowness { .. }
        | Change::GiveUpLog { .. }
        | Change::RecoverPartitions { .. }
        | Change::DeposeLeader { .. }
        | Change::ChangeLeader { .. } => return None,
    };
    Some(event)
}

/// One more than an event shows, so that it marks the list as cut.
fn first<T>(list: &[T]) -> &[T] {
    &list[..list.len().min(ITEMS_MAX + 1)]
}

fn create_topic(topic: &NewTopic) -> ChangeEvent {
    let mut details = json!({ "topic": text(&topic.name), "configs": configs(&topic.configs) });
    if topic.partitions != -1 {
        details["partitions"] = topic.partitions.into();
    }
    if topic.replication_factor != -1 {
        details["replication_factor"] = topic.replication_factor.into();
    }
    if !topic.assignments.is_empty() {
        let assignments = first(&topic.assignments).iter();
        details["partitions"] = topic.assignments.len().into();
        details["replicas"] = assignments.map(|(_, ids)| json!(first(ids))).collect();
    }
    ChangeEvent::new("create_topic", details)
}

fn delete_topic(image: &MetadataImage, topic: &TopicRef) -> ChangeEvent {
    let (known, details) = match topic {
        TopicRef::Name(name) => (image.topic_by_name(name), json!({ "topic": text(name) })),
        TopicRef::Id(id) | TopicRef::Confirmed(id) => {
            let known = image.topic(*id);
            let name = known.map(|topic| topic.name.as_str());
            (known, json!({ "topic": name, "id": id }))
        }
    };
    ChangeEvent::new("delete_topic", details).replacing(known.map(|topic| whole_topic(topic)))
}

fn whole_topic(topic: &Topic) -> Value {
    json!({
        "id": topic.id,
        "partitions": topic.partitions.len(),
        "replication_factor": topic.replication_factor(),
        "configs": all_shown(&topic.configs),
    })
}

/// A topic, broker or group whose configs change.
struct Configured {
    event: &'static str,
    details: Value,
    /// The configs that are set.
    before: Configs,
}

impl Configured {
    fn topic(image: &MetadataImage, name: &str) -> Configured {
        let known = image.topic_by_name(name);
        Configured {
            event: "alter_topic_configs",
            details: json!({ "topic": text(name) }),
            before: known.map(|it| all_shown(&it.configs)).unwrap_or_default(),
        }
    }

    fn broker(image: &MetadataImage, broker: Option<BrokerId>) -> Configured {
        Configured {
            event: "alter_broker_configs",
            details: json!({ "broker": broker.map_or(json!("all"), |id| json!(id)) }),
            before: image
                .broker_configs(broker)
                .map(all_shown)
                .unwrap_or_default(),
        }
    }

    fn group(image: &MetadataImage, group: &str) -> Configured {
        Configured {
            event: "alter_group_configs",
            details: json!({ "group": text(group) }),
            before: all_shown(image.group_configs(group)),
        }
    }

    fn subscription(image: &MetadataImage, name: &str) -> Configured {
        Configured {
            event: "alter_client_metrics",
            details: json!({ "subscription": text(name) }),
            before: all_shown(image.metrics_subscription(name)),
        }
    }

    fn replace(mut self, new: &[(String, Option<String>)]) -> ChangeEvent {
        self.details["replace"] = configs(new);
        ChangeEvent::new(self.event, self.details).replacing(json!(self.before))
    }

    fn alter(mut self, changes: &[(String, ConfigChange)]) -> ChangeEvent {
        let mut before = Map::new();
        for (name, change) in first(changes) {
            let (operation, value) = match change {
                ConfigChange::Set(value) => ("set", Some(value)),
                ConfigChange::Delete => ("delete", None),
                ConfigChange::Append(value) => ("append", Some(value)),
                ConfigChange::Subtract(value) => ("subtract", Some(value)),
            };
            self.details[operation][text(name)] = config_value(name, value);
            before.insert(text(name), json!(self.before.get(name)));
        }
        ChangeEvent::new(self.event, self.details).replacing(before)
    }
}

fn configs(configs: &[(String, Option<String>)]) -> Value {
    let described = first(configs).iter();
    let described = described.map(|(name, value)| (text(name), config_value(name, value.as_ref())));
    described.collect()
}

fn config_value(name: &str, value: Option<&String>) -> Value {
    let catalogues = [
        ConfigKey::find,
        ConfigKey::find_of_broker,
        ConfigKey::find_of_group,
    ];
    let is_known = catalogues.iter().any(|find| find(name).is_ok());
    json!(value.map(|value| shown(if is_known { value } else { HIDDEN })))
}

/// Brokers ignore the white space around a value too.
fn shown(value: &str) -> String {
    cut(value.trim(), CONFIG_VALUE_BYTES_MAX)
}

fn all_shown(configs: &Configs) -> Configs {
    let show = |(name, value): (&String, &String)| (name.clone(), shown(value));
    configs.iter().map(show).collect_map()
}

fn partition_before(image: &MetadataImage, name: &TopicPartition) -> Option<Value> {
    let topic = image.topic_by_name(name.topic.as_str())?;
    let it = topic.partition(name.partition)?;
    Some(json!({ "leader": it.leader, "replicas": it.replicas, "isr": it.isr }))
}

fn elect_leader(image: &MetadataImage, name: &TopicPartition, kind: ElectionType) -> ChangeEvent {
    let kind = match kind {
        ElectionType::Preferred => "preferred",
        ElectionType::Unclean => "unclean",
    };
    let details = json!({ "topic": name.topic, "partition": name.partition, "election": kind });
    ChangeEvent::new("elect_leader", details).replacing(partition_before(image, name))
}

fn reassign(image: &MetadataImage, name: &TopicPartition, to: Option<&[BrokerId]>) -> ChangeEvent {
    let mut details = json!({ "topic": name.topic, "partition": name.partition });
    let event = match to {
        Some(replicas) => {
            details["replicas"] = json!(first(replicas));
            "reassign_partition"
        }
        None => "cancel_reassignment",
    };
    ChangeEvent::new(event, details).replacing(partition_before(image, name))
}

fn alter_credential(image: &MetadataImage, change: &CredentialChange) -> ChangeEvent {
    let event = match change.credential {
        Some(_) => "set_password",
        None => "delete_password",
    };
    let details = json!({ "user": text(&change.user), "mechanism": change.mechanism.name() });
    let known = image.access().credential(&change.user, change.mechanism);
    ChangeEvent::new(event, details).replacing(json!({ "exists": known.is_some() }))
}

fn acl(acl: &Acl) -> Value {
    json!({
        "permission": acl.permission.name(),
        "principal": text(acl.principal.as_str()),
        "host": text(acl.host.as_str()),
        "operation": acl.operation.name(),
        "resource_type": acl.resource_type.name(),
        "resource_name": text(&acl.resource_name),
        "pattern_type": acl.pattern_type.name(),
    })
}

/// Only the fields by which it filters.
fn filter(filter: &AclFilter) -> Value {
    let pattern = match filter.pattern {
        PatternFilter::Any => None,
        PatternFilter::Match => Some("match"),
        PatternFilter::Only(pattern) => Some(pattern.name()),
    };
    let fields = [
        ("permission", filter.permission.map(|it| it.name())),
        ("principal", filter.principal.as_deref()),
        ("host", filter.host.as_ref().map(|it| it.as_str())),
        ("operation", filter.operation.map(|it| it.name())),
        ("resource_type", filter.resource_type.map(|it| it.name())),
        ("resource_name", filter.resource_name.as_deref()),
        ("pattern_type", pattern),
    ];
    let set = fields.into_iter();
    set.filter_map(|(name, value)| Some((name, text(value?))))
        .collect()
}

fn alter_quotas(image: &MetadataImage, change: &QuotaChange) -> ChangeEvent {
    let known = image.quotas().get(&change.entity);
    let (mut quotas, mut before) = (Map::new(), Map::new());
    for (kind, new) in &change.thousandths {
        let old = known.and_then(|it| it.thousandths.get(kind));
        quotas.insert(kind.name().into(), new.map(quota_value).into());
        before.insert(kind.name().into(), old.copied().map(quota_value).into());
    }
    let entity = Value::from_iter(change.entity.parts());
    ChangeEvent::new(
        "alter_quotas",
        json!({ "entity": entity, "quotas": quotas }),
    )
    .replacing(before)
}

fn alter_role(image: &MetadataImage, change: &RoleChange) -> ChangeEvent {
    let event = match change.is_member {
        true => "add_role_member",
        false => "remove_role_member",
    };
    let details = json!({ "role": text(&change.role), "member": text(change.member.as_str()) });
    let was_member = image.access().is_member(&change.role, &change.member);
    ChangeEvent::new(event, details).replacing(json!({ "is_member": was_member }))
}
