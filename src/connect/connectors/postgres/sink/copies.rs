//! [`Copies`]: a sink's tables, as a comparison with their originals needs them.

use jiff::tz::TimeZone;
use klamm_connect::{Error, Plugin, Result, Sandbox, Settings};

use super::keys::{InsertMode, Options};
use super::{DEBEZIUM_SINK, debezium};
use crate::postgres::connection::Connection;

pub struct Copies(Options);

impl Copies {
    /// `plugin` is that of one of the two sinks.
    pub fn new(plugin: &Plugin, settings: &Settings) -> Result<Copies> {
        let copies = Copies::of_any(plugin, settings)?;
        match copies.0.mode == InsertMode::Upsert && copies.0.deletes {
            true => Ok(copies),
            false => Err(Error::data(
                "its tables aren't copies, which need insert.mode=upsert and delete.enabled=true",
            )),
        }
    }

    /// Also for a sink that only adds rows.
    pub fn of_any(plugin: &Plugin, settings: &Settings) -> Result<Copies> {
        let takes_events = plugin.class == DEBEZIUM_SINK.plugin.class;
        let mut options = match takes_events {
            true => Options::new(&debezium::translate(settings)?)?,
            false => Options::new(settings)?,
        };
        options.takes_events = takes_events;
        Ok(Copies(options))
    }

    pub fn database(&self) -> &str {
        &self.0.endpoint.database
    }

    /// The name in SQL of the table for a topic.
    pub fn table(&self, topic: &str) -> Result<String> {
        let topic = if self.0.takes_events {
            &topic.replace('.', "_")
        } else {
            topic
        };
        Ok(self.0.naming.table(topic)?.to_string())
    }

    /// The name of a field's column. `None` if the field isn't written.
    pub fn column(&self, field: &str, is_key: bool) -> Result<Option<String>> {
        let name = self.0.naming.name(field)?;
        Ok((is_key || self.0.selection.allows(field)).then(|| name.as_str().into()))
    }

    /// Whether a `timestamp` column gets another time of day than the record has.
    pub fn shifts_timestamps(&self) -> bool {
        self.0.locale.zone != TimeZone::UTC && self.0.locale.zone.iana_name() != Some("UTC")
    }

    pub async fn connect(&self, sandbox: &Sandbox) -> Result<Connection> {
        Connection::open(&self.0.endpoint, sandbox).await
    }
}
