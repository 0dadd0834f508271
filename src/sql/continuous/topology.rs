//! Connects a plan's operators in a topology.

use std::collections::BTreeMap;
use std::ops::RangeFrom;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::Arc;

use klamm_streams::format::{Ignored, Nullable, Raw, Text};
use klamm_streams::{Stream, Topic, Topology};

use super::input::{Input, InputRecord};
use super::operators::Latest;
use super::plan::{Branch, Flow, Origin};
use super::{step, Change, Outcome, Plan};
use crate::data::{Row, Value};
use crate::read::Schemas;

/// Where a query writes.
pub struct Destination<'a> {
    pub topic: &'a str,
    pub schema_id: u32,
    pub dead_letters: Option<&'a str>,
    /// Counts the rows that go there after an operator with state. The library counts the malformed records.
    pub failed_rows: Arc<AtomicU64>,
}

/// `None` after an operator with state.
type Key = Option<InputRecord>;
type Changes = Stream<Key, Change>;
type Records = Stream<InputRecord, Vec<(usize, Change)>>;

impl Plan {
    pub fn topology(&self, schemas: &Schemas, destination: &Destination<'_>) -> Topology {
        let (topology, mut inputs) = (Topology::new(), BTreeMap::new());
        collect_inputs(&self.flow, schemas, &mut inputs);
        let read = |(topic, input): (_, Input)| {
            (
                topic,
                (
                    topology.stream_with(topic, move |record, partition| {
                        input.read(record, partition)
                    }),
                    0..,
                ),
            )
        };
        let mut wiring = Wiring {
            topics: inputs.into_iter().map(read).collect(),
            operators: 0,
            destination,
        };
        let (results, schema_id) = (self.results.clone(), destination.schema_id);
        let records = wiring
            .flow(&self.flow, false)
            .map(move |input, change| results.record(schema_id, input, change));
        records.to(&Topic::new(destination.topic, Nullable(Raw), Nullable(Raw)));
        topology
    }
}

/// A topology reads each topic once. [`Wiring`] visits the scans in the same order.
fn collect_inputs<'a>(flow: &'a Flow, schemas: &Schemas, inputs: &mut BTreeMap<&'a str, Input>) {
    for Branch { origin, steps } in &flow.branches {
        match origin {
            Origin::Scan(scan) => inputs
                .entry(&scan.source.topic)
                .or_default()
                .add(scan, steps, schemas),
            Origin::Latest(input) | Origin::Aggregate(.., input) => {
                collect_inputs(input, schemas, inputs)
            }
            Origin::Join(.., sides) => sides
                .iter()
                .for_each(|it| collect_inputs(it, schemas, inputs)),
        }
    }
}

struct Wiring<'a> {
    /// Each with the indexes of its remaining scans.
    topics: BTreeMap<&'a str, (Records, RangeFrom<usize>)>,
    operators: usize,
    destination: &'a Destination<'a>,
}

impl Wiring<'_> {
    /// `meets_state` says whether it will be merged with the results of an operator.
    fn flow(&mut self, flow: &Flow, meets_state: bool) -> Changes {
        let branches = flow
            .branches
            .iter()
            .map(|it| match (self.branch(it), &it.origin) {
                // Merged streams share their tasks. If those had state, the topic could never get more partitions.
                (records, Origin::Scan(_)) if meets_state || flow.has_state() => records
                    .key_by(|_, it| it.id.clone())
                    .repartition(&self.name("scan"))
                    .key_by(|_, _| None),
                (changes, _) => changes,
            });
        branches
            .reduce(|all, next| all.merge(&next))
            .expect("a flow has a branch")
    }

    fn branch(&mut self, branch: &Branch) -> Changes {
        let outcomes = match branch.origin {
            Origin::Scan(ref scan) => return self.scan(&scan.source.topic),
            Origin::Latest(ref input) => (by_key(self.flow(input, false), 1)
                .flat_map_values(|it| it.new))
            .process_with_maps(&self.name("latest"), Latest),
            Origin::Aggregate(ref aggregate, keys, ref input) => {
                (by_key(self.flow(input, false), keys).map_values(|it| (it.old, it.new)))
                    .process_with_maps(&self.name("aggregate"), aggregate.clone())
            }
            Origin::Join(ref join, keys, ref inputs) => {
                let [left, right] = [0, 1].map(|side| {
                    by_key(self.flow(&inputs[side], inputs[1 - side].has_state()), keys)
                        .map_values(move |it| (side, it))
                });
                left.merge(&right)
                    .process_with_maps(&self.name("join"), (**join).clone())
            }
        };
        let steps = branch.steps.clone();
        self.without_failures(outcomes.flat_map(move |_, outcome| {
            let mut outcomes = Vec::new();
            match outcome {
                Ok(change) => step::run(&steps, change, &mut outcomes),
                failure => outcomes.push(failure),
            }
            outcomes.into_iter().map(|it| (None, it))
        }))
    }

    fn scan(&mut self, topic: &str) -> Changes {
        let (records, scans) = self.topics.get_mut(topic).expect("its input was collected");
        let scan = scans.next();
        records.flat_map(move |key, changes| {
            let own = changes
                .into_iter()
                .filter(move |(index, _)| Some(*index) == scan);
            own.map(move |(_, change)| (Some(key.clone()), change))
        })
    }

    fn without_failures(&self, outcomes: Stream<Key, Outcome>) -> Changes {
        let Some(topic) = self.destination.dead_letters else {
            return outcomes.try_map_values(|it| it);
        };
        let ((changes, failures), count) = (
            outcomes.branch(|_, it| it.is_ok()),
            self.destination.failed_rows.clone(),
        );
        failures
            .inspect(move |_, _| _ = count.fetch_add(1, Relaxed))
            .flat_map(|_, outcome| outcome.err().map(|it| ((), it.to_string())))
            .to(&Topic::new(topic, Ignored, Text));
        changes.flat_map_values(Result::ok)
    }

    fn name(&mut self, operator: &str) -> String {
        self.operators += 1;
        format!("{operator}{}", self.operators)
    }
}

/// Makes the first columns the key. If an update changes that, it becomes a removal and an addition.
fn by_key(changes: Changes, columns: usize) -> Stream<Row, Change> {
    changes.flat_map(
        move |_,
              Change {
                  id,
                  mut old,
                  mut new,
              }| {
            let [from, to] = [&mut old, &mut new].map(|row| {
                Some(Row::from_iter(
                    row.as_mut()?.drain(..columns).map(Value::normalized),
                ))
            });
            let removal = from.filter(|it| Some(it) != to.as_ref()).map(|key| {
                (
                    key,
                    Change {
                        id: id.clone(),
                        old: old.take(),
                        new: None,
                    },
                )
            });
            removal
                .into_iter()
                .chain(to.map(|key| (key, Change { id, old, new })))
        },
    )
}
