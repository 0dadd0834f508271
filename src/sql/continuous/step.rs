//! [`Step`]: an operator without state.

use super::expression::Expression;
use super::{check_key_size, Change, Failure, Outcome};
use crate::data::{Row, Value};

#[derive(Clone)]
pub enum Step {
    Filter(Expression),
    Project(Vec<Expression>),
    /// A row for each item of the list in this column.
    Unnest {
        column: usize,
        keeps_null: bool,
    },
    /// Tells apart the rows of a union's inputs.
    Tag(i64),
    /// Refuses a row if these columns together are too large for a store's key.
    CheckKey(std::ops::Range<usize>),
    /// Refuses a row without a time in this column.
    CheckTime(usize),
}

/// Passes a change through the steps. A row that fails is absent from then on, so only its arrival is reported.
pub fn run(steps: &[Step], Change { mut id, old, new }: Change, out: &mut Vec<Outcome>) {
    let Some((step, rest)) = steps.split_first() else {
        return out.extend(Change::of(id, old, new).map(Ok));
    };
    if let Step::Unnest { column, keeps_null } = *step {
        let [mut old, mut new] = [old, new].map(|row| {
            row.into_iter()
                .flat_map(move |it| unnest(it, column, keeps_null))
        });
        let pairs =
            std::iter::from_fn(|| Some((old.next(), new.next())).filter(|it| *it != (None, None)));
        for (index, (old, new)) in (0..).zip(pairs) {
            run(
                rest,
                Change {
                    id: [&id[..], &[Value::Integer(index)]].concat(),
                    old,
                    new,
                },
                out,
            );
        }
        return;
    }
    if let Step::Tag(tag) = step {
        id.push(Value::Integer(*tag));
    }
    let old = old.and_then(|row| step.apply(row).ok()?);
    let new = new.and_then(|row| {
        step.apply(row)
            .map_err(|reason| out.push(Err(Failure::new(&id, &reason))))
            .ok()?
    });
    if old.is_some() || new.is_some() {
        run(rest, Change { id, old, new }, out);
    }
}

impl Step {
    fn apply(&self, row: Row) -> Result<Option<Row>, String> {
        match self {
            Step::Filter(condition) => Ok(condition.holds(&row)?.then_some(row)),
            Step::Project(columns) => columns
                .iter()
                .map(|it| it.evaluate(&row))
                .collect::<Result<_, _>>()
                .map(Some),
            Step::CheckKey(columns) => check_key_size(&row[columns.clone()]).map(|()| Some(row)),
            Step::CheckTime(column) if row[*column].is_null() => {
                Err("the time is null, so a grace can't apply".into())
            }
            Step::CheckTime(_) | Step::Unnest { .. } | Step::Tag(_) => Ok(Some(row)),
        }
    }
}

fn unnest(mut row: Row, column: usize, keeps_null: bool) -> impl Iterator<Item = Row> {
    let items = match std::mem::take(&mut row[column]) {
        Value::List(items) => items,
        null => Vec::from_iter(keeps_null.then_some(null)),
    };
    items.into_iter().map(move |item| {
        let mut row = row.clone();
        row[column] = item;
        row
    })
}
