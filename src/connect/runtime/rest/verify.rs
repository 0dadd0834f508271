//! Compares the tables of a PostgreSQL source with the copies that a PostgreSQL sink keeps.
//!
//! It runs here, since only the nodes know the passwords. The client drives it in short steps, and keeps its state. It shows
//! rows of both databases, so the caller needs the right to change both connectors.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::call::{event, no_connector};
use super::{Answer, Call, bad_request, body, ok};
use crate::config::{CLASS, ConnectorConfig, Role};
use crate::offsets;
use crate::secrets::Redactor;
use crate::state::{Connector, Kind};
use crate::task::{Owner, client_error};
use klamm_connect::{Config, Data, Error, Record, Result, TaskContext};
use klamm_connectors::postgres::verify::{self, Comparison, Key, TableName};
use klamm_model::Isolation;
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_transforms::Chain;
use klamm_web::HttpError;

/// The only transform that may choose the topic.
const ROUTER: &str = "RegexRouter";
/// The transforms that leave the keys and the columns of rows as they are.
const HARMLESS: [&str; 6] = [
    "ExtractNewRecordState",
    "UnwrapFromEnvelope",
    "InsertField$Value",
    "InsertHeader",
    "DropHeaders",
    ROUTER,
];

/// A table and its copy.
#[derive(Serialize)]
struct Pair {
    source: String,
    sink: String,
    table: TableName,
    topic: String,
    /// Its name in SQL.
    copy: String,
    /// Why the two can't be compared.
    obstacle: Option<String>,
}

/// What a connector has to do with copies.
#[derive(Serialize)]
struct Copies {
    copies: Vec<Pair>,
    /// The topics that a sink copies, but for which no source reads a table.
    orphans: BTreeSet<String>,
    /// Why other connectors' tables aren't known.
    obstacles: Vec<String>,
}

#[derive(Deserialize)]
struct Request {
    source: String,
    table: TableName,
    #[serde(default)]
    ignored_columns: Vec<String>,
    step: Step,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Step {
    /// The ranges after this key.
    Compare(Option<Key>),
    Differences(Vec<Key>),
    Repair(Vec<Key>),
    /// `None` begins. The answer is the next state, or null once the copy has all that had happened by then.
    Drain(Option<Drain>),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Drain {
    /// The source has yet to pass this position of its database's log.
    Source(u64),
    /// The sink has yet to reach these offsets of the topic's partitions.
    Sink(Vec<(i32, i64)>),
}

/// One of the two connectors.
struct End {
    config: Arc<ConnectorConfig>,
    owner: Owner,
    redactor: Redactor,
}

impl Call<'_> {
    /// The pairs in which a connector is the source or the sink.
    pub(super) async fn list_copies(&self, name: &str) -> Answer {
        ok(json!(self.copies(name).await?))
    }

    async fn copies(&self, name: &str) -> Result<Copies, HttpError> {
        let connector = self.manage(name, no_connector).await?;
        let own = self.end(&connector).await?;
        let is_source = verify::is_source(own.config.connector);
        if !is_source && !verify::is_sink(own.config.connector) {
            return Err(bad_request(format!(
                "Connector {name} is neither a source nor a sink for PostgreSQL"
            )));
        }
        let (state, mut pairs, mut obstacles) =
            (self.worker.store.current().await?, Vec::new(), Vec::new());
        let mut orphans = self.topics_of(&own, "");
        let kind = if is_source { Kind::Sink } else { Kind::Source };
        for (other_name, other) in state
            .connectors
            .iter()
            .filter(|(_, other)| other.kind == kind)
        {
            if !is_for_databases(other) || !self.may_manage(other) {
                continue;
            }
            let found = async {
                let other = self.end(other).await?;
                if is_source {
                    orphans.extend(
                        self.topics_of(&other, &verify::topic_prefix(&own.config.settings)),
                    );
                    self.pairs(&own, &other).await
                } else {
                    self.pairs(&other, &own).await
                }
            };
            match found.await {
                Ok(found) => pairs.extend(found),
                Err(error) => obstacles.push(format!("connector {other_name}: {}", error.message)),
            }
        }
        note_shared_copies(&mut pairs);
        for pair in &pairs {
            orphans.remove(&pair.topic);
        }
        Ok(Copies {
            copies: pairs,
            orphans,
            obstacles,
        })
    }

    /// The topics with this prefix that the connector reads, if it is a sink for PostgreSQL.
    fn topics_of(&self, end: &End, prefix: &str) -> BTreeSet<String> {
        let (Role::Sink(sink), true) = (&end.config.role, verify::is_sink(end.config.connector))
        else {
            return BTreeSet::new();
        };
        let image = self.worker.host.image();
        let names = image.topics().map(|topic| topic.name.as_str());
        names
            .filter(|name| name.starts_with(prefix) && sink.topics.include(name))
            .map(Into::into)
            .collect()
    }

    /// The rows of another topic would look like leftovers, and a repair would delete them.
    async fn check_only_writer(&self, sink: &End, pair: &Pair) -> Result<(), HttpError> {
        let state = self.worker.store.current().await?;
        let image = self.worker.host.image();
        let database = |end: &End| {
            verify::database_of((&end.config.connector.plugin, &end.config.settings)).ok()
        };
        for (name, connector) in state
            .connectors
            .iter()
            .filter(|(_, other)| other.kind == Kind::Sink && is_for_databases(other))
        {
            let Ok(other) = self.end(connector).await else {
                continue;
            };
            if !verify::is_sink(other.config.connector) || database(&other) != database(sink) {
                continue;
            }
            let topics = image.topics().map(|topic| topic.name.as_str());
            let tables = tables_of(&other.config, topics)
                .map_err(|error| failure([sink, &other], &error))?;
            if tables
                .iter()
                .any(|(topic, table)| *table == pair.copy && *topic != pair.topic)
            {
                return Err(bad_request(format!(
                    "connector {name} writes another topic to a table {} too",
                    pair.copy
                )));
            }
        }
        Ok(())
    }

    /// `name` is the sink's.
    pub(super) async fn verify(&self, name: &str) -> Answer {
        let request: Request = body::parse(self.body)?;
        let sink = self.end(&*self.manage(name, no_connector).await?).await?;
        let source = self
            .end(&*self.manage(&request.source, no_connector).await?)
            .await?;
        let pairs = match request.step {
            // Another source may write to the same topic.
            Step::Repair(_) => self.copies(name).await?.copies,
            _ => self.pairs(&source, &sink).await?,
        };
        let pair = pairs
            .into_iter()
            .find(|pair| pair.source == request.source && pair.table == request.table);
        let pair =
            pair.ok_or_else(|| bad_request(format!("Connector {name} doesn't copy this table")))?;
        if let Some(obstacle) = pair.obstacle {
            return Err(bad_request(obstacle));
        }
        let Request {
            step,
            ignored_columns,
            ..
        } = request;
        ok(match step {
            Step::Drain(state) => json!(self.drain(&source, &sink, &pair, state).await?),
            Step::Repair(ref keys) => {
                self.check_only_writer(&sink, &pair).await?;
                let event = event(
                    "repair_copy",
                    name,
                    json!({ "table": pair.copy, "rows": keys.len() }),
                );
                self.audited(
                    event,
                    self.take_step(&source, &sink, pair, ignored_columns, step),
                )
                .await?
            }
            _ => {
                self.take_step(&source, &sink, pair, ignored_columns, step)
                    .await?
            }
        })
    }

    async fn take_step(
        &self,
        source: &End,
        sink: &End,
        pair: Pair,
        ignored: Vec<String>,
        step: Step,
    ) -> Result<Value, HttpError> {
        let (context, configs) = (
            self.context(source),
            [source, sink].map(|end| end.config.clone()),
        );
        let work = async move {
            let [source, sink] = &configs;
            let sink = (&sink.connector.plugin, &sink.settings);
            let mut comparison = Comparison::open(
                &source.settings,
                sink,
                (&pair.table, &pair.copy),
                &ignored,
                context,
            )
            .await?;
            Ok(match step {
                Step::Compare(after) => json!(comparison.compare(after).await?),
                Step::Differences(keys) => json!(comparison.differences(&keys).await?),
                Step::Repair(keys) => json!(comparison.repair(&keys).await?),
                Step::Drain(_) => Value::Null,
            })
        };
        let outcome = self.run_job(Box::new(|| Box::pin(work))).await?;
        outcome.map_err(|error| failure([source, sink], &error))
    }

    async fn drain(
        &self,
        source: &End,
        sink: &End,
        pair: &Pair,
        state: Option<Drain>,
    ) -> Result<Option<Drain>, HttpError> {
        let (host, failed) = (&self.worker.host, |error| failure([source, sink], &error));
        Ok(match state {
            None => {
                let (config, context) = (source.config.clone(), self.context(source));
                let work = async move { verify::log_end(&config.settings, context).await };
                Some(Drain::Source(
                    self.run_job(Box::new(|| Box::pin(work)))
                        .await?
                        .map_err(failed)?,
                ))
            }
            Some(Drain::Source(position)) => {
                let entries = offsets::read(host, &source.config, &source.owner)
                    .await
                    .map_err(failed)?;
                let offsets = entries
                    .into_iter()
                    .filter_map(|entry| Some((entry.partition, entry.offset?)));
                match verify::has_passed(
                    &source.config.settings,
                    &offsets.collect(),
                    &pair.table,
                    position,
                )
                .map_err(failed)?
                {
                    true => Some(Drain::Sink(self.ends(&pair.topic).await.map_err(failed)?)),
                    false => state,
                }
            }
            Some(Drain::Sink(mut ends)) => {
                if let Role::Sink(config) = &sink.config.role {
                    let committed = host
                        .broker
                        .client
                        .admin()
                        .group_offsets(&config.group)
                        .await;
                    let committed: HashMap<_, _> = committed
                        .map_err(client_error)
                        .map_err(failed)?
                        .into_iter()
                        .collect();
                    ends.retain(|(partition, end)| {
                        committed
                            .get(&(pair.topic.clone(), *partition))
                            .map_or(0, |offset| offset.0)
                            < *end
                    });
                }
                (!ends.is_empty()).then_some(Drain::Sink(ends))
            }
        })
    }

    /// With open transactions, since the source's offsets may be visible a moment before its records are.
    async fn ends(&self, topic: &str) -> Result<Vec<(i32, i64)>> {
        let host = &self.worker.host;
        if host.current_image().await?.topic_by_name(topic).is_none() {
            return Ok(Vec::new());
        }
        let admin = host
            .broker
            .client
            .admin()
            .with_isolation(Isolation::ReadUncommitted);
        let ends = admin
            .list_offsets(topic, LATEST_TIMESTAMP)
            .await
            .map_err(client_error)?;
        Ok(ends
            .into_iter()
            .map(|(partition, end)| (partition, end.0))
            .collect())
    }

    /// The source's tables that the sink copies.
    async fn pairs(&self, source: &End, sink: &End) -> Result<Vec<Pair>, HttpError> {
        if !verify::is_source(source.config.connector) || !verify::is_sink(sink.config.connector) {
            return Ok(Vec::new());
        }
        let (context, configs) = (
            self.context(source),
            [source, sink].map(|end| end.config.clone()),
        );
        let work = async move {
            let [source, sink] = &configs;
            pairs_of(
                source,
                sink,
                verify::topics(&source.settings, context).await?,
            )
        };
        let outcome = self.run_job(Box::new(|| Box::pin(work))).await?;
        outcome.map_err(|error| failure([source, sink], &error))
    }

    async fn end(&self, connector: &Connector) -> Result<End, HttpError> {
        let (config, redactor) = self.parse(connector).await?;
        let (config, owner) = (Arc::new(config), connector.owner.clone());
        Ok(End {
            config,
            owner,
            redactor,
        })
    }

    fn context(&self, source: &End) -> TaskContext {
        TaskContext::new(&source.config.name, self.worker.host.sandbox.clone())
    }
}

fn pairs_of(
    source: &ConnectorConfig,
    sink: &ConnectorConfig,
    topics: Vec<(TableName, String)>,
) -> Result<Vec<Pair>> {
    let Role::Sink(of_sink) = &sink.role else {
        return Ok(Vec::new());
    };
    let ((mut before, first), (mut after, second)) =
        (routers(&source.transforms)?, routers(&sink.transforms)?);
    let unknown = first
        .or(second)
        .map(|class| format!("what the transform {class} makes of its rows isn't known"));
    let mut pairs = Vec::new();
    for (table, topic) in topics {
        let topic = route(&mut before, &topic)?;
        if of_sink.topics.include(&topic) {
            let copy = verify::copy_of(
                (&sink.connector.plugin, &sink.settings),
                &route(&mut after, &topic)?,
            );
            pairs.push(Pair {
                source: source.name.to_string(),
                sink: sink.name.to_string(),
                obstacle: copy
                    .as_ref()
                    .err()
                    .map(Error::to_string)
                    .or(unknown.clone()),
                copy: copy.unwrap_or_default(),
                table,
                topic,
            });
        }
    }
    Ok(pairs)
}

/// Those of the topics that a sink reads, each with its table.
fn tables_of<'a>(
    sink: &ConnectorConfig,
    topics: impl Iterator<Item = &'a str>,
) -> Result<Vec<(String, String)>> {
    let (mut routers, _) = routers(&sink.transforms)?;
    let is_read = |topic: &&str| matches!(&sink.role, Role::Sink(own) if own.topics.include(topic));
    let routed = topics
        .filter(is_read)
        .map(|topic| Ok((topic.into(), route(&mut routers, topic)?)));
    verify::tables_of(
        (&sink.connector.plugin, &sink.settings),
        routed.collect::<Result<_>>()?,
    )
}

/// Whether its class may be one for PostgreSQL, which saves parsing the others' configs.
fn is_for_databases(connector: &Connector) -> bool {
    let class = connector
        .config
        .get(CLASS)
        .map(|class| class.to_lowercase());
    class.is_some_and(|class| class.contains("postgres") || class.contains("jdbc"))
}

/// A chain of only the routers among the transforms, and the class of the first transform that may change rows.
fn routers(transforms: &Config) -> Result<(Chain, Option<String>)> {
    let aliases = transforms
        .get("transforms")
        .into_iter()
        .flat_map(|list| list.split(','))
        .map(str::trim);
    let classes = Vec::from_iter(aliases.filter_map(|alias| {
        Some((
            alias,
            transforms.get(&format!("transforms.{alias}.type"))?.trim(),
        ))
    }));
    // With `rewrite`, the copy is meant to keep deleted rows.
    let rewrites = transforms
        .values()
        .any(|value| value.trim().starts_with("rewrite"));
    let unknown = classes.iter().find(|(_, class)| {
        !HARMLESS.iter().any(|name| class.ends_with(name))
            || rewrites && HARMLESS[..2].iter().any(|name| class.ends_with(name))
    });
    let (kept, others): (Vec<_>, Vec<_>) = classes
        .iter()
        .partition(|(_, class)| class.ends_with(ROUTER));
    let mut config = transforms.clone();
    config.retain(|key, _| {
        !others
            .iter()
            .any(|(alias, _)| key.starts_with(&format!("transforms.{alias}.")))
    });
    config.insert(
        "transforms".into(),
        klamm_model::join(kept.iter().map(|(alias, _)| alias), ","),
    );
    Ok((
        Chain::new(&config)?,
        unknown.map(|(_, class)| class.to_string()),
    ))
}

fn route(routers: &mut Chain, topic: &str) -> Result<String> {
    let routed = routers
        .apply(Record::new(topic, Data::schemaless("row")))
        .map_err(|failure| failure.error)?;
    Ok(routed.map_or(topic.into(), |record| record.topic.to_string()))
}

/// The rows of another table would look like leftovers, and a repair would delete them.
fn note_shared_copies(pairs: &mut [Pair]) {
    let mut counts = BTreeMap::<_, usize>::new();
    for pair in pairs.iter() {
        *counts
            .entry((pair.sink.clone(), pair.copy.clone()))
            .or_default() += 1;
    }
    for pair in pairs
        .iter_mut()
        .filter(|pair| counts[&(pair.sink.clone(), pair.copy.clone())] > 1)
    {
        pair.obstacle
            .get_or_insert_with(|| format!("other tables are written to {} too", pair.copy));
    }
}

fn failure([source, sink]: [&End; 2], error: &Error) -> HttpError {
    bad_request(source.redactor.error(&sink.redactor.error(error)))
}
