//! Debezium's signals: an id, a type and JSON data, in the table `signal.data.collection` or in `signal.kafka.topic`.

use std::collections::HashSet;

use klamm_connect::{Error, Result, Value};
use serde::Deserialize;

use super::super::catalog::{self, Listed};
use super::super::names;
use super::super::pgoutput::Cell;
use super::super::published::Published;
use super::super::server::Server;
use super::backlog::{Backlog, Request};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
struct Arguments {
    #[serde(rename = "type")]
    kind: Option<String>,
    data_collections: Vec<String>,
    additional_conditions: Vec<Condition>,
    /// The former spelling, for all tables.
    additional_condition: Option<String>,
    /// It only changes the order of the rows.
    #[serde(rename = "surrogate-key")]
    _surrogate_key: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Condition {
    data_collection: String,
    filter: String,
}

/// Follows a row of the table.
pub async fn receive(server: &mut Server, backlog: &mut Backlog, row: &[Cell]) -> Result<()> {
    let [id, kind, data] = [0, 1, 2].map(|index| match row.get(index) {
        Some(Cell::Text(text)) => text.trim(),
        _ => "",
    });
    follow(server, backlog, [id, kind, data]).await
}

/// Follows the topic's new records. Several connectors can share it, since a record's key is the `topic.prefix` of one.
pub async fn poll(server: &mut Server, backlog: &mut Backlog) -> Result<()> {
    let options = server.options.clone();
    let Some(topic) = &options.signal_topic else {
        return Ok(());
    };
    for record in server
        .context
        .read_topic(topic, &mut backlog.positions)
        .await?
    {
        let signal = match (&record.key.value, &record.value.value) {
            (Value::Bytes(key), Value::Bytes(json)) if key == options.prefix.as_bytes() => {
                serde_json::from_slice::<serde_json::Value>(json)
                    .map_err(|error| format!("it isn't JSON: {error}"))
            }
            (_, Value::Null) => continue,
            _ => Err(format!("its key isn't {}", options.prefix)),
        };
        match signal {
            Ok(signal) => {
                let [id, kind] = ["id", "type"].map(|it| signal[it].as_str().unwrap_or_default());
                let data = signal
                    .get("data")
                    .map(ToString::to_string)
                    .unwrap_or_default();
                follow(server, backlog, [id, kind, &data]).await?;
            }
            Err(cause) => server
                .context
                .warn(&format!("a signal in {topic} is ignored: {cause}")),
        }
    }
    Ok(())
}

/// A faulty signal is only warned of, since nobody could take it out of the log again.
async fn follow(
    server: &mut Server,
    backlog: &mut Backlog,
    [id, kind, data]: [&str; 3],
) -> Result<()> {
    let mut outcome = Ok(());
    match kind {
        "execute-snapshot" | "stop-snapshot" => {
            let tables = catalog::list(&mut server.connection).await?;
            let published = Published::read(&mut server.connection, &server.options).await?;
            let captured = published.tables(&server.options, &tables, |it| {
                server.options.captures(&it.schema, &it.name)
            })?;
            let tables = Tables {
                all: tables,
                captured,
            };
            outcome = Arguments::parse(data).and_then(|arguments| match kind {
                "execute-snapshot" => arguments.execute(&tables, backlog),
                _ => arguments.stop(&tables, backlog),
            });
        }
        "pause-snapshot" => backlog.is_paused = true,
        "resume-snapshot" => backlog.is_paused = false,
        "log" => server.context.warn(&format!("signal {id:?}: {data:?}")),
        // Debezium's own watermarks.
        "snapshot-window-open" | "snapshot-window-close" => {}
        _ => outcome = Err(Error::data(format!("its type {kind:?} is unknown"))),
    }
    backlog.is_paused &= !backlog.requests.is_empty();
    if let Err(error) = outcome {
        server
            .context
            .warn(&format!("the signal {id:?} is ignored: {error}"));
    }
    Ok(())
}

struct Tables {
    all: Vec<Listed>,
    /// Those that have topics.
    captured: Vec<Listed>,
}

impl Tables {
    /// The OIDs of the captured tables that a regular expression names, or that are partitions of those.
    fn matching(&self, expression: &str) -> Result<Vec<u32>> {
        let unquoted = expression.replace('"', "");
        let pattern = names::pattern("data-collections", &unquoted)?;
        let mut named = HashSet::new();
        for table in &self.all {
            let name = format!("{}.{}", table.schema, table.name);
            if name == unquoted || pattern.matches(&name)? {
                named.insert(table.oid);
            }
        }
        let is_named = |it: &&Listed| it.lineage().any(|oid| named.contains(oid));
        match Vec::from_iter(self.captured.iter().filter(is_named).map(|it| it.oid)) {
            none if none.is_empty() => Err(Error::data(format!(
                "{expression:?} matches no schema.table that the connector reads"
            ))),
            oids => Ok(oids),
        }
    }
}

impl Arguments {
    fn parse(data: &str) -> Result<Arguments> {
        let json = if data.is_empty() { "{}" } else { data };
        let arguments: Arguments = serde_json::from_str(json).map_err(Error::data)?;
        match &arguments.kind {
            Some(kind) if !kind.eq_ignore_ascii_case("incremental") => {
                Err(Error::data("only incremental snapshots are supported"))
            }
            _ => Ok(arguments),
        }
    }

    fn tables(&self, tables: &Tables) -> Result<Vec<u32>> {
        let lists = self.data_collections.iter().map(|it| tables.matching(it));
        Ok(lists.collect::<Result<Vec<_>>>()?.concat())
    }

    fn execute(&self, tables: &Tables, backlog: &mut Backlog) -> Result<()> {
        if self.data_collections.is_empty() {
            return Err(Error::data("it has no data-collections"));
        }
        let mut filters = Vec::new();
        for condition in &self.additional_conditions {
            filters.push((
                tables.matching(&condition.data_collection)?,
                &condition.filter,
            ));
        }
        for table in self.tables(tables)? {
            let own = filters.iter().find(|(oids, _)| oids.contains(&table));
            let filter = own.map(|it| it.1).or(self.additional_condition.as_ref());
            let request = Request {
                table,
                filter: filter.filter(|it| !it.trim().is_empty()).cloned(),
                end: None,
                cursor: None,
            };
            if !backlog.requests.contains(&request) {
                backlog.requests.push_back(request);
            }
        }
        Ok(())
    }

    /// Without tables, it stops all.
    fn stop(&self, tables: &Tables, backlog: &mut Backlog) -> Result<()> {
        let stopped = self.tables(tables)?;
        backlog
            .requests
            .retain(|it| !stopped.is_empty() && !stopped.contains(&it.table));
        Ok(())
    }
}
