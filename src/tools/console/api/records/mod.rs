//! Searches, follows and exports a topic's records.

mod csv;
mod reader;
mod shown;

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::values::Int64;
use crate::call::Call;
use crate::error::{ApiError, Result};
use klamm_inspect::records::{Budget, JsonRecord, Order, Record};
use reader::Reader;
use shown::{ALONE, IN_LIST, Shown};

const SEARCH_BUDGET: Budget = Budget {
    bytes: 256 << 20,
    match_bytes: 256 << 20,
    time: Duration::from_secs(10),
};
/// For new records and for exports, whose answers should come soon and be small.
const SMALL_BUDGET: Budget = Budget {
    bytes: 8 << 20,
    match_bytes: 8 << 20,
    time: Duration::from_secs(10),
};
const RECORDS: usize = 50;
const RECORDS_MAX: usize = 500;
/// The budget ends a page only after a whole record, which may have been compressed very well.
const EXPORT_LINE_BYTES_MAX: usize = 64 << 20;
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
    /// For keys without a schema, as for `klamm consume --key-format`, such as `long`, `messagepack` or `hex`.
    key_format: Option<String>,
    /// Likewise for values.
    value_format: Option<String>,
    /// Include the records of open and aborted transactions.
    #[serde(default)]
    uncommitted: bool,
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
    /// False if a partition couldn't be read or has lost records meanwhile, or if the filters lacked a schema. Later pages don't repeat it.
    is_complete: bool,
    /// Those partitions, why records weren't decoded, and warnings about the filters.
    notes: Vec<String>,
    /// Where the selection ends early, because the later records aren't committed yet. Later pages may not repeat them.
    open_transactions: Vec<OpenTransaction>,
    /// The command that prints all selected records.
    command: String,
}

#[derive(Serialize, JsonSchema)]
struct OpenTransaction {
    partition: i32,
    offset: Int64,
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
    let scan = (Order::OldestFirst, usize::MAX, SMALL_BUDGET);
    let line = |record: &Record<'_>| JsonRecord::new(record).to_string();
    let found = reader
        .find((readable, unavailable), ranges, scan, line)
        .await?;
    let is_too_large = |line: &String| line.len() > EXPORT_LINE_BYTES_MAX;
    if found.records.iter().any(is_too_large) {
        return Err(ApiError::invalid(format!(
            "These records are too large for the console; use {}",
            found.command
        )));
    }
    Ok(found)
}

pub async fn export_csv(call: &Call, selection: Selection) -> Result<Found<String>> {
    let mut found = export(call, selection).await?;
    for line in &mut found.records {
        *line = csv::row(line).map_err(ApiError::unavailable)?;
    }
    Ok(found)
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
    /// As for a search.
    key_format: Option<String>,
    value_format: Option<String>,
    /// It may belong to an open or aborted transaction, or follow an open one.
    #[serde(default)]
    uncommitted: bool,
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
        key_format: input.key_format,
        value_format: input.value_format,
        uncommitted: input.uncommitted,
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
