//! [`Over`]: window functions, and with them top-N, deduplication and `ORDER BY … LIMIT`.
//!
//! A partition's map has its rows in their order, each with its results. After a change, the rows around it are computed again,
//! and then the following ones for as long as their ranks or running totals change.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use indexmap::IndexMap;
use klamm_sql_data::{Row, Value};
use klamm_sql_functions::{Order, invert};
use klamm_streams::{MapProcessor, MapScope};
use serde::{Deserialize, Serialize};

use super::change::{Change, Failure, Outcome};
use super::compact::Compact;
use super::frames::{Evaluator, Placed, Running};
use super::{Bound, Limits, Rank, Result, WindowCall, emit, successor, trim, waiting};

/// After the names of all rows.
const END: [u8; 1] = [u8::MAX];
/// Up to this limit, a result is identified by its number instead of its row.
const NUMBERED_ROWS_MAX: i64 = 10_000;

type Scope<'a, 'task> = MapScope<'a, 'task, Over>;

/// Window functions, and with them top-N, deduplication and `ORDER BY … LIMIT`.
#[derive(Clone)]
pub struct Over {
    /// The number of a row's own columns. After them come those of the order, and the calls' arguments.
    pub width: usize,
    /// The order of a partition's rows.
    pub order: Order,
    /// The window functions, in the order of their results.
    pub calls: Vec<WindowCall>,
    /// Only if all calls are ranks.
    pub limit: Option<RankLimit>,
    /// With a grace, rows wait for their time, so that their results never change.
    pub grace: Option<Duration>,
    /// When the operator pauses.
    pub limits: Limits,
}

/// Rows with a higher rank have no result.
#[derive(Clone, Copy)]
pub struct RankLimit {
    /// The kind of rank that is limited.
    pub rank: Rank,
    /// The last rank that has a result.
    pub highest: i64,
    /// Whether they are still stored, since they may move up.
    pub keeps_others: bool,
}

/// A row's id, the row, and once they are computed, its running state and the calls' values.
#[derive(Serialize, Deserialize)]
struct Entry(Row, Row, Option<Running>, Option<Row>);

/// A loaded entry, apart from its row.
struct Stored {
    name: Vec<u8>,
    id: Row,
    running: Option<Running>,
    values: Option<Row>,
}

type Loaded = Vec<(Stored, Placed)>;

/// The work of one call.
#[derive(Default)]
struct Revision {
    /// Where rows were added or removed, or have an outdated running state.
    outdated: BTreeSet<Bytes>,
    /// From this name on, no row was within the limit before the call.
    unranked: Option<Vec<u8>>,
    /// The old and the new result for each id.
    results: IndexMap<Row, [Option<Row>; 2]>,
    bytes: usize,
}

impl MapProcessor for Over {
    type Key = Row;
    type Input = Compact<Vec<Change>>;
    type Output = Outcome;

    fn grace(&self) -> Duration {
        self.grace.unwrap_or_default()
    }

    fn process(&self, Compact(changes): Self::Input, scope: &mut Scope<'_, '_>) -> Result {
        if self.grace.is_some() {
            return changes
                .into_iter()
                .try_for_each(|it| waiting::hold(it, scope));
        }
        self.revise(changes, scope)
    }

    fn on_timer(&self, name: &[u8], scope: &mut Scope<'_, '_>) -> Result {
        // The rows have the same time, but may differ in the rest of their order. Only the final winner may be written.
        let rows = waiting::release(name, scope)?;
        self.revise(self.candidates(rows), scope)
    }
}

impl Over {
    fn revise(&self, changes: Vec<Change>, scope: &mut Scope<'_, '_>) -> Result {
        if self.keeps_one_row() {
            return self.keep_first(changes, scope);
        }
        let mut revision = Revision {
            unranked: self.first_unranked(changes.len(), scope)?,
            outdated: scope.paused_at()?.unwrap_or_default(),
            ..Revision::default()
        };
        for change in changes {
            self.store(change, &mut revision, scope)?;
        }
        // A number passes from one row to another, so both changes must be known. Rows with a grace are in memory already.
        let may_pause = self.numbered_rows().is_none() && self.grace.is_none();
        let mut count = revision.outdated.len().min(self.limits.first_count_max);
        while let Some(from) = revision.outdated.first().cloned() {
            if may_pause && revision.bytes > self.limits.result_bytes_max {
                scope.pause(Compact(Vec::new()), &revision.outdated)?;
                break;
            }
            count = self.recompute(&from, count, &mut revision, scope)?;
        }
        revision
            .results
            .into_iter()
            .try_for_each(|(id, [old, new])| emit(scope, id, old, new))
    }

    /// It looks at no more rows than there are changes, whose work it may save.
    fn first_unranked(&self, changes: usize, scope: &mut Scope<'_, '_>) -> Result<Option<Vec<u8>>> {
        if self
            .limit
            .is_some_and(|it| it.keeps_others && it.highest < changes as i64)
        {
            for entry in scope.range(&[], &END)?.take(changes) {
                if let (name, Compact(Entry(_, _, None, _))) = entry? {
                    return Ok(Some(name));
                }
            }
        }
        Ok(None)
    }

    fn store(
        &self,
        Change { id, old, new }: Change,
        revision: &mut Revision,
        scope: &mut Scope<'_, '_>,
    ) -> Result {
        if let Some(name) = old.map(|it| self.name_of(&it, &id)) {
            if let Some(Compact(Entry(id, row, Some(running), Some(values)))) = scope.get(&name)? {
                revision
                    .results
                    .entry(self.id_of(&id, &running, scope))
                    .or_default()[0] = Some(self.result(&row, &values));
            }
            scope.set::<()>(&name, None)?;
            revision.outdated.insert(name.into());
        }
        if let Some(row) = new {
            let name = self.name_of(&row, &id);
            scope.set(&name, Some(&Compact(Entry(id, row, None, None))))?;
            revision.outdated.insert(name.into());
        }
        Ok(())
    }

    /// Computes all that the `count` rows from this name on affect directly. Returns the count for the next call.
    fn recompute(
        &self,
        from: &[u8],
        count: usize,
        revision: &mut Revision,
        scope: &mut Scope<'_, '_>,
    ) -> Result<usize> {
        let bounds = Vec::from_iter(self.calls.iter().flat_map(WindowCall::bounds));
        let mirrored = Vec::from_iter(bounds.iter().map(Bound::mirrored));
        // The rows `changed_start..changed_end` have changed, and `start..end` depend on them. The rest is only loaded
        // because it is in the frames of those.
        let mut loaded = Loaded::new();
        if self.grace.is_none() && !bounds.is_empty() {
            self.load_earlier(&mut loaded, from, &mirrored, scope)?;
        }
        let start = self.load_earlier(&mut loaded, from, &bounds, scope)?;
        loaded.reverse();
        let changed_start = loaded.len();
        let [changed_end, end] = {
            let mut later = scope.range(from, &END)?;
            let mut load = |bounds: &[Bound]| {
                self.load(&mut loaded, &mut later, bounds, 1)
                    .map(|_| loaded.len())
            };
            let ends = [load(&[Bound::Rows(count as i64 - 2)])?, load(&mirrored)?];
            load(&bounds)?;
            ends
        };
        let (stored, mut rows): (Vec<_>, Vec<_>) = loaded.into_iter().unzip();
        self.update_running(&mut rows, changed_start);

        let done_below = if changed_end == end {
            END.into()
        } else {
            successor(&stored[changed_end - 1].name)
        };
        revision.outdated = revision.outdated.split_off(&done_below[..]);
        if (changed_end..end).any(|at| stored[at].running != rows[at].running) {
            revision
                .outdated
                .extend(stored.get(end).map(|it| it.name.clone().into()));
        }
        if let (Some(unranked), Some(last)) = (&revision.unranked, (start..end).next_back())
            && rows[last].running.is_none()
            && stored[last].name >= *unranked
        {
            revision.outdated.clear();
        }
        let mut evaluators = Vec::from_iter(
            self.calls
                .iter()
                .enumerate()
                .map(|(index, call)| Evaluator::new(index, call, &rows)),
        );
        for at in start..end {
            let values = evaluators.iter_mut().map(|it| it.value_at(at)).collect();
            self.save(&stored[at], &rows[at], values, revision, scope)?;
        }
        if let (Some(_), Some(first)) = (self.grace, stored[..start].first()) {
            trim(&[], &first.name, scope)?;
        }
        let continues = revision
            .outdated
            .first()
            .zip(stored.last())
            .is_some_and(|(next, last)| **next <= *last.name);
        Ok(if continues { 2 * rows.len() } else { 1 })
    }

    fn load_earlier(
        &self,
        loaded: &mut Loaded,
        from: &[u8],
        bounds: &[Bound],
        scope: &mut Scope<'_, '_>,
    ) -> Result<usize> {
        let mut earlier =
            scope.reverse_range(&[], loaded.last().map_or(from, |(it, _)| &it.name))?;
        self.load(loaded, &mut earlier, bounds, -1)
    }

    /// Loads the rows that are within any of the first one's bounds, and one more. Returns their number.
    fn load(
        &self,
        loaded: &mut Loaded,
        entries: &mut impl Iterator<Item = Result<(Vec<u8>, Compact<Entry>)>>,
        bounds: &[Bound],
        direction: i64,
    ) -> Result<usize> {
        let first = loaded.len();
        for (distance, entry) in (0..).zip(entries) {
            let (name, Compact(Entry(id, row, running, values))) = entry?;
            let position = row
                .get(self.width)
                .cloned()
                .unwrap_or_default()
                .normalized();
            let placed = Placed {
                sort_key: self.order.key(&row[self.width..]),
                position: if self.order.is_descending() {
                    position.negated()
                } else {
                    position
                },
                running: running.clone(),
                row,
            };
            let origin = loaded.get(first).map_or(&placed, |(_, it)| it);
            let is_beyond = bounds
                .iter()
                .all(|it| placed.compare(it, origin, distance * direction) == direction.cmp(&0));
            loaded.push((
                Stored {
                    name,
                    id,
                    running,
                    values,
                },
                placed,
            ));
            if is_beyond {
                break;
            }
        }
        Ok(loaded.len() - first)
    }

    fn update_running(&self, rows: &mut [Placed], from: usize) {
        for at in from..rows.len() {
            let previous = rows[..at].last();
            let is_peer = previous.is_some_and(|it| it.sort_key == rows[at].sort_key);
            let mut running = previous.map_or(Some(Running::default()), |it| it.running.clone());
            if let Some(running) = &mut running {
                running.advance(&self.calls, &rows[at].row, is_peer);
            }
            rows[at].running = running.filter(|it| {
                self.limit
                    .is_none_or(|limit| it.0[limit.rank as usize] <= limit.highest)
            });
        }
    }

    fn save(
        &self,
        old: &Stored,
        new: &Placed,
        values: Option<Row>,
        revision: &mut Revision,
        scope: &mut Scope<'_, '_>,
    ) -> Result {
        let is_kept = new.running.is_some() || self.limit.is_some_and(|it| it.keeps_others);
        if is_kept && (&old.running, &old.values) == (&new.running, &values) {
            return Ok(());
        }
        if let (Some(running), None) = (&new.running, &values) {
            scope.emit(Err(Failure::overflow(&self.id_of(&old.id, running, scope))))?;
        }
        for (version, computed) in [(&old.running, &old.values), (&new.running, &values)]
            .into_iter()
            .enumerate()
        {
            if let (Some(running), Some(values)) = computed {
                let result = self.result(&new.row, values);
                revision.bytes += Value::size_of_all(&result);
                revision
                    .results
                    .entry(self.id_of(&old.id, running, scope))
                    .or_default()[version] = Some(result);
            }
        }
        let entry = Compact((&old.id, &new.row, &new.running, values));
        scope.set(&old.name, is_kept.then_some(&entry))
    }

    pub(super) fn result(&self, row: &Row, values: &Row) -> Row {
        [&row[..self.width], values].concat()
    }

    /// Ties follow the direction of the order, so that `ORDER BY time DESC` begins with the last record.
    pub(super) fn name_of(&self, row: &Row, id: &Row) -> Vec<u8> {
        let mut name = self.order.key(&row[self.width..]);
        let start = name.len();
        id.iter().for_each(|it| it.write_sortable(&mut name));
        if self.order.is_descending() {
            invert(&mut name[start..]);
        }
        name
    }

    fn numbered_rows(&self) -> Option<i64> {
        let limit = self.limit.filter(|it| it.rank == Rank::RowNumber)?;
        Some(limit.highest).filter(|it| *it <= NUMBERED_ROWS_MAX)
    }

    fn id_of(&self, row: &Row, running: &Running, scope: &Scope<'_, '_>) -> Row {
        let within_partition = match self.numbered_rows() {
            Some(1) => None,
            Some(_) => Some(Value::Integer(running.0[Rank::RowNumber as usize])),
            None => Some(Value::List(row.clone())),
        };
        scope
            .key()
            .iter()
            .cloned()
            .chain(within_partition)
            .collect()
    }
}
