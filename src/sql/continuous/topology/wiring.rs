//! Connects a plan's operators in a topology.

use std::collections::BTreeMap;
use std::ops::RangeFrom;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use klamm_model::lock;
use klamm_sql_data::{Row, Value};
use klamm_sql_functions::Call;
use klamm_sql_language::Dialect;
use klamm_sql_operators::{
    Change, Columnar, Compact, Failure, Group, KeyedRows, Latest, Outcome, PanePartials, Partial,
    RowByRow, StreamJoin, retry_later,
};
use klamm_sql_read::{Drift, Schemas};
use klamm_streams::format::{Ignored, Nullable, Raw, Text};
use klamm_streams::{Data, Record, Stream, Topic, Topology};

use super::flow::{Branch, Flow, Operator, Origin, Stateful};
use super::input::{Input, InputRecord, Rows};
use super::panes::Panes;
use super::results::{Results, SchemaIds};

/// A record's changes are split at this size, so that each part fits into an internal topic.
const PART_BYTES: usize = 384 << 10;

/// The rows that fail after an operator with state. The library reports the malformed records.
#[derive(Default)]
pub struct FailedRows {
    /// How many have become dead letters.
    pub set_aside: AtomicU64,
    /// The one that stops a query without dead letters.
    pub fatal: Mutex<Option<Failure>>,
}

/// Where a query writes.
#[derive(Default)]
pub struct Destination<'a> {
    /// The topic for the results.
    pub topic: &'a str,
    /// The schemas that the results name.
    pub schema_ids: SchemaIds,
    /// Records from partitions below this number are written to the same partition.
    pub kept_partitions: i32,
    /// The topic for the rows that fail. Without one, such a row stops the query.
    pub dead_letters: Option<&'a str>,
    /// Learns of the rows that fail.
    pub failed_rows: Arc<FailedRows>,
    /// Learns of records that need other columns.
    pub drift: Option<Drift>,
}

/// `None` after an operator with state.
type Key = Option<InputRecord>;
type Changes = Stream<Key, Change>;
type Records = Stream<Key, Vec<(usize, Change)>>;

/// A query's operators, with the settings that decide how they are connected.
#[derive(Clone, Copy)]
pub struct Dataflow<'a> {
    /// The rows of the whole query.
    pub flow: &'a Flow,
    /// The rules by which the query was planned.
    pub dialect: Dialect,
    /// Whether a single task runs all operators, so that a record's effects on all keys appear together.
    pub is_in_one_task: bool,
}

impl Dataflow<'_> {
    /// The topology that reads the query's topics and writes its rows as `results`.
    pub fn topology(
        &self,
        results: &Results,
        schemas: &Schemas,
        destination: &Destination<'_>,
    ) -> Topology {
        let (topology, format, ids) = (Topology::new(), results.clone(), destination.schema_ids);
        let mut records = self
            .changes(&topology, schemas, destination)
            .map(move |input, change| format.record(ids, input, change));
        for (name, value) in results.headers(ids) {
            records = records.with_header(name, &value);
        }
        let topic = Topic::new(destination.topic, Nullable(Raw), Nullable(Raw));
        records.to_same_partitions(&topic, destination.kept_partitions);
        topology
    }

    /// Adds its operators to the topology.
    pub(super) fn changes(
        &self,
        topology: &Topology,
        schemas: &Schemas,
        destination: &Destination<'_>,
    ) -> Changes {
        let mut inputs = BTreeMap::new();
        for (scan, steps) in self.flow.scans() {
            let new = || Input::new(schemas.clone(), destination.drift.clone());
            inputs
                .entry(&*scan.source.topic)
                .or_insert_with(new)
                .add(scan, steps);
        }
        let mut wiring = Wiring {
            dataflow: *self,
            topics: BTreeMap::new(),
            batches: BTreeMap::new(),
            operators: 0,
            destination,
        };
        for (topic, mut input) in inputs {
            let is_columnar = !self.is_in_one_task && self.flow.takes_columns_of(topic);
            input.is_columnar = is_columnar;
            let mut records = topology.stream_with_batches(topic, move |records, partition| {
                input.read(records, partition)
            });
            if is_columnar {
                let batches;
                (batches, records) = records.branch(|_, it| matches!(it, Rows::OfBatch(_)));
                wiring
                    .batches
                    .insert(topic, batches.flat_map_values(Rows::into_batch));
            }
            let records = match self.is_in_one_task {
                true => records
                    .key_by(|_, _| ())
                    .flat_map_values(|it| in_parts(it.into_changes()))
                    .map_values(Compact)
                    .in_one_task(&wiring.name("input"))
                    .map(|(), Compact(changes)| (None, changes)),
                false => records.map(|input, rows| (Some(input), rows.into_changes())),
            };
            wiring.topics.insert(topic, (records, 0..));
        }
        wiring.flow(self.flow, false)
    }
}

struct Wiring<'a> {
    dataflow: Dataflow<'a>,
    /// A topology reads each topic once. Each has the indexes of its remaining scans, in the order of [`Flow::scans`].
    topics: BTreeMap<&'a str, (Records, RangeFrom<usize>)>,
    /// What those topics pass on as columns instead.
    batches: BTreeMap<&'a str, Stream<InputRecord, Arc<Columnar>>>,
    operators: usize,
    destination: &'a Destination<'a>,
}

impl Wiring<'_> {
    /// `meets_state` says whether it will be merged with the results of an operator.
    fn flow(&mut self, flow: &Flow, meets_state: bool) -> Changes {
        // Merged streams share their tasks. If those had state, the topic could never get more partitions.
        let moves_scans = (meets_state || flow.has_state()) && !self.dataflow.is_in_one_task;
        let branches = flow.branches.iter().map(|branch| match &branch.origin {
            Origin::Scan(scan) if moves_scans => self
                .scan(&scan.source.topic)
                .key_by(|_, it| it.id.clone())
                .repartition(&self.name("scan"))
                .key_by(|_, _| None),
            Origin::Scan(scan) => self.scan(&scan.source.topic),
            Origin::State(stateful) => self.after_state(stateful, branch),
        });
        branches
            .reduce(|all, next| all.merge(&next))
            .expect("a flow has a branch")
    }

    fn scan(&mut self, topic: &str) -> Changes {
        let (records, scans) = self.topics.get_mut(topic).expect("its input was collected");
        let scan = scans.next();
        records.flat_map_values(move |changes| {
            let own = changes
                .into_iter()
                .filter(move |(index, _)| Some(*index) == scan);
            own.map(|(_, change)| change)
        })
    }

    fn after_state(&mut self, stateful: &Stateful, branch: &Branch) -> Changes {
        let outcomes = self.operator(stateful).key_by(|_, _| None);
        let mut changes = self.without_failures(outcomes);
        if stateful.rows_change && !self.dataflow.dialect.is_first() {
            changes = consolidated(changes);
        }
        let steps = branch.steps.clone();
        self.without_failures(
            changes.flat_map_batches(move |batch| steps.run_changes(batch).map_err(retry_later)),
        )
    }

    fn operator(&mut self, stateful: &Stateful) -> Stream<Row, Outcome> {
        let Stateful {
            operator,
            keys,
            inputs,
            ..
        } = stateful;
        let groups = self.groups(stateful);
        let meets_state = inputs.iter().any(Flow::has_state);
        let inputs = Vec::from_iter(
            inputs
                .iter()
                .map(|it| by_key(self.flow(it, meets_state), *keys)),
        );
        let sides = || {
            let [left, right] = [0, 1].map(|side| inputs[side].map_values(move |it| (side, it)));
            left.merge(&right)
        };
        let (name, input) = (&self.name(operator.name()), &inputs[0]);
        match operator.clone() {
            Operator::Upsert(it) => gathered(input, Change::size)
                .map_values(Compact)
                .process_with_maps(name, it),
            Operator::Latest => input
                .flat_map_values(|it| it.new)
                .process_with_maps(name, Latest),
            Operator::Aggregate(it, _) if self.dataflow.dialect.is_first() => input
                .map_values(|it| (it.old, it.new))
                .process_with_maps(name, RowByRow(it)),
            Operator::Aggregate(it, panes) => {
                partials(input, groups.first(), &it.calls, *keys, panes, name)
                    .map_values(Compact)
                    .process_with_maps(name, it)
            }
            Operator::Sessions(it) => input.map_values(Compact).process_with_maps(name, it),
            Operator::MergingSessions(it) => {
                let operator = it.clone();
                gathered(input, Change::size)
                    .map_values(move |all| Compact(operator.sessions_of(all)))
                    .process_with_maps(name, it)
            }
            // With a grace, rows wait for their time anyway.
            Operator::Over(it) if it.grace.is_some() => input
                .map_values(|it| Compact(vec![it]))
                .process_with_maps(name, it),
            Operator::Over(it) => {
                let over = it.clone();
                gathered(input, Change::size)
                    .map_values(move |all| Compact(over.candidates(all)))
                    .process_with_maps(name, it)
            }
            Operator::StreamJoin(it) => chunks(&sides(), &groups)
                .map(|(key, side), chunk| (key, (side, chunk.into())))
                .process_with_maps(name, it),
            Operator::Join(it) => sides().process_with_maps(name, it),
            Operator::AsOfJoin(it) if it.grace.is_some() => sides()
                .map_values(|it| Compact(vec![it]))
                .process_with_maps(name, it),
            Operator::AsOfJoin(it) => gathered(&sides(), |(_, it)| it.size())
                .map_values(Compact)
                .process_with_maps(name, it),
        }
    }

    /// For each of the operator's inputs, or for none.
    fn groups(&self, stateful: &Stateful) -> Vec<Stream<Row, Group>> {
        let (topics, keys) = (stateful.columnar_topics(), stateful.keys);
        let batches = topics.into_iter().filter_map(|it| self.batches.get(it));
        batches
            .map(|it| it.flat_map_records(move |_, batch| batch.into_groups(keys)))
            .collect()
    }

    fn without_failures(&self, outcomes: Stream<Key, Outcome>) -> Changes {
        let failed = self.destination.failed_rows.clone();
        let Some(topic) = self.destination.dead_letters else {
            return outcomes.try_map_values(move |outcome| {
                outcome.inspect_err(|it| *lock(&failed.fatal) = Some(it.clone()))
            });
        };
        let (changes, failures) = outcomes.branch(|_, it| it.is_ok());

        failures
            .inspect(move |_, _| _ = failed.set_aside.fetch_add(1, Relaxed))
            .flat_map(|_, outcome| outcome.err().map(|it| ((), it.to_string())))
            .to(&Topic::new(topic, Ignored, Text));
        changes.flat_map_values(Result::ok)
    }

    /// An operator's number is higher than those of its inputs.
    fn name(&mut self, operator: &str) -> String {
        self.operators += 1;
        format!("{operator}{}", self.operators)
    }
}

fn in_parts(changes: Vec<(usize, Change)>) -> Vec<Vec<(usize, Change)>> {
    let (mut parts, mut last, mut bytes) = (Vec::new(), Vec::new(), 0);
    for (scan, change) in changes {
        bytes += change.size();
        if bytes > PART_BYTES {
            parts.push(std::mem::take(&mut last));
            bytes = change.size();
        }
        last.push((scan, change));
    }
    parts.extend((!last.is_empty()).then_some(last));
    parts
}

/// Makes the first columns the key. If an update changes that, it becomes a removal and an addition.
fn by_key(changes: Changes, columns: usize) -> Stream<Row, Change> {
    changes.flat_map(move |_, mut change| {
        let key_of = |row: &mut Row| Row::from_iter(row.drain(..columns).map(Value::normalized));
        let (from, to) = (
            change.old.as_mut().map(key_of),
            change.new.as_mut().map(key_of),
        );
        let removal = from
            .filter(|it| Some(it) != to.as_ref())
            .and_then(|key| Some((key, Change::of(change.id.clone(), change.old.take(), None)?)));
        removal.into_iter().chain(to.map(|key| (key, change)))
    })
}

/// Leaves one change of each row for each commit.
fn consolidated(changes: Changes) -> Changes {
    let add = |total: &mut Option<Change>, next: Change| {
        let old = total.take().map_or(next.old, |it| it.old);
        total
            .insert(Change {
                id: next.id,
                old,
                new: next.new,
            })
            .size()
    };
    changes
        .map(|_, mut change| (std::mem::take(&mut change.id), change))
        .combine(add)
        .flat_map(|id, total| total.and_then(|it| Some((None, Change::of(id, it.old, it.new)?))))
}

/// Aggregates each commit's rows before they are repartitioned.
fn partials(
    input: &Stream<Row, Change>,
    groups: Option<&Stream<Row, Group>>,
    calls: &[Call],
    keys: usize,
    panes: Option<Panes>,
    name: &str,
) -> Stream<Row, Partial> {
    if let Some(panes) = panes {
        return by_panes(input, calls, panes, name);
    }
    let (calls, mut rows) = (calls.to_vec(), input.map_values(KeyedRows::One));
    if let Some(groups) = groups {
        rows = rows.merge(&groups.map_values(KeyedRows::Several));
    }
    let partials = rows.combine(move |partial: &mut Partial, rows| match rows {
        KeyedRows::One(it) => partial.add(&calls, it.old, it.new),
        KeyedRows::Several(group) => partial.add_group(&calls, &group),
    });
    match keys {
        0 => partials.start_with(Row::new(), Partial::default()),
        _ => partials,
    }
}

/// A key's panes are repartitioned as one record, so that a record's effects stay together, and then added to their windows.
fn by_panes(
    input: &Stream<Row, Change>,
    calls: &[Call],
    panes: Panes,
    name: &str,
) -> Stream<Row, Partial> {
    let [of_rows, of_panes] = [(); 2].map(|()| calls.to_vec());
    input
        .map(move |mut key, change| {
            let start = std::mem::take(&mut key[panes.column]).as_integer();
            (key, (start, change))
        })
        .with_timestamps()
        .combine(move |all: &mut PanePartials, ((start, change), time)| {
            all.add(&of_rows, start, change, time)
        })
        .map_values(|all| Compact(all.panes))
        .split_keys(name, move |key, Compact(all)| {
            all.into_iter().flat_map(move |(start, time, pane)| {
                let pane = Arc::new(pane);
                panes
                    .windows(key.clone(), start)
                    .map(move |window| Record::new(window, pane.clone(), time))
            })
        })
        .combine(move |window: &mut Partial, pane| window.merge(&of_panes, &pane))
}

/// Packs the rows that each side of a [`StreamJoin`] has for a key.
fn chunks(
    sides: &Stream<Row, (usize, Change)>,
    groups: &[Stream<Row, Group>],
) -> Stream<(Row, u8), Vec<u8>> {
    let mut rows = sides.map(|key, (side, it)| ((key, side as u8), KeyedRows::One(it)));
    for (side, groups) in (0..).zip(groups) {
        rows = rows.merge(&groups.map(move |key, it| ((key, side), KeyedRows::Several(it))));
    }
    rows.with_timestamps().in_chunks(StreamJoin::append)
}

/// For an operator that visits a key's neighbouring rows once for all changes of a commit.
fn gathered<T: Data>(input: &Stream<Row, T>, size: fn(&T) -> usize) -> Stream<Row, Vec<T>> {
    let add = move |(all, bytes): &mut (Vec<T>, usize), next| {
        *bytes += size(&next);
        all.push(next);
        *bytes
    };
    input.combine(add).map_values(|(all, _)| all)
}
