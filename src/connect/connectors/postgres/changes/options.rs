//! [`Options`]: the settings in the form in which they are used.

use std::time::Duration;

use klamm_connect::{ConfigError, Properties, Result, Settings, Text};
use klamm_transforms::Pattern;

use super::keys::{EXACT, UNICODE_TOPICS};
use super::masks::Masks;
use super::names::{self, Adjustment, Filter};
use super::types::Modes;
use crate::postgres::connection::{Endpoint, Tls};

/// Stands for "no limit", and can still be added to the time.
pub const FOREVER: Duration = Duration::from_secs(10 * 365 * 86_400);
/// PostgreSQL truncates longer names.
const NAME_BYTES_MAX: usize = 63;
/// Larger batches only take more memory, since the runtime commits several at once.
const BATCH_RECORDS_MAX: usize = 512;

pub struct Options {
    pub endpoint: Endpoint,
    pub prefix: Text,
    delimiter: String,
    escapes_topics: bool,
    pub heartbeat_topic: Text,
    pub transaction_topic: Text,
    pub slot: String,
    pub slot_fails_over: bool,
    pub takes_slot_over: bool,
    pub publication: String,
    pub publication_mode: PublicationMode,
    pub publishes_via_root: bool,
    pub status_interval: Duration,
    schemas: Filter,
    tables: Filter,
    snapshot_tables: Filter,
    pub columns: Filter,
    pub message_prefixes: Filter,
    /// For `schema.table.column`, in the order of the key's fields.
    pub key_columns: Vec<Pattern>,
    skipped_operations: Vec<String>,
    pub skips_unchanged: bool,
    pub snapshot_mode: SnapshotMode,
    /// `klamm.exact`, if it is set.
    pub exact: Option<bool>,
    /// Whether a connector that doesn't set it may copy tables again, since the config asks for nothing else.
    pub may_copy: bool,
    pub modes: Modes,
    pub schema_names: Adjustment,
    pub field_names: Adjustment,
    pub on_bad_value: OnFailure,
    pub on_bad_row: OnFailure,
    pub has_tombstones: bool,
    pub has_transaction_events: bool,
    pub has_context_headers: bool,
    pub heartbeat_interval: Option<Duration>,
    pub heartbeat_query: Option<String>,
    pub batch_records: usize,
    /// As `schema.table`.
    pub signal_table: Option<String>,
    pub reads_signal_table: bool,
    pub signal_topic: Option<String>,
    pub signal_interval: Duration,
    pub masks: Masks,
    pub chunk_rows: usize,
}

#[derive(Clone, Copy, PartialEq)]
pub enum PublicationMode {
    AllTables,
    Filtered,
    NoTables,
    Disabled,
}

#[derive(Clone, Copy, PartialEq)]
pub enum SnapshotMode {
    Initial,
    InitialOnly,
    Always,
    WhenNeeded,
    Never,
}

#[derive(Clone, Copy, PartialEq)]
pub enum OnFailure {
    Fail,
    Warn,
    Skip,
}

impl Options {
    pub fn new(settings: &Settings) -> Result<Options, ConfigError> {
        let (prefix, delimiter) = (prefix(settings)?, topic_part(settings, "topic.delimiter")?);
        let heartbeat_topic = match topic_part(settings, "topic.heartbeat.name")? {
            "" => [topic_part(settings, "topic.heartbeat.prefix")?, prefix].join(delimiter),
            name => name.into(),
        };
        let endpoint = endpoint(settings);
        let mut options = Options {
            prefix: prefix.into(),
            delimiter: delimiter.into(),
            escapes_topics: settings.text("topic.naming.strategy") == UNICODE_TOPICS,
            heartbeat_topic: heartbeat_topic.into(),
            transaction_topic: [prefix, topic_part(settings, "topic.transaction")?]
                .join(delimiter)
                .into(),
            slot: slot(settings)?,
            slot_fails_over: settings.boolean("slot.failover"),
            takes_slot_over: settings.boolean("klamm.slot.take.over"),
            publication: publication(settings)?,
            publication_mode: match settings.text("publication.autocreate.mode") {
                "all_tables" => PublicationMode::AllTables,
                "filtered" => PublicationMode::Filtered,
                "no_tables" => PublicationMode::NoTables,
                _ => PublicationMode::Disabled,
            },
            publishes_via_root: settings.boolean("publish.via.partition.root"),
            // Each status update asks for an answer, so that a healthy server is never silent for too long.
            status_interval: settings
                .duration_ms("status.update.interval.ms")
                .min(endpoint.timeout / 3),
            endpoint,
            schemas: Filter::of(settings, "schema")?,
            tables: Filter::of(settings, "table")?,
            snapshot_tables: Filter::including(settings, "snapshot.include.collection.list")?,
            columns: Filter::of(settings, "column")?,
            message_prefixes: Filter::of(settings, "message.prefix")?,
            key_columns: key_columns(settings)?,
            skipped_operations: skipped_operations(settings)?,
            skips_unchanged: settings.boolean("skip.messages.without.change"),
            snapshot_mode: match settings.text("snapshot.mode") {
                "initial" | "exported" => SnapshotMode::Initial,
                "initial_only" => SnapshotMode::InitialOnly,
                "always" => SnapshotMode::Always,
                "when_needed" => SnapshotMode::WhenNeeded,
                _ => SnapshotMode::Never,
            },
            exact: settings.text(EXACT).parse().ok(),
            may_copy: settings.is_defaulted("skipped.operations"),
            modes: Modes::new(settings)?,
            schema_names: adjustment(settings.text("schema.name.adjustment.mode")),
            field_names: match settings.text("field.name.adjustment.mode") {
                "none" if settings.boolean("sanitize.field.names") => Adjustment::Avro,
                mode => adjustment(mode),
            },
            on_bad_value: on_failure(choice(
                settings,
                "event.converting.failure.handling.mode",
                "fail",
            )),
            on_bad_row: on_failure(settings.text("event.processing.failure.handling.mode")),
            has_tombstones: settings.boolean("tombstones.on.delete"),
            has_transaction_events: settings.boolean("provide.transaction.metadata"),
            has_context_headers: settings.boolean("extended.headers.enabled"),
            heartbeat_interval: Some(settings.duration_ms("heartbeat.interval.ms"))
                .filter(|it| !it.is_zero()),
            heartbeat_query: settings.get("heartbeat.action.query").map(Into::into),
            batch_records: BATCH_RECORDS_MAX.min(settings.integer("max.batch.size")),
            signal_table: settings
                .get("signal.data.collection")
                .map(|it| it.replace('"', "")),
            reads_signal_table: has_channel(settings, "source")?,
            signal_topic: has_channel(settings, "kafka")?.then(|| {
                settings
                    .get("signal.kafka.topic")
                    .map_or(format!("{prefix}-signal"), Into::into)
            }),
            signal_interval: settings.duration_ms("signal.poll.interval.ms"),
            masks: Masks::new(settings)?,
            chunk_rows: settings.integer("incremental.snapshot.chunk.size"),
        };
        let has_all_rows = !matches!(
            options.snapshot_mode,
            SnapshotMode::Never | SnapshotMode::InitialOnly
        ) && !["c", "u", "d"]
            .iter()
            .any(|operation| options.skips(operation));
        options.may_copy &= has_all_rows;
        match options.is_exact() && !has_all_rows {
            true => Err(ConfigError::new(
                EXACT,
                "needs a snapshot.mode with both a snapshot and changes, and none of c, u and d in skipped.operations",
            )),
            false => Ok(options),
        }
    }

    /// Whether the task fails rather than let a topic differ from its table.
    pub fn is_exact(&self) -> bool {
        self.exact == Some(true)
    }

    /// Identifies the connector's only offset.
    pub fn partition(&self) -> Properties {
        Properties::from([("server".into(), (*self.prefix).into())])
    }

    /// Whether changes are read at all.
    pub fn streams(&self) -> bool {
        self.snapshot_mode != SnapshotMode::InitialOnly
    }

    /// Whether events with this `op` are left out.
    pub fn skips(&self, operation: &str) -> bool {
        self.skipped_operations.iter().any(|it| it == operation)
    }

    /// Whether the table's changes are read. PostGIS's table of coordinate systems is a system table too.
    pub fn captures(&self, schema: &str, table: &str) -> Result<bool> {
        let is_system = schema.starts_with("pg_")
            || schema == "information_schema"
            || table == "spatial_ref_sys";
        let name = format!("{schema}.{table}");
        Ok(self.is_signal_table(&name)
            || !is_system && self.schemas.includes(schema)? && self.tables.includes(&name)?)
    }

    pub fn is_signal_table(&self, full_name: &str) -> bool {
        self.signal_table.as_deref() == Some(full_name)
    }

    /// Whether a snapshot reads the table's rows.
    pub fn snapshots(&self, schema: &str, table: &str) -> Result<bool> {
        let name = format!("{schema}.{table}");
        Ok(!self.is_signal_table(&name)
            && self.captures(schema, table)?
            && self.snapshot_tables.includes(&name)?)
    }

    pub fn topic(&self, schema: &str, table: &str) -> String {
        let name = [&self.prefix, schema, table].join(&self.delimiter);
        match self.escapes_topics {
            true => names::topic(&names::escaped(&name)),
            false => names::topic(&name),
        }
    }
}

/// The value of a key whose default is another one with `klamm.exact=true`.
pub fn choice<'a>(settings: &'a Settings, key: &str, if_exact: &'a str) -> &'a str {
    match settings.is_defaulted(key) && settings.text(EXACT) == "true" {
        true => if_exact,
        false => settings.text(key),
    }
}

fn endpoint(settings: &Settings) -> Endpoint {
    let get = |key| settings.get(key).map(String::from);
    Endpoint {
        host: settings.text("database.hostname").into(),
        port: settings.integer("database.port"),
        database: settings.text("database.dbname").into(),
        user: settings.text("database.user").into(),
        password: get("database.password"),
        tls: Tls {
            mode: settings
                .text("database.sslmode")
                .parse()
                .expect("the key's choices are the modes"),
            root_certificate: get("database.sslrootcert"),
            certificate: get("database.sslcert"),
            key: get("database.sslkey"),
            key_password: get("database.sslpassword"),
        },
        timeout: Some(settings.duration_ms("database.query.timeout.ms"))
            .filter(|it| !it.is_zero())
            .unwrap_or(FOREVER),
    }
}

fn has_channel(settings: &Settings, name: &str) -> Result<bool, ConfigError> {
    const KEY: &str = "signal.enabled.channels";
    let mut channels = settings.list(KEY).map(str::to_lowercase);
    match channels.all(|it| it == "source" || it == "kafka") {
        true => Ok(settings.list(KEY).any(|it| it.eq_ignore_ascii_case(name))),
        false => Err(ConfigError::new(KEY, "only source and kafka are supported")),
    }
}

fn prefix(settings: &Settings) -> Result<&str, ConfigError> {
    let keys = ["topic.prefix", "database.server.name"];
    match keys.iter().find(|key| settings.get(key).is_some()) {
        Some(key) => topic_part(settings, key),
        None => Err(ConfigError::new(keys[0], "this key is required")),
    }
}

fn topic_part<'a>(settings: &'a Settings, key: &str) -> Result<&'a str, ConfigError> {
    let part = Some(settings.text(key)).filter(|it| it.chars().all(names::is_topic_character));
    part.ok_or_else(|| {
        ConfigError::new(
            key,
            "may only contain ASCII letters, digits, '.', '_' and '-'",
        )
    })
}

fn slot(settings: &Settings) -> Result<String, ConfigError> {
    let name = settings.text("slot.name");
    let is_valid = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_');
    match (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_valid) {
        true => Ok(name.into()),
        false => Err(ConfigError::new(
            "slot.name",
            "must be 1 to 63 lower-case letters, digits and underscores",
        )),
    }
}

fn publication(settings: &Settings) -> Result<String, ConfigError> {
    let name = settings.text("publication.name");
    match (1..=NAME_BYTES_MAX).contains(&name.len()) {
        true => Ok(name.into()),
        false => Err(ConfigError::new(
            "publication.name",
            "must have 1 to 63 bytes",
        )),
    }
}

fn key_columns(settings: &Settings) -> Result<Vec<Pattern>, ConfigError> {
    const KEY: &str = "message.key.columns";
    let mut patterns = Vec::new();
    for entry in settings
        .text(KEY)
        .split(';')
        .filter(|it| !it.trim().is_empty())
    {
        let malformed = || ConfigError::new(KEY, "must have the form schema.table:column,column;…");
        let (table, columns) = entry.split_once(':').ok_or_else(malformed)?;
        for column in columns.split(',') {
            patterns.push(names::pattern(
                KEY,
                &format!("{}\\.{}", table.trim(), column.trim()),
            )?);
        }
    }
    Ok(patterns)
}

fn skipped_operations(settings: &Settings) -> Result<Vec<String>, ConfigError> {
    let operations: Vec<_> = settings
        .list("skipped.operations")
        .map(str::to_lowercase)
        .collect();
    match operations == ["none"]
        || operations
            .iter()
            .all(|it| ["c", "u", "d", "t"].contains(&it.as_str()))
    {
        true => Ok(operations),
        false => Err(ConfigError::new(
            "skipped.operations",
            "must be none, or a list of c, u, d and t",
        )),
    }
}

fn adjustment(mode: &str) -> Adjustment {
    match mode {
        "avro" => Adjustment::Avro,
        "avro_unicode" => Adjustment::AvroUnicode,
        _ => Adjustment::None,
    }
}

fn on_failure(mode: &str) -> OnFailure {
    match mode {
        "fail" => OnFailure::Fail,
        "warn" => OnFailure::Warn,
        _ => OnFailure::Skip,
    }
}
