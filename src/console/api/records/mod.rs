//! Searches, follows and exports a topic's records.

mod shown;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::mpsc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, Instant};

use super::values::Int64;
use crate::call::Call;
use crate::error::{ApiError, Result};
use klamm_client::{Admin, Isolation};
use klamm_inspect::commands::Command;
use klamm_inspect::records::{
    offsets_at, position, readable_ranges, Budget, Decoding, Filter, JsonRecord, Order, Ranges,
    Record, Search, Unavailable,
};
use klamm_model::{Offset, Operation, Resource};
use klamm_serdes::AvroJson;
use shown::{Shown, ALONE, IN_LIST};

const SEARCH_BUDGET: Budget = Budget {
    bytes: 256 << 20,
    time: Duration::from_secs(10),
};
/// For new records and for exports, whose answers should come soon and be small.
const SMALL_BUDGET: Budget = Budget {
    bytes: 8 << 20,
    time: Duration::from_secs(10),
};
const RECORDS: usize = 50;
const RECORDS_MAX: usize = 500;
const EXPORT_RECORDS_MAX: usize = 50_000;
/// An answer takes about this much memory at most, however well its records were compressed.
const EXPORT_BYTES_MAX: usize = 64 << 20;
const FILTERS_MAX: usize = 16;
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(10);
/// Between two looks for new records. With many partitions it is several times what a look takes.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Selection {
    topic: String,
    /// By default all.
    partition: Option<i32>,
    /// Where to start: an offset, an age such as `1h`, or a time such as `2026-01-31T12:00:00Z`.
    from: Option<String>,
    /// Where to stop, given like `from`.
    until: Option<String>,
    /// As for `klamm consume --filter`, such as `key=42` or `value.customer.city~Berlin`. A record must pass all.
    #[serde(default)]
    filters: Vec<String>,
    /// By default the newest come first.
    #[serde(default)]
    oldest_first: bool,
    /// Don't decode keys and values by their schemas.
    #[serde(default)]
    raw: bool,
    /// At most 500; by default 50.
    limit: Option<usize>,
    /// From the previous answer. It replaces `from` and `until`.
    cursor: Option<Cursor>,
}

/// The offsets that are still to be read.
#[derive(Serialize, Deserialize, JsonSchema)]
struct Cursor {
    topic_id: String,
    /// The number, the first offset and the end of each partition.
    ranges: Vec<(i32, Int64, Int64)>,
}

/// A search stops after 256 MiB or ten seconds, so a page may be short or empty although more records pass.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FoundOf{T}")]
pub struct Found<T> {
    records: Vec<T>,
    /// Continues the search; null if nothing is left.
    cursor: Option<Cursor>,
    /// For `/records/follow`: the records that are written after this search began.
    newer: Cursor,
    scanned_records: u64,
    scanned_bytes: u64,
    /// False if a partition couldn't be read, or the filters lacked a schema. Later pages don't repeat it.
    is_complete: bool,
    /// Those partitions, and why records weren't decoded.
    notes: Vec<String>,
    /// The command that prints all selected records.
    command: String,
}

pub async fn search(call: &Call, selection: Selection) -> Result<Found<Shown>> {
    let reader = Reader::new(call, &selection)?;
    let (readable, unavailable) = reader.readable().await?;
    let ranges = reader.selected(&readable).await?;
    let order = if selection.oldest_first {
        Order::OldestFirst
    } else {
        Order::NewestFirst
    };
    let limit = selection.limit.unwrap_or(RECORDS).min(RECORDS_MAX);
    let scan = (order, limit, SEARCH_BUDGET);
    reader
        .find((readable, unavailable), ranges, scan, |it| {
            Shown::new(it, &IN_LIST)
        })
        .await
}

/// Answers with the newest of the new records. If there is a `cursor` in the answer, older ones were left out.
pub async fn follow(call: &Call, selection: Selection) -> Result<Found<Shown>> {
    let (reader, deadline) = (
        Reader::new(call, &selection)?,
        Instant::now() + FOLLOW_TIMEOUT,
    );
    let seen = reader
        .cursor()?
        .ok_or_else(|| ApiError::invalid("The cursor must be `newer` of the previous answer"))?;
    loop {
        let began = Instant::now();
        let (mut readable, unavailable) = reader.readable().await?;
        let mut ranges = readable.clone();
        for (partition, range) in &mut ranges {
            range.start = seen
                .get(partition)
                .map_or(range.start, |it| it.end.max(range.start));
        }
        if began >= deadline || ranges.values().any(|it| !it.is_empty()) {
            for (partition, range) in &seen {
                let known = readable.entry(partition.clone()).or_insert(range.clone());
                known.end = known.end.max(range.end);
            }
            let scan = (
                Order::NewestFirst,
                selection.limit.unwrap_or(RECORDS).min(RECORDS_MAX),
                SMALL_BUDGET,
            );
            return reader
                .find((readable, unavailable), ranges, scan, |it| {
                    Shown::new(it, &IN_LIST)
                })
                .await;
        }
        sleep(FOLLOW_INTERVAL.max((4 * began.elapsed()).min(Duration::from_secs(1)))).await;
    }
}

/// Each record is a line as `klamm consume --output json` prints it.
pub async fn export(call: &Call, selection: Selection) -> Result<Found<String>> {
    let reader = Reader::new(call, &selection)?;
    let (readable, unavailable) = reader.readable().await?;
    let ranges = reader.selected(&readable).await?;
    let mut limit = EXPORT_RECORDS_MAX;
    while limit > 0 {
        let (bytes, fitting) = (Cell::new(0), Cell::new(0));
        let line = |record: &Record<'_>| {
            if bytes.get() > EXPORT_BYTES_MAX {
                return String::new();
            }
            let line = JsonRecord::new(record).to_string();
            bytes.set(bytes.get() + line.len());
            fitting.set(fitting.get() + 1);
            line
        };
        let scan = (Order::OldestFirst, limit, SMALL_BUDGET);
        let partitions = (readable.clone(), unavailable.clone());
        let found = reader.find(partitions, ranges.clone(), scan, line).await?;
        if bytes.get() <= EXPORT_BYTES_MAX {
            return Ok(found);
        }
        limit = limit.min(fitting.get()) / 2;
    }
    Err(ApiError::invalid(format!(
        "These records are too large for the console; use {}",
        reader.command()
    )))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordAt {
    topic: String,
    partition: i32,
    offset: Int64,
    /// Don't decode its key and its value by their schemas.
    #[serde(default)]
    raw: bool,
}

pub async fn describe(call: &Call, input: RecordAt) -> Result<Shown> {
    let (partition, offset) = (input.partition, input.offset.0);
    let selection = Selection {
        topic: input.topic,
        partition: Some(partition),
        from: Some(offset.to_string()),
        until: Some(offset.saturating_add(1).to_string()),
        filters: Vec::new(),
        oldest_first: true,
        raw: input.raw,
        limit: None,
        cursor: None,
    };
    let reader = Reader::new(call, &selection)?;
    let (readable, unavailable) = reader.readable().await?;
    let ranges = reader.selected(&readable).await?;
    let scan = (Order::OldestFirst, 1, SEARCH_BUDGET);
    let mut found = reader
        .find((readable, unavailable), ranges, scan, |it| {
            Shown::new(it, &ALONE)
        })
        .await?;
    let missing = || {
        ApiError::not_found(format!(
            "Partition {partition} has no committed record at offset {offset}"
        ))
    };
    found.records.pop().ok_or_else(missing)
}

struct Reader<'a> {
    call: &'a Call,
    selection: &'a Selection,
    admin: Admin,
    topic_id: String,
    partitions: Vec<i32>,
    filter: Filter,
}

impl<'a> Reader<'a> {
    fn new(call: &'a Call, selection: &'a Selection) -> Result<Reader<'a>> {
        let topic = call.topic(&selection.topic)?;
        call.require(Operation::Read, Resource::topic(&selection.topic))?;
        if selection.filters.len() > FILTERS_MAX {
            return Err(ApiError::invalid(format!(
                "A search has at most {FILTERS_MAX} filters"
            )));
        }
        let conditions = selection
            .filters
            .iter()
            .map(|it| it.parse().map_err(ApiError::invalid));
        Ok(Reader {
            call,
            selection,
            admin: call.admin.clone().with_isolation(Isolation::ReadCommitted),
            topic_id: topic.id.to_string(),
            partitions: match selection.partition {
                Some(only) if topic.partition(only).is_none() => {
                    return Err(ApiError::not_found(format!(
                        "{} has no partition {only}",
                        topic.name
                    )));
                }
                Some(only) => vec![only],
                None => topic
                    .partitions
                    .numbered()
                    .map(|(number, _)| number)
                    .collect(),
            },
            filter: Filter(conditions.collect::<Result<_>>()?),
        })
    }

    /// Fails only if no partition can be read.
    async fn readable(&self) -> Result<(Ranges, Unavailable)> {
        let partitions = self
            .partitions
            .iter()
            .map(|it| (self.selection.topic.as_str().into(), *it));
        let (ranges, unavailable) = readable_ranges(&self.admin, partitions).await;
        match unavailable.values().next().filter(|_| ranges.is_empty()) {
            Some(error) => Err(error.clone().into()),
            None => Ok((ranges, unavailable)),
        }
    }

    fn cursor(&self) -> Result<Option<Ranges>> {
        let Some(cursor) = &self.selection.cursor else {
            return Ok(None);
        };
        if cursor.topic_id != self.topic_id {
            return Err(ApiError::conflict(
                "The topic was deleted and created again. Start the search again",
            ));
        }
        let ranges = cursor
            .ranges
            .iter()
            .filter(|it| self.partitions.binary_search(&it.0).is_ok());
        let ranges = ranges.map(|(partition, start, end)| {
            (
                (self.selection.topic.as_str().into(), *partition),
                Offset(start.0.max(0))..Offset(end.0.max(0)),
            )
        });
        Ok(Some(ranges.collect()))
    }

    /// The offsets that the selection means.
    async fn selected(&self, readable: &Ranges) -> Result<Ranges> {
        if let Some(ranges) = self.cursor()? {
            return Ok(ranges);
        }
        let offsets = async |text: &Option<String>, default| {
            let at = position(text.as_deref().unwrap_or(default)).map_err(ApiError::invalid)?;
            Ok::<_, ApiError>(offsets_at(&self.admin, readable, at).await?)
        };
        let starts = offsets(&self.selection.from, "beginning").await?;
        let ends = offsets(&self.selection.until, "end").await?;
        Ok((starts
            .into_iter()
            .zip(ends.into_values())
            .map(|((it, start), end)| (it, start..end)))
        .collect())
    }

    async fn find<T>(
        &self,
        (readable, mut unavailable): (Ranges, Unavailable),
        ranges: Ranges,
        (order, limit, budget): (Order, usize, Budget),
        show: impl Fn(&Record<'_>) -> T,
    ) -> Result<Found<T>> {
        let (notice, notices) = mpsc::channel();
        let mut decoding = match self.selection.raw {
            true => Decoding::default(),
            false => Decoding::new(self.call.registry(), AvroJson::Readable, move |it| {
                _ = notice.send(it.to_string())
            }),
        };
        let _place = self.call.console.searches.acquire().await;
        let search = Search {
            admin: &self.admin,
            filter: &self.filter,
            decoding: &mut decoding,
            order,
            limit,
            budget,
        };
        let found = search.run(ranges.clone(), show).await;
        let has_work = limit > 0 && ranges.values().any(|it| !it.is_empty());
        if has_work && found.rest == ranges && found.unavailable.is_empty() {
            return Err(ApiError::unavailable(
                "No records could be read in time. A quota may be throttling you, or a filter is too slow",
            ));
        }
        unavailable.extend(found.unavailable);
        let may_miss_records = decoding.lacks_schemas() && !self.filter.0.is_empty();
        let errors = unavailable
            .iter()
            .map(|((_, partition), error)| format!("Partition {partition} is left out: {error}"));
        let rest = Ranges::from_iter(found.rest.into_iter().filter(|(_, it)| !it.is_empty()));
        Ok(Found {
            records: found.records,
            cursor: (!rest.is_empty()).then(|| self.cursor_of(rest)),
            newer: self.cursor_of(
                readable
                    .into_iter()
                    .map(|(it, range)| (it, range.end..range.end))
                    .collect(),
            ),
            scanned_records: found.scanned_records,
            scanned_bytes: found.scanned_bytes,
            is_complete: unavailable.is_empty() && !may_miss_records,
            notes: errors
                .take(5)
                .chain(BTreeSet::from_iter(notices.try_iter().take(5)))
                .collect(),
            command: self.command().to_string(),
        })
    }

    fn cursor_of(&self, ranges: Ranges) -> Cursor {
        let ranges = ranges
            .into_iter()
            .map(|(it, range)| (it.1, range.start.into(), range.end.into()));
        Cursor {
            topic_id: self.topic_id.clone(),
            ranges: ranges.collect(),
        }
    }

    fn command(&self) -> Command {
        let selection = self.selection;
        let command = (Command::new("consume").operand(&selection.topic))
            .options("--partition", selection.partition)
            .options("--from", &selection.from)
            .options("--until", &selection.until)
            .options("--filter", &selection.filters)
            .options("--output", ["json"]);
        if selection.raw {
            command.flag("--raw")
        } else {
            command
        }
    }
}
