//! Which messages this process logs. It starts with filters as in `RUST_LOG`, and can change single levels later.

use std::collections::BTreeMap;
use std::sync::{LazyLock, RwLock, RwLockReadGuard};

use env_filter::Filter;
use klamm_model::{read_lock, write_lock};
use log::{Level, LevelFilter, Metadata, Record};

/// The logger whose level applies where no other has one. The others are named by the start of their modules' paths.
pub const ROOT: &str = "root";

static LEVELS: LazyLock<RwLock<LogLevels>> = LazyLock::new(|| RwLock::new(LogLevels::new("")));

/// The levels of all loggers.
pub struct LogLevels {
    initial: String,
    overrides: BTreeMap<String, LevelFilter>,
    /// Of both.
    filter: Filter,
}

/// The levels of this process. Nothing may be logged while they are held.
pub fn current() -> RwLockReadGuard<'static, LogLevels> {
    read_lock(&LEVELS)
}

/// Changes the levels of this process.
pub fn update(change: impl FnOnce(&mut LogLevels)) {
    let mut levels = write_lock(&LEVELS);
    change(&mut levels);
    log::set_max_level(levels.filter.filter());
}

/// Accepts a module's path in the package `klamm` or `klamm-sql` too: `klamm::raft` is the crate `klamm_raft`, and
/// `klamm_sql::queries` is `klamm_sql_queries`.
pub fn by_crate(filters: &str) -> String {
    let filters = filters.replace("klamm::", "klamm_");
    filters.replace("klamm_sql::", "klamm_sql_")
}

impl LogLevels {
    /// `filters` have the syntax of `RUST_LOG`.
    pub fn new(filters: &str) -> LogLevels {
        LogLevels {
            initial: filters.to_owned(),
            overrides: BTreeMap::new(),
            filter: env_filter::Builder::new().parse(filters).build(),
        }
    }

    /// Overrides the level of a logger. `None` removes the override.
    pub fn set(&mut self, logger: &str, level: Option<LevelFilter>) {
        match level {
            Some(level) => self.overrides.insert(logger.to_owned(), level),
            None => self.overrides.remove(logger),
        };
        let mut builder = env_filter::Builder::new();
        builder.parse(&self.initial);
        // Without any filters errors are logged, which must not end with the first override.
        builder.filter_level(LogLevels::new(&self.initial).level(ROOT));
        for (logger, level) in &self.overrides {
            builder.filter((logger != ROOT).then_some(logger), *level);
        }
        self.filter = builder.build();
    }

    /// The effective level of a logger.
    pub fn level(&self, logger: &str) -> LevelFilter {
        let metadata = |level| Metadata::builder().target(logger).level(level).build();
        let enabled = Level::iter().filter(|level| self.is_enabled(&metadata(*level)));
        enabled
            .max()
            .map_or(LevelFilter::Off, |it| it.to_level_filter())
    }

    /// The loggers whose levels are overridden.
    pub fn overridden(&self) -> impl Iterator<Item = &str> {
        self.overrides.keys().map(String::as_str)
    }

    /// Whether such messages may be logged.
    pub fn is_enabled(&self, metadata: &Metadata<'_>) -> bool {
        self.filter.enabled(metadata)
    }

    /// Whether this message is logged.
    pub fn matches(&self, record: &Record<'_>) -> bool {
        self.filter.matches(record)
    }
}

#[cfg(test)]
mod tests {
    use super::LevelFilter::{Debug, Error, Info, Off, Warn};
    use super::*;

    #[test]
    fn log_filters_accept_module_paths_of_the_package() {
        assert_eq!(by_crate("warn,klamm::raft=debug"), "warn,klamm_raft=debug");
        for old in ["klamm_sql::queries::worker", "klamm::sql::queries::worker"] {
            assert_eq!(by_crate(old), "klamm_sql_queries::worker");
        }
    }

    #[test]
    fn the_most_specific_level_applies_until_its_override_is_removed() {
        let mut levels = LogLevels::new("info,sled=warn");
        let of = |levels: &LogLevels| [ROOT, "sled", "a", "a::b"].map(|it| levels.level(it));
        levels.set(ROOT, Some(Debug));
        levels.set("a::b", Some(Off));
        assert_eq!(of(&levels), [Debug, Warn, Debug, Off]);
        levels.set(ROOT, None);
        levels.set("sled", Some(Error));
        assert_eq!(of(&levels), [Info, Error, Info, Off]);

        let mut levels = LogLevels::new("");
        levels.set("a", Some(Debug));
        assert_eq!(of(&levels), [Error, Error, Debug, Debug]);
    }
}
