//! [`Variables`]: what `SET` and `SHOW` act on. A value that would change results in PostgreSQL is refused, not ignored.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, bail};
use klamm_sql_functions::zone_named;
use klamm_sql_language::parse_duration;

use super::errors::Code;

/// Clients choose their catalog queries by it.
pub const SERVER_VERSION: &str = concat!("14.0 (Klamm ", env!("CARGO_PKG_VERSION"), ")");
pub const READ_ONLY: &str = "transaction_read_only";
pub const ISOLATION: &str = "transaction_isolation";
pub const REPEATABLE_READ: &str = "repeatable read";
/// Each has a default, and belongs to one transaction.
const MODES: [&str; 2] = [READ_ONLY, ISOLATION];
const TIME_ZONE: &str = "TimeZone";
const UTC: &str = "UTC";
const TIMEOUT: &str = "statement_timeout";

enum Rule {
    /// With the other ways to write its value, in lowercase letters and digits.
    Fixed(&'static [&'static str]),
    Boolean,
    Duration,
    Isolation,
    Zone,
    /// It has no effect here.
    Anything,
}

/// The server reports this many of the first settings at login, and whenever they change.
const REPORTED: usize = 10;
/// Each name, with its default.
static ALL: [(&str, &str, Rule); 24] = [
    ("application_name", "", Rule::Anything),
    (
        "client_encoding",
        "UTF8",
        Rule::Fixed(&["unicode", "sqlascii"]),
    ),
    (
        "DateStyle",
        "ISO, MDY",
        Rule::Fixed(&["iso", "isoymd", "isodmy"]),
    ),
    ("integer_datetimes", "on", Rule::Fixed(&[])),
    ("IntervalStyle", "postgres", Rule::Fixed(&[])),
    ("is_superuser", "off", Rule::Fixed(&[])),
    ("server_encoding", "UTF8", Rule::Fixed(&[])),
    ("server_version", SERVER_VERSION, Rule::Fixed(&[])),
    ("standard_conforming_strings", "on", Rule::Fixed(&["true"])),
    (TIME_ZONE, UTC, Rule::Zone),
    ("bytea_output", "hex", Rule::Fixed(&[])),
    ("client_min_messages", "notice", Rule::Anything),
    (
        "default_transaction_isolation",
        "read committed",
        Rule::Isolation,
    ),
    ("default_table_access_method", "heap", Rule::Fixed(&[])),
    ("default_transaction_read_only", "off", Rule::Boolean),
    ("extra_float_digits", "1", Rule::Anything),
    ("lock_timeout", "0", Rule::Anything),
    ("max_identifier_length", "249", Rule::Fixed(&[])),
    ("max_index_keys", "32", Rule::Fixed(&[])),
    (
        "search_path",
        "public",
        Rule::Fixed(&[
            "userpublic",
            "publicuser",
            "pgcatalog",
            "pgcatalogpublic",
            "publicpgcatalog",
        ]),
    ),
    ("server_version_num", "140000", Rule::Fixed(&[])),
    (TIMEOUT, "0", Rule::Duration),
    (ISOLATION, "read committed", Rule::Isolation),
    (READ_ONLY, "off", Rule::Boolean),
];

type Values = BTreeMap<&'static str, String>;

#[derive(Default)]
pub struct Variables {
    pub user: String,
    /// Any name stands for the cluster.
    pub database: String,
    /// The number by which the client can cancel its queries.
    pub process_id: i32,
    /// From the client's first message.
    initial: Values,
    /// What a rollback restores.
    committed: Values,
    changed: Changed,
    savepoints: Vec<(String, Changed)>,
    reported: Values,
}

/// The values within a transaction.
#[derive(Clone, Default)]
struct Changed {
    session: Values,
    /// They last until the transaction ends.
    local: Values,
}

impl Variables {
    pub fn new(mut startup: BTreeMap<String, String>) -> Result<Variables> {
        let user = startup.remove("user").unwrap_or_default();
        let database = startup.remove("database").unwrap_or_else(|| user.clone());
        let mut variables = Variables {
            user,
            database,
            ..Variables::default()
        };
        for option in startup
            .remove("options")
            .unwrap_or_default()
            .split_whitespace()
        {
            if let Some((name, value)) = option
                .trim_start_matches("-c")
                .trim_start_matches("--")
                .split_once('=')
            {
                variables.set(name, Some(value), false)?;
            }
        }
        // The JDBC driver, which is known by this style, always sends its machine's zone. The server ignores it, and reports UTC.
        if startup.get("DateStyle").is_some_and(|style| style == "ISO") {
            startup.remove(TIME_ZONE);
        }
        for (name, value) in startup.iter().filter(|(name, _)| find(name).is_ok()) {
            variables.set(name, Some(value), false)?;
        }
        variables.commit();
        variables.initial = variables.committed.clone();
        Ok(variables)
    }

    /// Its proper name, and its value.
    pub fn get(&self, name: &str) -> Result<(&'static str, &str)> {
        let (name, default, _) = find(name)?;
        let Changed { session, local } = &self.changed;
        Ok(match local.get(name).or(session.get(name)) {
            None if MODES.contains(name) => (name, self.get(&format!("default_{name}"))?.1),
            value => (name, value.map_or(default, |it| it)),
        })
    }

    pub fn all(&self) -> impl Iterator<Item = (&'static str, &str)> {
        ALL.iter().flat_map(|it| self.get(it.0))
    }

    pub fn set(&mut self, name: &str, value: Option<&str>, is_local: bool) -> Result<()> {
        let (name, default, rule) = find(name)?;
        let value = value
            .filter(|value| *name != TIME_ZONE || !value.eq_ignore_ascii_case("local"))
            .or(self.initial.get(name).map(|it| &**it))
            .unwrap_or(default);
        let simplified = |text: &str| {
            text.to_lowercase()
                .replace(|it: char| !it.is_alphanumeric(), "")
        };
        let zone;
        let value = match (rule, &*simplified(value)) {
            (Rule::Fixed(others), it) if it == simplified(default) || others.contains(&it) => {
                default
            }
            (Rule::Fixed(_), _) => bail!(Code::NotSupported.with(format!(
                "{name} is always {default} here, and can't be {value}"
            ))),
            (Rule::Boolean, "on" | "true" | "yes" | "1") => "on",
            (Rule::Boolean, "off" | "false" | "no" | "0") => "off",
            (Rule::Boolean, _) => bail!("{name} must be on or off"),
            (Rule::Isolation, "readcommitted" | "readuncommitted") => default,
            (Rule::Isolation, "repeatableread") => REPEATABLE_READ,
            (Rule::Isolation, _) => bail!(
                Code::NotSupported
                    .with("the isolation levels are READ COMMITTED and REPEATABLE READ")
            ),
            (Rule::Zone, "utc" | "etcutc" | "gmt" | "0" | "0000") => UTC,
            (Rule::Zone, _) => {
                zone = zone_named(value)?;
                zone.iana_name().unwrap_or(UTC)
            }
            (Rule::Duration, _) => duration(value).map(|_| value)?,
            (Rule::Anything, _) => value,
        };
        let (value, Changed { session, local }) = (value.to_owned(), &mut self.changed);
        local.remove(name);
        let values = if is_local || MODES.contains(name) {
            local
        } else {
            session
        };
        values.insert(name, value);
        Ok(())
    }

    pub fn reset(&mut self) {
        self.changed.session = self.initial.clone();
        self.changed.local.retain(|name, _| MODES.contains(name));
    }

    /// From now on, a change of the defaults no longer affects the transaction.
    pub fn begin(&mut self) -> Result<()> {
        for mode in MODES {
            let value = self.get(mode)?.1.to_owned();
            self.changed.local.insert(mode, value);
        }
        Ok(())
    }

    pub fn commit(&mut self) {
        self.committed = std::mem::take(&mut self.changed.session);
        self.roll_back();
    }

    pub fn roll_back(&mut self) {
        self.changed = Changed {
            session: self.committed.clone(),
            local: Values::new(),
        };
        self.savepoints.clear();
    }

    pub fn add_savepoint(&mut self, name: &str) {
        self.savepoints.push((name.into(), self.changed.clone()));
    }

    pub fn release(&mut self, savepoint: &str) -> Result<()> {
        self.savepoints.truncate(self.position_of(savepoint)?);
        Ok(())
    }

    pub fn roll_back_to(&mut self, savepoint: &str) -> Result<()> {
        let position = self.position_of(savepoint)?;
        self.savepoints.truncate(position + 1);
        self.changed = self.savepoints[position].1.clone();
        Ok(())
    }

    fn position_of(&self, savepoint: &str) -> Result<usize> {
        let found = self
            .savepoints
            .iter()
            .rposition(|(name, _)| name == savepoint);
        Ok(found.ok_or_else(|| {
            Code::UnknownSavepoint.with(format!("there is no savepoint {savepoint}"))
        })?)
    }

    /// `None` for UTC.
    pub fn zone(&self) -> Option<&str> {
        Some(self.get(TIME_ZONE).ok()?.1).filter(|zone| *zone != UTC)
    }

    pub fn timeout(&self) -> Option<Duration> {
        duration(self.get(TIMEOUT).ok()?.1)
            .ok()
            .filter(|it| !it.is_zero())
    }

    /// What the client hasn't been told yet.
    pub fn take_changes(&mut self) -> Vec<(&'static str, String)> {
        let current = self.all().take(REPORTED);
        let changed =
            current.filter(|(name, value)| self.reported.get(name).is_none_or(|it| it != value));
        let changes = Vec::from_iter(changed.map(|(name, value)| (name, value.to_owned())));
        self.reported.extend(changes.clone());
        changes
    }
}

fn find(name: &str) -> Result<&'static (&'static str, &'static str, Rule)> {
    let found = ALL.iter().find(|it| it.0.eq_ignore_ascii_case(name));
    Ok(found.ok_or_else(|| Code::UnknownObject.with(format!("there is no setting {name}")))?)
}

/// A plain number means milliseconds.
fn duration(text: &str) -> Result<Duration> {
    text.parse()
        .map(Duration::from_millis)
        .or_else(|_| parse_duration(text))
}
