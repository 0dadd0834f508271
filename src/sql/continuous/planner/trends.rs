//! [`Trend`]: how the columns of an aggregate's rows can change, which tells a top-N what it may forget.

use klamm_sql_functions::Function;
use klamm_sql_operators::Step;
use klamm_sql_topology::{Branch, Flow, Operator, Origin};

/// How a row's value in one column can change.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Trend {
    Constant,
    Growing,
    Any,
}

/// How each column can change, if the rows are groups that are never removed.
pub(super) fn trends(flow: &Flow) -> Option<Vec<Trend>> {
    let [
        Branch {
            origin: Origin::State(state),
            steps,
        },
    ] = &flow.branches[..]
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
            Step::Project(columns) => columns.iter().map(|it| Some(trends[it.column?])).collect(),
            _ => None,
        })
}
