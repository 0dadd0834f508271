//! Lists, pauses and resumes continuous queries, through the topics in which `klamm sql` keeps them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::values::{Int64, Nothing};
use crate::call::{Call, Changed};
use crate::error::{ApiError, Result};
use klamm_client::replay::{Replay, Until};
use klamm_client::{ConsumerConfig, Isolation, OffsetReset, ProducerRecord, StartAt};
use klamm_inspect::commands::Command;
use klamm_inspect::queries::{self, Report, State, application};
use klamm_inspect::records::readable_ranges;
use klamm_model::{Collect, ErrorCode, Offset, Operation, Resource, SQL_PREFIX, TopicId};

/// Whoever may write these topics could fill them with anything.
const JOURNAL_BYTES_MAX: usize = 64 << 20;
const READ_TIME_MAX: Duration = Duration::from_secs(10);
const POLL_TIMEOUT: Duration = Duration::from_millis(100);

#[derive(Serialize, JsonSchema)]
pub struct Query {
    name: String,
    /// The topic with its result.
    topic: String,
    /// Its user, as in the names of its topics.
    owner: String,
    /// Only the owner can pause and resume it.
    is_own: bool,
    /// `stream` or `table`.
    kind: String,
    select: String,
    /// `running`, `no worker`, `retrying`, `paused`, `failed` or `dropping`.
    state: &'static str,
    workers: usize,
    lag: Option<Int64>,
    late: Int64,
    dead_letters: Int64,
    error: Option<String>,
}

/// What the console needs of a stored definition.
#[derive(Deserialize)]
struct Definition {
    topic_id: TopicId,
    kind: String,
    select: String,
    sources: BTreeMap<String, Source>,
    state: State,
}

#[derive(Deserialize)]
struct Source {
    topic: String,
}

#[derive(Clone, Copy)]
enum Detail {
    State,
    Lag,
}

pub async fn list(call: &Call, _: Nothing) -> Result<Vec<Query>> {
    all(call, Detail::Lag).await
}

/// The names of those that should run, but don't.
pub async fn failing(call: &Call) -> Result<Vec<String>> {
    let all = all(call, Detail::State).await?.into_iter();
    Ok(all
        .filter(|it| matches!(it.state, "failed" | "retrying" | "no worker"))
        .map(|it| it.name)
        .collect())
}

async fn all(call: &Call, detail: Detail) -> Result<Vec<Query>> {
    let names = call.topics().map(|it| it.name.as_str());
    let readable = names
        .filter(|it| it.starts_with(SQL_PREFIX) && call.may(Operation::Read, Resource::topic(it)));
    let prefixes =
        readable.filter_map(|it| it.strip_suffix("queries").filter(|it| it.ends_with('.')));
    let mut all = Vec::new();
    for prefix in prefixes {
        let reports = read(call, &format!("{prefix}reports")).await?.0.into_iter();
        let reports = reports
            .filter_map(|(key, it)| Some((key, Report::deserialize(it).ok()?)))
            .collect_map();
        for (name, definition) in read(call, &format!("{prefix}queries")).await?.0 {
            if let Ok(definition) = Definition::deserialize(definition) {
                all.push(describe(call, prefix, name, definition, &reports, detail).await?);
            }
        }
    }
    Ok(all)
}

async fn describe(
    call: &Call,
    prefix: &str,
    name: String,
    definition: Definition,
    reports: &BTreeMap<String, Report>,
    detail: Detail,
) -> Result<Query> {
    let query = queries::Query {
        prefix,
        application: application(prefix, &name, definition.topic_id),
        state: &definition.state,
        inputs: definition.sources.values().map(|it| &*it.topic).collect(),
    };
    let reports = reports.iter().map(|(key, it)| (&**key, it));
    let status = match detail {
        Detail::Lag => query.status(&call.admin, reports).await?,
        Detail::State => {
            let group = call.admin.group_members(&query.application).await?;
            query.status_without_lag(group.as_ref(), reports)
        }
    };
    let result = call.topics().find(|it| it.id == definition.topic_id);
    Ok(Query {
        topic: result.map_or_else(|| name.clone(), |it| it.name.to_string()),
        name,
        owner: prefix[SQL_PREFIX.len()..].trim_end_matches('.').to_owned(),
        is_own: prefix == call.visitor.identity.principal.sql_prefix(),
        kind: definition.kind,
        select: definition.select,
        state: status.state,
        workers: status.workers,
        lag: status.lag.map(Int64),
        late: status.late.into(),
        dead_letters: status.dead_letters.into(),
        error: status.error,
    })
}

/// The latest JSON of each key in a topic with one partition, and the topic's end.
async fn read(call: &Call, topic: &str) -> Result<(BTreeMap<String, Value>, Offset)> {
    if call.image.topic_by_name(topic).is_none() {
        return Ok(Default::default());
    }
    let admin = call.client.admin().with_isolation(Isolation::ReadCommitted);
    let (ranges, mut unavailable) = readable_ranges(&admin, [(topic.into(), 0)]).await;
    if let Some((_, error)) = unavailable.pop_first() {
        return Err(error.into());
    }
    let offsets = ranges.into_values().next().unwrap_or_default();
    let (from, until) = (StartAt::Offset(offsets.start), Until::CaughtUp(offsets.end));
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::default()
    };
    let mut replay = Replay::new(call.client.consumer(config), topic);
    replay.start(0, from, until).await?;
    let (mut latest, mut bytes, began) = (BTreeMap::new(), 0, Instant::now());
    while replay.reached_end().is_none() {
        if bytes > JOURNAL_BYTES_MAX || began.elapsed() > READ_TIME_MAX {
            let reason = format!("{topic} is too large or too slow to be read here");
            return Err(ApiError::unavailable(reason));
        }
        for batch in replay.poll(POLL_TIMEOUT).await? {
            bytes += batch.size();
            for record in batch.records() {
                let key = String::from_utf8_lossy(record.key.unwrap_or_default()).into_owned();
                match record.value.and_then(|it| serde_json::from_slice(it).ok()) {
                    Some(value) => latest.insert(key, value),
                    None => latest.remove(&key),
                };
            }
        }
    }
    Ok((latest, replay.position()))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ControlQuery {
    name: String,
    action: Action,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "QueryAction")]
enum Action {
    Pause,
    /// It also restarts a query that has failed.
    Resume,
}

pub async fn control(call: &Call, ControlQuery { name, action }: ControlQuery) -> Result<Changed> {
    let (verb, state, note) = match action {
        Action::Pause => (
            "PAUSE",
            State::Paused,
            format!("The workers are stopping {name}."),
        ),
        Action::Resume => ("RESUME", State::Active, format!("Resumed {name}.")),
    };
    let statement = format!("{verb} QUERY \"{}\"", name.replace('"', "\"\""));
    let control = async {
        while !try_set_state(call, &name, &state).await? {}
        Ok(vec![note])
    };
    call.change(Command::new("sql").operand(statement), control)
        .await
}

/// Returns false if somebody else has changed a query meanwhile.
async fn try_set_state(call: &Call, name: &str, state: &State) -> Result<bool> {
    let topic = format!("{}queries", call.visitor.identity.principal.sql_prefix());
    let (mut definitions, end) = read(call, &topic).await?;
    let definition = definitions.remove(name).filter(Value::is_object);
    let mut definition =
        definition.ok_or_else(|| ApiError::not_found(format!("You have no query {name}")))?;
    if State::deserialize(&definition["state"]).is_ok_and(|it| it == State::Dropping) {
        return Err(ApiError::conflict(format!(
            "{name} is partly dropped: repeat DROP QUERY"
        )));
    }
    definition["state"] = serde_json::json!(state);
    let value = definition.to_string();
    let record = ProducerRecord::to(&topic)
        .key(name.as_bytes())
        .value(value.as_bytes());
    match call.client.appender(&topic, 0).append(end, &[record]).await {
        Err(error) if error.code() == Some(ErrorCode::UnexpectedOffset) => Ok(false),
        appended => Ok(appended.map(|_| true)?),
    }
}
