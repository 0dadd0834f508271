//! [`StreamJoin`]: an inner join of rows that never change or expire.
//!
//! The rows that a key gets in one commit are repartitioned and stored as one chunk, which is only decoded if it has partners. A
//! key's map has the chunks, sorted by side and by the id of their first row.

use bytes::Bytes;
use klamm_sql_data::{Row, Value};
use klamm_streams::{MapProcessor, MapScope, Timestamp};
use serde::{Deserialize, Serialize};

use super::change::{Change, Outcome, sortable};
use super::columnar::{Group, KeyedRows};
use super::{Limits, Result, compact, successor};

/// The other side is read in parts, each about this fraction of the limit on results.
const READS_PER_PAUSE: usize = 32;

type Scope<'a, 'task> = MapScope<'a, 'task, StreamJoin>;

/// An inner join of rows that never change or expire.
#[derive(Clone)]
pub struct StreamJoin {
    /// Whether keys with a null can have partners.
    pub nulls_are_equal: bool,
    /// When the operator pauses.
    pub limits: Limits,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    id: Row,
    row: Row,
    timestamp: i64,
}

/// The name of the next chunk of partners, and how many of the pairs with it are done.
type Position = (Bytes, usize);

impl MapProcessor for StreamJoin {
    type Key = Row;
    /// A side, of which 0 is the left one, and a chunk.
    type Input = (u8, Bytes);
    type Output = Outcome;

    fn process(&self, (side, chunk): Self::Input, scope: &mut Scope<'_, '_>) -> Result {
        if !self.nulls_are_equal && scope.key().iter().any(Value::is_null) {
            return Ok(());
        }
        if let Some(position) = meet_partners(side, &chunk, self.limits, scope)? {
            return scope.pause((side, chunk), &position);
        }
        let first_id: Row = compact::take(&mut &*chunk)?;
        scope.set(&[&[side], &*sortable(&first_id)].concat(), Some(&chunk))
    }
}

impl StreamJoin {
    /// Adds rows to a chunk, the form in which the join takes and stores them.
    pub fn append(chunk: &mut Vec<u8>, (rows, Timestamp(timestamp)): (KeyedRows, Timestamp)) {
        match rows {
            KeyedRows::One(Change { id, new, .. }) => {
                let row = new.expect("its rows are never removed");
                chunk.reserve(Value::size_of_all(&row));
                compact::append(chunk, &Entry { id, row, timestamp });
            }
            KeyedRows::Several(group) => Self::append_group(chunk, group),
        }
    }

    fn append_group(chunk: &mut Vec<u8>, group: Group) {
        let (mut id, mut row) = (Row::new(), Vec::new());
        for (done, &index) in group.rows.iter().enumerate() {
            id.clear();
            id.extend(group.id(index));
            row.clear();
            row.extend(group.columns().iter().map(|it| it.borrowed(index)));
            if done == 0 {
                // Stored, a row takes about half as much.
                chunk.reserve(group.rows.len() * Value::size_of_all(&row) / 2);
            }
            // It has the bytes of an `Entry`.
            compact::append(chunk, &(&id, &row, group.timestamp(index)));
        }
    }
}

/// Returns where to continue, if it has to pause.
fn meet_partners(
    side: u8,
    chunk: &[u8],
    limits: Limits,
    scope: &mut Scope<'_, '_>,
) -> Result<Option<Position>> {
    let (mut from, mut done) = scope
        .paused_at::<Position>()?
        .map_or((vec![1 - side], 0), |(name, done)| (name.into(), done));
    let (mut own, mut bytes) = (Vec::new(), 0);
    loop {
        let (chunks, has_more) =
            read_chunks(&from, limits.result_bytes_max / READS_PER_PAUSE, scope)?;
        for (name, partners) in chunks {
            if own.is_empty() {
                own = decode(chunk)?;
            }
            let partners = decode(&partners)?;
            for index in std::mem::take(&mut done)..own.len() * partners.len() {
                if bytes > limits.result_bytes_max {
                    return Ok(Some((name.into(), index)));
                }
                let mut pair = [&own[index % own.len()], &partners[index / own.len()]];
                pair.swap(0, side.into());
                bytes += emit_pair(pair, scope)?;
            }
            from = successor(&name);
        }
        if !has_more {
            return Ok(None);
        }
    }
}

type Chunks = Vec<(Vec<u8>, Bytes)>;

/// Also returns whether their side may have more.
fn read_chunks(from: &[u8], bytes_max: usize, scope: &mut Scope<'_, '_>) -> Result<(Chunks, bool)> {
    let (mut chunks, mut bytes) = (Chunks::new(), 0);
    for entry in scope.range::<Bytes>(from, &[from[0] + 1])? {
        let (name, chunk) = entry?;
        bytes += chunk.len();
        chunks.push((name, chunk));
        if bytes > bytes_max {
            break;
        }
    }
    Ok((chunks, bytes > bytes_max))
}

fn decode(mut chunk: &[u8]) -> Result<Vec<Entry>> {
    std::iter::from_fn(|| (!chunk.is_empty()).then(|| compact::take(&mut chunk))).collect()
}

/// Returns the size of the result.
fn emit_pair([left, right]: [&Entry; 2], scope: &mut Scope<'_, '_>) -> Result<usize> {
    let ids = [left, right].map(|it| Value::List(it.id.clone()));
    let change = Change {
        id: scope.key().iter().cloned().chain(ids).collect(),
        old: None,
        new: Some([&left.row[..], &right.row].concat()),
    };
    let bytes = change.size();
    scope.emit_at(Timestamp(left.timestamp.max(right.timestamp)), Ok(change))?;
    Ok(bytes)
}
