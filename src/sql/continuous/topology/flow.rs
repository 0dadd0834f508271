//! [`Flow`]: the rows of a part of a query, and where they come from.

use datafusion::common::DFSchema;
use klamm_sql_functions::Call;
use klamm_sql_operators::{
    Aggregate, AsOfJoin, Check, Expression, Join, MergingSessions, Over, Sessions, Step, Steps,
    StreamJoin, Upsert, nullable,
};
use klamm_sql_read::{Bounds, Source};

use super::panes::Panes;

/// The rows of a part of a query, and where they come from.
#[derive(Default)]
pub struct Flow {
    /// Several after a union.
    pub branches: Vec<Branch>,
    /// Why its rows can change, if they can.
    pub changes: Option<&'static str>,
}

/// One input of a union, or the only source of a flow's rows.
pub struct Branch {
    /// Where the rows come from.
    pub origin: Origin,
    /// What happens to the rows afterwards.
    pub steps: Steps,
}

/// Where a branch's rows come from.
pub enum Origin {
    /// A topic's records.
    Scan(Box<Scan>),
    /// The results of an operator with state.
    State(Box<Stateful>),
}

/// Reads a topic's records as rows.
#[derive(Clone)]
pub struct Scan {
    /// The topic and all its columns.
    pub source: Source,
    /// The indexes of the columns that are read. `None` means all.
    pub columns: Option<Vec<usize>>,
    /// The records that the query's conditions may admit.
    pub bounds: Bounds,
    /// A row's event time, if an operator needs it.
    pub clock: Option<Expression>,
}

/// An operator with state, and its inputs.
pub struct Stateful {
    /// The operator and its settings.
    pub operator: Operator,
    /// How many of its inputs' first columns are the key.
    pub keys: usize,
    /// One input, or a join's left and right side.
    pub inputs: Vec<Flow>,
    /// Whether the operator can update or remove its results.
    pub rows_change: bool,
}

/// The operators with state.
#[derive(Clone)]
pub enum Operator {
    /// `latest(topic)`.
    Latest,
    /// A table with a key that its user has chosen.
    Upsert(Upsert),
    /// `GROUP BY`, with the panes of a hopping window that has any.
    Aggregate(Aggregate, Option<Panes>),
    /// Sessions with a grace.
    Sessions(Sessions),
    /// Sessions without a grace.
    MergingSessions(MergingSessions),
    /// Window functions.
    Over(Over),
    /// Any join that the two below don't serve.
    Join(Join),
    /// An inner join of rows that never change or expire.
    StreamJoin(StreamJoin),
    /// `ASOF JOIN`.
    AsOfJoin(AsOfJoin),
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
    pub(crate) fn columnar_topics(&self) -> Vec<&str> {
        let takes_columns = match &self.operator {
            Operator::Aggregate(it, None) => {
                !it.dialect.is_first() && it.calls.iter().all(Call::takes_columns)
            }
            Operator::StreamJoin(_) => true,
            _ => false,
        };
        let topics = self.inputs.iter().map(|input| match &input.branches[..] {
            [
                Branch {
                    origin: Origin::Scan(scan),
                    ..
                },
            ] if takes_columns => Some(&*scan.source.topic),
            _ => None,
        });
        topics.collect::<Option<_>>().unwrap_or_default()
    }
}

impl Flow {
    /// A flow with one branch and no steps. `changes` says why its rows can change, if they can.
    pub fn new(origin: Origin, schema: &DFSchema, changes: Option<&'static str>) -> Flow {
        let steps = Steps::new(nullable(schema), Vec::new());
        Flow {
            branches: vec![Branch { origin, steps }],
            changes,
        }
    }

    /// Whether rows can be updated or removed.
    pub fn rows_change(&self) -> bool {
        self.changes.is_some()
    }

    /// Whether any rows come from an operator with state.
    pub fn has_state(&self) -> bool {
        self.branches
            .iter()
            .any(|it| matches!(it.origin, Origin::State(_)))
    }

    pub(crate) fn scans(&self) -> Vec<(&Scan, &Steps)> {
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
    pub(crate) fn takes_columns_of(&self, topic: &str) -> bool {
        self.branches.iter().any(|branch| match &branch.origin {
            Origin::Scan(_) => false,
            Origin::State(it) => {
                it.columnar_topics().contains(&topic)
                    || it.inputs.iter().any(|it| it.takes_columns_of(topic))
            }
        })
    }

    /// Adds the step to each branch.
    pub fn then(mut self, step: Step) -> Flow {
        for branch in &mut self.branches {
            branch.steps.steps.push(step.clone());
        }
        self
    }

    /// Adds the checks to each branch.
    pub fn checked(mut self, checks: &[Check]) -> Flow {
        for branch in &mut self.branches {
            branch.steps.checks.extend_from_slice(checks);
        }
        self
    }
}
