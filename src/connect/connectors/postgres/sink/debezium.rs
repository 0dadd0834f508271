//! Debezium's JDBC sink: the same sink with other keys, which also takes whole change events.

use std::sync::Arc;

use klamm_connect::{
    ConfigError, Connector, Data, Error, Key, Plugin, Positions, Record, Reporter, Result, Sandbox,
    Settings, Sink, TaskContext, TopicPartition, Value, async_trait,
};
use klamm_value::DELETES_FOLLOW;

use super::keys::{DATE_ORDER, OFFSETS_TABLE, PLACEHOLDER};
use super::{PostgresSink, SINK};

/// Takes the configs of Debezium's JDBC sink, if their URL is one of PostgreSQL.
pub static DEBEZIUM_SINK: Connector = Connector::sink::<EventSink>(Plugin::new(
    "io.debezium.connector.jdbc.JdbcSinkConnector",
    KEYS,
));

#[rustfmt::skip]
const KEYS: &[Key] = &[
    Key::string("connection.url", "The database, as jdbc:postgresql://host:5432/database.").required(),
    Key::string("connection.username", "The role to log in as."),
    Key::password("connection.password", "The role's password."),
    Key::string("collection.name.format", "The table, or schema.table. The default is ${topic}: the record's topic, with _ for each dot."),
    Key::string("table.name.format", "The former name of collection.name.format."),
    Key::boolean("quote.identifiers", "Whether names keep their upper case.").default("false"),
    Key::choice("schema.evolution", &["none", "basic"], "With basic, missing tables and columns are created.").default("none"),
    Key::choice("insert.mode", &["insert", "upsert", "update"], "The statement for a record.").default("insert"),
    Key::choice("primary.key.mode", &["none", "kafka", "record_key", "record_value"], "Where the primary key comes from.").default("none"),
    Key::list("primary.key.fields", "The fields of the primary key, or its column if the key has no fields."),
    Key::boolean("delete.enabled", "Whether deletes and tombstones remove their rows. Otherwise they are skipped.").default("false"),
    Key::list("field.include.list", "The fields that are written. By default, all."),
    Key::integer("batch.size", 0, i32::MAX as i64, "The most records in a transaction.").default("500"),
    DATE_ORDER,
    OFFSETS_TABLE,
    PLACEHOLDER,

    Key::string("field.exclude.list", "Not supported.").only_default(),
    Key::boolean("truncate.enabled", "Truncations are skipped.").default("false").only_default(),
    Key::string("use.time.zone", "Timestamps are written in UTC.").default("UTC").only_default(),
    Key::string("database.time_zone", "The former name of use.time.zone.").default("UTC").only_default(),
    Key::ignored("connection.pool.*"),
    Key::ignored("connection.restart.on.errors"),
    Key::ignored("flush.max.retries"),
    Key::ignored("flush.retry.delay.ms"),
    Key::ignored("hibernate.dialect"),
    Key::ignored("use.reduction.buffer"),
];

/// Keys, and their names in Confluent's sink.
const RENAMED: [(&str, &str); 5] = [
    ("collection.name.format", "table.name.format"),
    ("connection.username", "connection.user"),
    ("field.include.list", "fields.whitelist"),
    ("primary.key.fields", "pk.fields"),
    ("primary.key.mode", "pk.mode"),
];

/// The same settings for Confluent's sink.
pub fn translate(settings: &Settings) -> Result<Settings, ConfigError> {
    let mut config = settings.with_prefix("");
    config.retain(|name, _| SINK.plugin.key(name).is_some_and(|it| it.name == name));
    for (own, other) in RENAMED {
        config.extend(settings.get(own).map(|value| (other.into(), value.into())));
    }
    let evolves = (settings.text("schema.evolution") == "basic").to_string();
    config.extend(["auto.create", "auto.evolve"].map(|key| (key.into(), evolves.clone())));
    if !settings.boolean("quote.identifiers") {
        config.insert("quote.sql.identifiers".into(), "never".into());
    }
    if config
        .get("table.name.format")
        .is_some_and(|it| it.replace("${topic}", "").contains("${"))
    {
        return Err(ConfigError::new(
            "collection.name.format",
            "only the placeholder ${topic} is supported; RegexRouter can shorten the topic",
        ));
    }
    if settings.text("field.include.list").contains(':') {
        return Err(ConfigError::new(
            "field.include.list",
            "the form topic:field isn't supported",
        ));
    }
    SINK.plugin
        .settings(&config)
        .map_err(|mut errors| errors.remove(0))
}

/// A message of the sink, with this connector's keys.
fn reword(message: &str) -> String {
    let evolution =
        ["auto.create is false", "auto.evolve is false"].map(|it| ("schema.evolution is none", it));
    (RENAMED.iter().chain(&evolution)).fold(message.into(), |text, (own, other)| {
        text.replace(other, own)
    })
}

struct Rewording(TaskContext);

#[async_trait]
impl Reporter for Rewording {
    async fn reject(&self, record: &Record, error: Error) -> Result<()> {
        self.0
            .reject(record, Error::data(reword(&error.to_string())))
            .await
    }

    fn warn(&self, message: &str) {
        self.0.warn(message);
    }
}

pub(super) struct EventSink(PostgresSink);

impl EventSink {
    /// Replaces a change event by its row or by a tombstone. Returns whether the record is written.
    fn extract_row(&self, record: &mut Record) -> Result<bool> {
        let (options, value) = (&self.0.options, &record.value.value);
        let skip = |what| {
            options.warnings.about(&record.topic).report(what);
            Ok(false)
        };
        let name = record.value.schema.as_ref().map(|it| it.name());
        let is_event = name.is_some_and(|name| {
            name.map_or(value.get("after").is_some(), |name| {
                name.rsplit('.').next() == Some("Envelope")
            })
        });
        let operation = value.get("op").and_then(Value::as_str).filter(|_| is_event);
        match (operation, value.get("after")) {
            _ if name
                .flatten()
                .is_some_and(|it| it.ends_with("SchemaChangeValue")) =>
            {
                return skip("schema changes are skipped");
            }
            (Some("t"), _)
                if record
                    .headers
                    .iter()
                    .any(|header| header.name == DELETES_FOLLOW) =>
            {
                return Ok(false);
            }
            (Some("t"), _) => return skip("truncations are skipped"),
            (Some("d"), _) => record.value = Data::default(),
            (Some(_), Some(Value::Struct(row))) => record.value = row.clone().into(),
            (Some(_), _) => {
                return Err(Error::data(
                    "the change event has no struct in its field after",
                ));
            }
            (None, _) => {}
        }
        if record.value.value.is_null() && !options.deletes {
            return skip("deletes are skipped, since delete.enabled is false");
        }
        record.topic = record.topic.replace('.', "_").into();
        Ok(true)
    }
}

#[async_trait]
impl Sink for EventSink {
    async fn start(settings: &Settings, context: TaskContext) -> Result<EventSink> {
        let context = context.clone().with_reporter(Arc::new(Rewording(context)));
        let mut sink = PostgresSink::start(&translate(settings)?, context).await?;
        sink.options.takes_events = true;
        Ok(EventSink(sink))
    }

    async fn open(&mut self, partitions: &[TopicPartition]) -> Result<Positions> {
        self.0.open(partitions).await
    }

    async fn put(&mut self, records: Vec<Record>) -> Result<()> {
        let mut rows = Vec::with_capacity(records.len());
        for mut record in records {
            match self.extract_row(&mut record) {
                Ok(is_written) => rows.extend(is_written.then_some(record)),
                Err(error) => self.0.context.reject(&record, error).await?,
            }
        }
        self.0.put(rows).await
    }

    async fn flush(&mut self, positions: &mut Positions) -> Result<()> {
        self.0.flush(positions).await
    }

    async fn close(&mut self, partitions: &[TopicPartition]) -> Result<()> {
        self.0.close(partitions).await
    }

    async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        let errors = match translate(settings) {
            Ok(settings) => PostgresSink::validate(&settings, sandbox).await,
            Err(error) => return vec![error],
        };
        errors
            .iter()
            .map(|it| ConfigError::new(reword(&it.key), reword(&it.message)))
            .collect()
    }

    async fn forget_offsets(
        settings: &Settings,
        partitions: Option<&[TopicPartition]>,
        context: TaskContext,
    ) -> Result<()> {
        PostgresSink::forget_offsets(&translate(settings)?, partitions, context).await
    }
}
