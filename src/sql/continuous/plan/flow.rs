//! [`Flow`]: the rows of a part of a query, and where they come from.

use datafusion::common::DFSchema;

use super::Panes;
use crate::continuous::expression::{nullable, Expression};
use crate::continuous::operators::{
    Aggregate, AsOfJoin, Call, Function, Join, MergingSessions, Over, Sessions, StreamJoin, Upsert,
};
use crate::continuous::step::{Check, Step, Steps};
use crate::read::Source;
use crate::tables::Bounds;

#[derive(Default)]
pub struct Flow {
    /// Several after a union.
    pub branches: Vec<Branch>,
    /// Why its rows can change, if they can.
    pub(super) changes: Option<&'static str>,
}

pub struct Branch {
    pub origin: Origin,
    pub steps: Steps,
}

pub enum Origin {
    Scan(Box<Scan>),
    State(Box<Stateful>),
}

#[derive(Clone)]
pub struct Scan {
    pub source: Source,
    pub columns: Option<Vec<usize>>,
    pub bounds: Bounds,
    /// A row's event time, if an operator needs it.
    pub clock: Option<Expression>,
}

pub struct Stateful {
    pub operator: Operator,
    /// How many of its inputs' first columns are the key.
    pub keys: usize,
    pub inputs: Vec<Flow>,
    pub rows_change: bool,
}

#[derive(Clone)]
pub enum Operator {
    Latest,
    Upsert(Upsert),
    Aggregate(Aggregate, Option<Panes>),
    Sessions(Sessions),
    MergingSessions(MergingSessions),
    Over(Over),
    Join(Join),
    StreamJoin(StreamJoin),
    AsOfJoin(AsOfJoin),
}

/// How a row's value in one column can change.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Trend {
    Constant,
    Growing,
    Any,
}

impl Operator {
    /// It is part of the names of its topics.
    pub fn name(&self) -> &'static str {
        match self {
            Operator::Latest => "latest",
            Operator::Upsert(_) => "upsert",
            Operator::Aggregate(..) => "aggregate",
            Operator::Sessions(_) | Operator::MergingSessions(_) => "sessions",
            Operator::Over(_) => "over",
            Operator::Join(_) | Operator::StreamJoin(_) => "join",
            Operator::AsOfJoin(_) => "asof",
        }
    }
}

impl Stateful {
    /// The topic of each input, if it reads them all directly and can take their rows as columns.
    pub fn columnar_topics(&self) -> Vec<&str> {
        let takes_columns = match &self.operator {
            Operator::Aggregate(it, None) => {
                !it.dialect.is_first() && it.calls.iter().all(Call::takes_columns)
            }
            Operator::StreamJoin(_) => true,
            _ => false,
        };
        let topics = self.inputs.iter().map(|input| match &input.branches[..] {
            [Branch {
                origin: Origin::Scan(scan),
                ..
            }] if takes_columns => Some(&*scan.source.topic),
            _ => None,
        });
        topics.collect::<Option<_>>().unwrap_or_default()
    }
}

impl Flow {
    pub(super) fn new(origin: Origin, schema: &DFSchema, changes: Option<&'static str>) -> Flow {
        let steps = Steps::new(nullable(schema), Vec::new());
        Flow {
            branches: vec![Branch { origin, steps }],
            changes,
        }
    }

    pub fn rows_change(&self) -> bool {
        self.changes.is_some()
    }

    pub fn has_state(&self) -> bool {
        self.branches
            .iter()
            .any(|it| matches!(it.origin, Origin::State(_)))
    }

    pub fn scans(&self) -> Vec<(&Scan, &Steps)> {
        let of_branches = self
            .branches
            .iter()
            .flat_map(|branch| match &branch.origin {
                Origin::Scan(scan) => vec![(&**scan, &branch.steps)],
                Origin::State(it) => it.inputs.iter().flat_map(Flow::scans).collect(),
            });
        of_branches.collect()
    }

    /// Whether any of its operators can take the topic's rows as columns.
    pub fn takes_columns_of(&self, topic: &str) -> bool {
        self.branches.iter().any(|branch| match &branch.origin {
            Origin::Scan(_) => false,
            Origin::State(it) => {
                it.columnar_topics().contains(&topic)
                    || it.inputs.iter().any(|it| it.takes_columns_of(topic))
            }
        })
    }

    /// How each column can change, if the rows are groups that are never removed.
    pub(super) fn trends(&self) -> Option<Vec<Trend>> {
        let [Branch {
            origin: Origin::State(state),
            steps,
        }] = &self.branches[..]
        else {
            return None;
        };
        let (Operator::Aggregate(aggregate, _), None) = (&state.operator, state.inputs[0].changes)
        else {
            return None;
        };
        // Other functions and expressions can fail, which removes their row.
        let of_calls = aggregate.calls.iter().map(|call| match call.function {
            Function::Count => Some(Trend::Growing),
            Function::Min | Function::Max => Some(Trend::Any),
            _ => None,
        });
        let of_keys = std::iter::repeat_n(Some(Trend::Constant), state.keys);
        let trends: Vec<_> = of_keys.chain(of_calls).collect::<Option<_>>()?;
        steps
            .steps
            .iter()
            .try_fold(trends, |trends, step| match step {
                Step::Project(columns) => {
                    columns.iter().map(|it| Some(trends[it.column?])).collect()
                }
                _ => None,
            })
    }

    pub(super) fn then(mut self, step: Step) -> Flow {
        for branch in &mut self.branches {
            branch.steps.steps.push(step.clone());
        }
        self
    }

    pub(super) fn checked(mut self, checks: &[Check]) -> Flow {
        for branch in &mut self.branches {
            branch.steps.checks.extend_from_slice(checks);
        }
        self
    }
}
