//! The steps from what a cluster has to what the files declare.

use std::collections::{BTreeMap, BTreeSet};

use klamm_client::{ConfigScope, NewTopic};
use klamm_model::{Permission, ResourceType, plural};

use crate::current::{self, CONFIGS_OF_COMMANDS, Current, Settings, is_internal};
use crate::risk::{Risk, deletes_records};
use crate::step::{Change, Difference, Step};
use crate::wanted::{Configs, Declared, Limits, Place, Topic, Wanted};

/// What happens to things that the cluster has and the files lack, in the sections that the files have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Unlisted {
    Keep,
    Remove,
}

/// The order of the steps. Between two steps, nobody is allowed what both the old and the new ACLs deny.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// Only the registry can tell whether it will accept them.
    Schemas,
    NewTopics,
    Settings,
    NewDenials,
    NewGrants,
    OldGrants,
    OldDenials,
    /// The operator's right to change ACLs may be among them.
    OldGrantsOnCluster,
}

impl Stage {
    fn of(change: &Change) -> Stage {
        match change {
            Change::SetCompatibility { .. } | Change::Register { .. } => Stage::Schemas,
            Change::AddAcl(acl) if acl.permission == Permission::Deny => Stage::NewDenials,
            Change::AddAcl(_) => Stage::NewGrants,
            Change::RemoveAcl(acl) if acl.permission == Permission::Deny => Stage::OldDenials,
            Change::RemoveAcl(acl) if acl.resource_type == ResourceType::Cluster => {
                Stage::OldGrantsOnCluster
            }
            Change::RemoveAcl(_) => Stage::OldGrants,
            Change::CreateTopic(_) => Stage::NewTopics,
            _ => Stage::Settings,
        }
    }
}

#[derive(Default)]
pub struct Plan {
    steps: Vec<Step>,
    /// Why the cluster can't become what the files declare, each with its place.
    pub conflicts: Vec<String>,
}

impl Plan {
    pub fn new(wanted: &Wanted, current: &Current, unlisted: Unlisted) -> Plan {
        let mut plan = Plan::default();
        for (name, topic) in wanted.topics.iter().flatten() {
            match current.topics.get(name) {
                Some(existing) => plan.change_topic(name, topic, existing),
                None if is_internal(name) => {
                    plan.refuse(
                        &topic.place,
                        format!("{name} is an internal topic: leave it out"),
                    );
                }
                None => plan.create_topic(name, topic),
            }
        }
        for (name, group) in wanted.groups.iter().flatten() {
            let (scope, none) = (ConfigScope::Group(name.clone()), Settings::default());
            let settings = current.groups.get(name).unwrap_or(&none);
            plan.configure(scope, &group.value, settings, Some(&group.place));
        }
        for (entity, limits) in wanted.quotas.iter().flatten() {
            let old = current.quotas.get(entity).cloned().unwrap_or_default();
            let changes = differences(&old, &limits.value, f64::eq);
            if !changes.is_empty() {
                plan.push(
                    Change::SetQuotas(entity.clone(), changes),
                    None,
                    Some(&limits.place),
                );
            }
        }
        plan.add_acls(wanted, current);
        if unlisted == Unlisted::Remove {
            plan.prune(wanted, current);
        }
        plan
    }

    /// In the order in which to take them.
    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        let mut steps = Vec::from_iter(&self.steps);
        steps.sort_by_key(|step| Stage::of(&step.change));
        steps.into_iter()
    }

    pub(crate) fn push(&mut self, change: Change, risk: Option<Risk>, place: Option<&Place>) {
        let place = place.cloned();
        self.steps.push(Step {
            change,
            risk,
            place,
        });
    }

    pub(crate) fn refuse(&mut self, place: &Place, reason: String) {
        self.conflicts.push(format!("{place}: {reason}"));
    }

    fn create_topic(&mut self, name: &str, Declared { value, place }: &Declared<Topic>) {
        let topic = NewTopic {
            name: name.to_owned(),
            partitions: value.partitions,
            replication_factor: value.replicas,
            configs: values(&value.configs).into_iter().collect(),
            assignments: Vec::new(),
        };
        self.push(Change::CreateTopic(topic), None, Some(place));
    }

    fn change_topic(&mut self, name: &str, wanted: &Declared<Topic>, existing: &current::Topic) {
        let (Declared { value, place }, topic) = (wanted, name.to_owned());
        let resize = value
            .replicas
            .filter(|count| existing.replicas != Some(*count));
        let resize = resize.map(|to| Change::SetReplicas {
            topic: topic.clone(),
            from: existing.replicas,
            to,
        });
        // A higher min.insync.replicas must wait for its replicas, and fewer replicas for a lower minimum.
        let (first, last) = match value.replicas > existing.replicas {
            true => (resize, None),
            false => (None, resize),
        };
        if let Some(resize) = first {
            self.push(resize, None, Some(place));
        }
        let scope = ConfigScope::Topic(topic.clone());
        self.configure(scope, &value.configs, &existing.settings, Some(place));
        if let Some(resize) = last {
            self.push(resize, None, Some(place));
        }
        let from = existing.partitions;
        match value.partitions {
            Some(to) if to > from => {
                self.push(Change::AddPartitions { topic, from, to }, None, Some(place))
            }
            Some(to) if to < from => self.refuse(
                place,
                format!(
                    "{name} has {}, and can't shrink to {to}",
                    plural(from as usize, "partition")
                ),
            ),
            _ => {}
        }
    }

    fn configure(
        &mut self,
        scope: ConfigScope,
        configs: &Configs,
        settings: &Settings,
        place: Option<&Place>,
    ) {
        let changes = differences(&settings.own, &values(configs), |old, new| {
            is_same(old, new)
        });
        if !changes.is_empty() {
            let risk = deletes_records(settings, &changes).then_some(Risk::DeletesRecords);
            self.push(Change::Configure(scope, changes), risk, place);
        }
    }

    fn add_acls(&mut self, wanted: &Wanted, current: &Current) {
        for (acl, Declared { place, .. }) in wanted.acls.iter().flatten() {
            let Some(existing) = &current.acls else {
                let reason = "the cluster has no ACLs, because security.authorization is \"off\"";
                return self.refuse(place, reason.into());
            };
            if !existing.contains(acl) {
                let revokes =
                    acl.permission == Permission::Deny || current.closing_acls.contains(acl);
                let risk = revokes.then_some(Risk::Revokes);
                self.push(Change::AddAcl(acl.clone()), risk, Some(place));
            }
        }
    }

    fn prune(&mut self, wanted: &Wanted, current: &Current) {
        for (name, settings) in &current.groups {
            if is_unlisted(wanted.groups.as_ref(), name) {
                self.configure(
                    ConfigScope::Group(name.clone()),
                    &Configs::new(),
                    settings,
                    None,
                );
            }
        }
        for (entity, limits) in &current.quotas {
            if is_unlisted(wanted.quotas.as_ref(), entity) {
                let changes = differences(limits, &Limits::new(), f64::eq);
                self.push(Change::SetQuotas(entity.clone(), changes), None, None);
            }
        }
        for acl in current.acls.iter().flatten() {
            if is_unlisted(wanted.acls.as_ref(), acl) {
                let risk = (acl.permission == Permission::Allow).then_some(Risk::Revokes);
                self.push(Change::RemoveAcl(acl.clone()), risk, None);
            }
        }
        for name in current.topics.keys() {
            if is_unlisted(wanted.topics.as_ref(), name) && !wanted.unmanaged.contains(name) {
                self.push(
                    Change::DeleteTopic(name.clone()),
                    Some(Risk::DeletesRecords),
                    None,
                );
            }
        }
    }
}

fn is_unlisted<Key: Ord, T>(section: Option<&BTreeMap<Key, T>>, key: &Key) -> bool {
    section.is_some_and(|declared| !declared.contains_key(key))
}

/// Strimzi's operator also leaves the throttles to the tool that moves replicas.
fn values(configs: &Configs) -> BTreeMap<String, String> {
    let managed =
        (configs.iter()).filter(|(name, _)| !CONFIGS_OF_COMMANDS.contains(&name.as_str()));
    (managed.map(|(name, config)| (name.clone(), config.value.clone()))).collect()
}

fn differences<Key: Ord + Clone, T: Clone>(
    old: &BTreeMap<Key, T>,
    new: &BTreeMap<Key, T>,
    is_same: impl Fn(&T, &T) -> bool,
) -> Vec<Difference<Key, T>> {
    let mut keys = BTreeSet::from_iter(old.keys().chain(new.keys()));
    keys.retain(|key| {
        !(old.get(key).zip(new.get(key))).is_some_and(|(old, new)| is_same(old, new))
    });
    let difference = |key: &Key| Difference {
        key: key.clone(),
        old: old.get(key).cloned(),
        new: new.get(key).cloned(),
    };
    keys.into_iter().map(difference).collect()
}

/// Whether two texts are the same value of a config, such as `0.5` and `0.50`, or two orders of a list.
fn is_same(old: &str, new: &str) -> bool {
    let standard = |item: &str| match (item.parse::<i64>(), item.parse::<f64>()) {
        (Ok(integer), _) => integer.to_string(),
        (_, Ok(number)) => number.to_string(),
        _ if ["true", "false"].contains(&&*item.to_lowercase()) => item.to_lowercase(),
        _ => item.to_owned(),
    };
    let items = |list: &str| BTreeSet::from_iter(list.split(',').map(str::trim).map(standard));
    items(old) == items(new)
}
