//! The config keys of the PostgreSQL sink, and the [`Options`] that they make.

use klamm_connect::{ConfigError, Key, Settings, Warnings};

use super::fields::Selection;
use super::names::{Naming, TableName};
use super::placeholder::Placeholder;
use super::spelling::Locale;
use super::url;
use crate::postgres::connection::Endpoint;
use crate::postgres::markers;

pub const DATE_ORDER: Key = Key::choice(
    "klamm.date.order",
    &["", "DMY", "MDY"],
    "How a string such as 01/02/2026 is read as a date. If not set, in the server's order and with a warning.",
);
pub const OFFSETS_TABLE: Key = Key::string(
    "klamm.offsets.table",
    "The table where the connector stores its offsets.",
)
.default("klamm_connect_offsets");
pub const PLACEHOLDER: Key = Key::string(
    "unavailable.value.placeholder",
    "What Debezium sends for a large value that hasn't changed. If empty, all values are written \
     as they are.",
)
.default("__debezium_unavailable_value");

#[rustfmt::skip]
pub const KEYS: &[Key] = &[
    // The database
    Key::string("connection.url", "The database, as jdbc:postgresql://host:5432/database.").required(),
    Key::string("connection.user", "The role to log in as."),
    Key::password("connection.password", "The role's password."),
    Key::password("connection.sslpassword", "The password of the client's key."),
    Key::ignored("connection.attempts"),
    Key::ignored("connection.backoff.ms"),
    Key::string("connection.*", "A parameter that could also be in the URL, such as connection.sslmode."),
    Key::choice("dialect.name", &["", "PostgreSqlDatabaseDialect"], "Only PostgreSQL is supported."),
    OFFSETS_TABLE,

    // Tables
    Key::string("table.name.format", "The table, or schema.table. ${topic} stands for the record's topic.").default("${topic}"),
    Key::boolean("klamm.topic.names.schema", "Whether a dot in the topic's name separates a schema from a table.").default("false"),
    Key::choice("quote.sql.identifiers", &["always", "never"], "With `never`, names are folded to lower case.").default("always"),
    Key::boolean("auto.create", "Whether missing tables are created.").default("false"),
    Key::boolean("auto.evolve", "Whether missing columns are added.").default("false"),

    // Rows
    Key::choice("insert.mode", &["insert", "upsert", "update"], "The statement for a record.").default("insert"),
    Key::choice("pk.mode", &["none", "kafka", "record_key", "record_value"], "Where the primary key comes from.").default("none"),
    Key::list("pk.fields", "The fields of the primary key, or its columns if the key has no fields."),
    Key::boolean("delete.enabled", "Whether a tombstone deletes its row.").default("false"),
    Key::list("fields.whitelist", "The fields of the value that are written. By default, all."),
    Key::string("string.output.value.column.name", "The column for a value that is a string.").default("record_value"),
    Key::integer("batch.size", 0, i32::MAX as i64, "The most records in a transaction.").default("3000"),

    // Values
    Key::boolean("replace.null.with.default", "Whether null becomes its field's default. If not set, only where the column can't be null."),
    PLACEHOLDER,
    Key::string("db.timezone", "The zone in which timestamps are written to columns that have none.").default("UTC"),
    DATE_ORDER,
    Key::list("timestamp.fields.list", "Fields whose integers or strings are timestamps."),
    Key::choice("timestamp.precision.mode", &["microseconds", "nanoseconds"], "The unit of those integers.").default("microseconds"),
    Key::boolean("trim.sensitive.log", "Whether errors leave out the database's explanation, which may quote values.").default("false"),

    // Java's other keys
    Key::string("date.timezone", "Dates are never shifted.").default("UTC").only_default(),
    Key::string("date.calendar.system", "Dates are always Gregorian.").default("PROLEPTIC_GREGORIAN").only_default(),
    Key::ignored("max.retries"),
    Key::ignored("retry.backoff.ms"),
    Key::ignored("table.types"),
    Key::ignored("mssql.use.merge.holdlock"),

    // Keys of the JDBC source, which configs of the sink often have
    Key::ignored("mode"),
    Key::ignored("numeric.mapping"),
    Key::ignored("poll.interval.ms"),
    Key::ignored("validate.non.null"),
];

#[derive(Clone, Copy, PartialEq)]
pub enum InsertMode {
    Insert,
    Upsert,
    Update,
}

pub struct Options {
    pub endpoint: Endpoint,
    pub offsets_table: TableName,
    pub naming: Naming,
    pub selection: Selection,
    pub mode: InsertMode,
    pub deletes: bool,
    pub creates_tables: bool,
    pub adds_columns: bool,
    /// Whether all records are taken for rows of another database's table.
    pub takes_events: bool,
    pub batch_size: usize,
    /// `None` replaces null only where the column can't hold it.
    pub replaces_null: Option<bool>,
    pub placeholder: Option<Placeholder>,
    pub locale: Locale,
    pub warnings: Warnings,
    pub hides_values: bool,
}

impl Options {
    pub fn new(settings: &Settings) -> Result<Options, ConfigError> {
        let (endpoint, schema) = url::parse(settings)?;
        let naming = Naming::new(settings, schema)?;
        let mode = match settings.text("insert.mode") {
            "upsert" => InsertMode::Upsert,
            "update" => InsertMode::Update,
            _ => InsertMode::Insert,
        };
        let deletes = settings.boolean("delete.enabled");
        if deletes && settings.text("pk.mode") != "record_key" {
            let message = "must be record_key if delete.enabled is true";
            return Err(ConfigError::new("pk.mode", message));
        }
        if mode != InsertMode::Insert && settings.text("pk.mode") == "none" {
            let message = "must be kafka, record_key or record_value unless insert.mode is insert";
            return Err(ConfigError::new("pk.mode", message));
        }
        let placeholder = markers::placeholder(settings)?;
        Ok(Options {
            endpoint,
            offsets_table: (naming.configured(settings.text("klamm.offsets.table")))
                .map_err(|error| ConfigError::new("klamm.offsets.table", error))?,
            naming,
            selection: Selection::new(settings)?,
            mode,
            deletes,
            creates_tables: settings.boolean("auto.create"),
            adds_columns: settings.boolean("auto.evolve"),
            takes_events: false,
            batch_size: settings.integer::<usize>("batch.size").max(1),
            replaces_null: settings.text("replace.null.with.default").parse().ok(),
            placeholder: (!placeholder.is_empty()).then(|| Placeholder::new(placeholder)),
            locale: Locale::new(settings)?,
            warnings: Warnings::default(),
            hides_values: settings.boolean("trim.sensitive.log"),
        })
    }

    /// Whether the tables are copies that the sink may change.
    pub fn follows_migrations(&self) -> bool {
        self.adds_columns && self.deletes && self.mode == InsertMode::Upsert
    }
}
