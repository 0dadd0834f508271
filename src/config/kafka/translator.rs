//! Applies the table. Whatever is given and never read is named in a notice, so no setting can vanish.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::given::{Given, LISTENER_PREFIX, Setting, canonical, row_of};
use super::table::{self, Fate};
use super::{Machine, Refusals, Translation};
use klamm_config::Config;

/// What Klamm's own keys begin with in a `server.properties`. Kafka ignores them.
const OWN_PREFIX: &str = "klamm.";
const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const AUTHORIZERS: [&str; 3] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];
const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
/// A name that differs by more edits is no typo.
const TYPO_EDITS_MAX: usize = 2;

/// The error is a sentence that names the setting.
pub(super) type Translated<T = ()> = Result<T, String>;

pub(super) struct Translator<'a> {
    pub given: &'a Given,
    pub machine: &'a Machine,
    /// The names of the settings that were read.
    read: BTreeSet<String>,
    translation: Translation,
}

impl<'a> Translator<'a> {
    pub fn new(given: &'a Given, machine: &'a Machine) -> Translator<'a> {
        Translator {
            given,
            machine,
            read: BTreeSet::new(),
            translation: Translation::default(),
        }
    }

    pub fn run(mut self) -> Result<Translation, Refusals> {
        let given = self.given;
        let mut refusals = Vec::new();
        for (name, setting) in &given.settings {
            refusals.extend(self.apply_row(name, setting).err());
        }
        let steps = [
            Self::retention,
            Self::internal_topics,
            Self::plugins,
            Self::node,
        ];
        refusals.extend(steps.into_iter().filter_map(|step| step(&mut self).err()));
        if !refusals.is_empty() {
            return Err(Refusals(refusals));
        }
        self.add_own_keys();
        self.name_the_rest();
        Ok(self.translation)
    }

    /// Reads a setting. An empty value counts as missing.
    pub fn take(&mut self, name: &str) -> Option<&'a Setting> {
        self.read.insert(canonical(name));
        self.given.get(name)
    }

    /// Reads settings that override each other. The first that is given counts.
    pub fn take_first<const N: usize>(&mut self, names: [&str; N]) -> Option<&'a Setting> {
        names
            .map(|name| self.take(name))
            .into_iter()
            .flatten()
            .next()
    }

    /// Sets a key of Klamm's config.
    pub fn set(&mut self, key: &str, value: impl Into<Value>) {
        self.translation
            .settings
            .insert(key.to_owned(), value.into());
    }

    /// Likewise, and remembers whom to blame if the config refuses the value.
    pub fn set_from(&mut self, setting: &Setting, key: &str, value: impl Into<Value>) {
        self.set(key, value);
        (self.translation.origins).insert(key.to_owned(), setting.origin.clone());
    }

    /// What a key of Klamm's config has been set to.
    pub fn value_of(&self, key: &str) -> Option<&Value> {
        self.translation.settings.get(key)
    }

    pub fn notice(&mut self, notice: String) {
        if !self.translation.notices.contains(&notice) {
            self.translation.notices.push(notice);
        }
    }

    /// The setting's number, or the nearest one that Klamm supports.
    pub fn bounded(&mut self, setting: &Setting, min: i64, max: i64) -> Translated<i64> {
        let (wanted, nearest) = setting
            .number()
            .map(|number| (number, number.clamp(min, max)))?;
        if nearest != wanted {
            self.notice(setting.says(format!(
                "is {wanted}, but Klamm's limit of {nearest} applies"
            )));
        }
        Ok(nearest)
    }

    /// The value of a key of Klamm's config, if the user sets it directly. That overrides the translation.
    pub fn own(&self, key: &str) -> Option<&'a str> {
        let property = self.given.get(&format!("{OWN_PREFIX}{key}"));
        let variable = self.machine.variables.get(&Config::variable(key));
        (variable.or(property.map(|setting| &setting.value))).map(String::as_str)
    }

    pub fn has_own(&self, key: &str) -> bool {
        self.own(key).is_some()
    }

    fn apply_row(&mut self, name: &str, setting: &Setting) -> Translated {
        if setting.origin.starts_with(LISTENER_PREFIX)
            && setting.origin.contains(char::is_uppercase)
        {
            return Err(setting.says(
                "is refused: Kafka ignores such a name unless it is in lower case, so correct \
                 it or remove it",
            ));
        }
        let Some(row) = row_of(name) else {
            return Ok(());
        };
        let value = setting.value.as_str();
        match row.fate {
            Fate::Combined(_) | Fate::NoEffect(_) => return Ok(()),
            Fate::Refused(_, harmless)
                if value.is_empty()
                    || harmless
                        .iter()
                        .any(|other| other.eq_ignore_ascii_case(value)) => {}
            Fate::Refused(advice, _) => return Err(setting.says(format!("is refused: {advice}"))),
            _ if name.starts_with(LISTENER_PREFIX) => {
                return Err(setting.says(
                    "is refused: Klamm has one value for all listeners, so set it without the \
                     prefix",
                ));
            }
            Fate::Number(key) => self.set_from(setting, key, setting.number()?),
            Fate::Bounded(key, min, max) => {
                let number = self.bounded(setting, min, max)?;
                self.set_from(setting, key, number);
            }
            Fate::Flag(key) => self.set_from(setting, key, setting.flag()?),
            Fate::Text(_) if value.is_empty() => {}
            Fate::Text(key) => self.set_from(setting, key, value),
            Fate::Default | Fate::Stored => {
                self.set_from(
                    setting,
                    &format!("defaults.{}", name.replace('.', "_")),
                    value,
                );
            }
        }
        if !matches!(row.fate, Fate::Stored) {
            self.read.insert(name.to_owned());
        }
        Ok(())
    }

    /// A time that may be given in several units. The first that is given counts.
    fn duration_ms<const N: usize>(
        &mut self,
        units: [(&str, i64); N],
    ) -> Translated<Option<(&'a Setting, i64)>> {
        // An empty value isn't skipped here: it may be a limit that was meant to be set.
        let all = units.map(|(name, unit_ms)| {
            self.take(name);
            self.given
                .settings
                .get(name)
                .map(|setting| (setting, unit_ms))
        });
        let Some((setting, unit_ms)) = all.into_iter().flatten().next() else {
            return Ok(None);
        };
        Ok(Some((setting, setting.number()?.saturating_mul(unit_ms))))
    }

    fn retention(&mut self) -> Translated {
        let units = [
            ("log.retention.ms", 1),
            ("log.retention.minutes", MINUTE_MS),
            ("log.retention.hours", HOUR_MS),
        ];
        // Any negative number means no limit.
        if let Some((setting, ms)) = self.duration_ms(units)? {
            self.set_from(setting, "log.retention_ms", ms.max(-1));
        }
        if let Some(setting) = self.take("log.retention.bytes") {
            // Klamm's config refuses 0 as a likely mistake.
            let bytes = match setting.number()? {
                ..0 => -1,
                _ => self.bounded(setting, 1, i64::MAX)?,
            };
            self.set_from(setting, "log.retention_bytes", bytes);
        }
        if let Some((setting, ms)) =
            self.duration_ms([("log.roll.ms", 1), ("log.roll.hours", HOUR_MS)])?
        {
            self.set_from(setting, "log.segment_ms", ms);
        }
        let flush = ["log.flush.interval.ms", "log.flush.scheduler.interval.ms"];
        if let Some(setting) = self.take_first(flush) {
            self.set_from(setting, "defaults.log_flush_interval_ms", &*setting.value);
        }
        match self.take("log.cleaner.threads") {
            Some(setting) if setting.number()? == 0 => {
                return Err(
                    setting.says("is 0, but Klamm always compacts the topics that ask for it")
                );
            }
            Some(setting) => self.set_from(setting, "log.cleaner_threads", setting.number()?),
            None => {}
        }
        match self.take("remote.log.storage.system.enable") {
            Some(setting) if setting.flag()? && !self.has_own("remote.url") => Err(setting.says(
                "needs a bucket: Klamm has no plugins, so set klamm.remote.url or \
                 KLAMM__REMOTE__URL (docs/operating/tiered-storage.md)",
            )),
            _ => Ok(()),
        }
    }

    fn internal_topics(&mut self) -> Translated {
        if let Some(setting) = self.take("group.consumer.migration.policy") {
            self.set_from(
                setting,
                "groups.consumer_migration_policy",
                setting.value.to_lowercase(),
            );
        }
        let mut number = |name| self.take(name).map(Setting::number).transpose();
        let of_offsets = number("offsets.topic.replication.factor")?;
        let of_shares = number("share.coordinator.state.topic.replication.factor")?;
        let in_sync = number("min.insync.replicas")?.unwrap_or(1);
        let by_default = Config::default()
            .groups
            .offsets_topic_replication_factor
            .into();
        if of_offsets.or(of_shares).is_some() {
            let replicas = of_offsets.unwrap_or(by_default).max(of_shares.unwrap_or(0));
            self.set("groups.offsets_topic_replication_factor", replicas);
        }
        if let Some(setting) = self.take("share.coordinator.state.topic.min.isr")
            && setting.number()? > in_sync
        {
            self.notice(setting.says(format!(
                "has no effect: __share_group_state inherits min.insync.replicas={in_sync}, \
                 until you change that topic's config"
            )));
        }
        Ok(())
    }

    /// The classes of Kafka whose work Klamm does by itself.
    fn plugins(&mut self) -> Translated {
        let unknown = |setting: &Setting, known: &str| {
            Err(setting.says(format!(
                "is refused: Klamm can't load Java classes, and only imitates {known}"
            )))
        };
        match self.take("authorizer.class.name") {
            Some(setting) if AUTHORIZERS.contains(&&*setting.value) => {
                self.set("security.authorization", "acls")
            }
            Some(setting) => return unknown(setting, AUTHORIZERS[0]),
            None => {}
        }
        match self.take("replica.selector.class") {
            Some(setting) if setting.value == RACK_AWARE_SELECTOR => {
                self.set("cluster.replica_selector", "rack-aware")
            }
            Some(setting) => return unknown(setting, RACK_AWARE_SELECTOR),
            None => {}
        }
        Ok(())
    }

    fn add_own_keys(&mut self) {
        for (name, setting) in &self.given.settings {
            if let Some(key) = name.strip_prefix(OWN_PREFIX) {
                self.take(name);
                self.set_from(setting, key, &*setting.value);
            }
        }
    }

    /// Adds a notice for each reason why settings have no effect.
    fn name_the_rest(&mut self) {
        let mut by_reason: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (name, setting) in &self.given.settings {
            let reason = match row_of(name).map(|row| &row.fate) {
                _ if self.read.contains(name) || name.starts_with("config.providers") => continue,
                Some(Fate::NoEffect(reason)) => reason.to_string(),
                Some(Fate::Stored) => table::STORED_REASON.to_owned(),
                Some(_) => "no listener of this node needs it".to_owned(),
                None if let Some(reason) = super::variables::reason_for(&setting.origin) => {
                    reason.to_owned()
                }
                None => unknown(name),
            };
            by_reason.entry(reason).or_default().push(&setting.origin);
        }
        for (reason, origins) in by_reason {
            self.notice(format!(
                "without effect, since {reason}: {}",
                origins.join(", ")
            ));
        }
    }
}

fn unknown(name: &str) -> String {
    let known = table::rows().flat_map(|row| row.names.split_whitespace());
    let nearest = known.min_by_key(|known| strsim::levenshtein(known, name));
    match nearest.filter(|known| strsim::levenshtein(known, name) <= TYPO_EDITS_MAX) {
        Some(known) => format!("Kafka has no such setting either (did you mean {known}?)"),
        None => "Kafka has no such setting either".to_owned(),
    }
}
