//! `topic.creation.*`: the settings of the topics that a source creates (KIP-158).

use klamm_connect::{Config, ConfigError, Settings};
use klamm_engine::metadata::ConfigKey;
use klamm_transforms::Pattern;

const PREFIX: &str = "topic.creation.";
const DEFAULT_GROUP: &str = "default";

/// The rules for missing topics.
pub struct TopicCreation {
    is_enabled: bool,
    groups: Vec<Group>,
    default: TopicTemplate,
}

struct Group {
    include: Vec<Pattern>,
    exclude: Vec<Pattern>,
    template: TopicTemplate,
}

/// How a topic is created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicTemplate {
    /// -1 is the cluster's default.
    pub partitions: i32,
    /// -1 is the cluster's default.
    pub replication_factor: i16,
    pub configs: Config,
}

impl Default for TopicTemplate {
    fn default() -> TopicTemplate {
        TopicTemplate {
            partitions: -1,
            replication_factor: -1,
            configs: Config::new(),
        }
    }
}

impl TopicCreation {
    pub(super) fn new(keys: &Settings) -> Result<TopicCreation, Vec<ConfigError>> {
        let mut names: Vec<_> = keys
            .list("topic.creation.groups")
            .filter(|name| *name != DEFAULT_GROUP)
            .collect();
        names.push(DEFAULT_GROUP);
        let mut groups: Vec<_> = names.iter().map(|_| Group::new()).collect();
        let mut errors = Vec::new();
        for (key, value) in keys.with_prefix(PREFIX) {
            if key == "enable" || key == "groups" {
                continue;
            }
            let set = match group_of(&key, &names) {
                // As in Kafka Connect, the default group has all remaining topics, whatever these say.
                Some((index, "include" | "exclude")) if names[index] == DEFAULT_GROUP => Ok(()),
                Some((index, setting)) => groups[index].set(setting, &value),
                None => {
                    Err("its group is neither default nor listed in topic.creation.groups".into())
                }
            };
            errors.extend(
                set.err()
                    .map(|message| ConfigError::new(key, message).below(PREFIX)),
            );
        }
        let default = groups.pop().map(|group| group.template).unwrap_or_default();
        // A group takes its size from the default group, but not its configs.
        for (name, group) in names.iter().zip(&mut groups) {
            if !keys.contains(&format!("{PREFIX}{name}.partitions")) {
                group.template.partitions = default.partitions;
            }
            if !keys.contains(&format!("{PREFIX}{name}.replication.factor")) {
                group.template.replication_factor = default.replication_factor;
            }
        }
        let creation = TopicCreation {
            is_enabled: keys.boolean("topic.creation.enable"),
            groups,
            default,
        };
        errors.is_empty().then_some(creation).ok_or(errors)
    }

    /// That of the default group.
    pub fn replication_factor(&self) -> i16 {
        self.default.replication_factor
    }

    /// `None` if topics aren't created.
    pub fn template_of(&self, topic: &str) -> Option<&TopicTemplate> {
        let has_match =
            |patterns: &[Pattern]| patterns.iter().any(|it| it.matches(topic).unwrap_or(false));
        let mut groups = self.groups.iter();
        let group = groups.find(|group| has_match(&group.include) && !has_match(&group.exclude));
        self.is_enabled
            .then(|| group.map_or(&self.default, |group| &group.template))
    }
}

/// The position of a key's group, and the rest of the key. A name may contain dots, so the longest one counts.
fn group_of<'a>(key: &'a str, names: &[&str]) -> Option<(usize, &'a str)> {
    let names = names.iter().enumerate();
    let matching =
        names.filter_map(|(index, name)| Some((index, key.strip_prefix(name)?.strip_prefix('.')?)));
    matching.min_by_key(|(_, rest)| rest.len())
}

impl Group {
    fn new() -> Group {
        Group {
            include: Vec::new(),
            exclude: Vec::new(),
            template: TopicTemplate::default(),
        }
    }

    fn set(&mut self, setting: &str, value: &str) -> Result<(), String> {
        match setting {
            "include" => self.include = patterns(value)?,
            "exclude" => self.exclude = patterns(value)?,
            "partitions" => self.template.partitions = count(value)?,
            "replication.factor" => self.template.replication_factor = count(value)?,
            _ => {
                let checked = ConfigKey::find(setting).and_then(|key| key.check(value));
                checked.map_err(|refusal| refusal.message)?;
                self.template
                    .configs
                    .insert(setting.to_owned(), value.to_owned());
            }
        }
        Ok(())
    }
}

fn patterns(list: &str) -> Result<Vec<Pattern>, String> {
    let items = list
        .split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty());
    items.map(Pattern::new).collect()
}

fn count<T: TryFrom<i32>>(value: &str) -> Result<T, String> {
    let number = value
        .parse::<i32>()
        .ok()
        .filter(|number| *number > 0 || *number == -1);
    let number = number.and_then(|number| number.try_into().ok());
    number.ok_or_else(|| "must be a positive integer, or -1 for the cluster's default".into())
}
