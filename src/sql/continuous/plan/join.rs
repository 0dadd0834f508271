//! Plans joins.

use anyhow::{bail, ensure, Result};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{NullEquality, ScalarValue};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    self as logical, BinaryExpr, Expr, ExprSchemable, JoinType, Operator,
};

use super::{clock, Flow, Origin, Planner};
use crate::continuous::operators::{Interval, Join};
use crate::continuous::step::Step;
use crate::language::{checked_operator, interval_micros, time_of, Kind};

/// A condition by which the partners of one side's rows can be only so much later.
struct Limit<'a> {
    /// The time of the left side, and that of the right side.
    times: [&'a Expr; 2],
    side: usize,
    micros: i64,
    is_integer: bool,
}

impl Planner<'_> {
    pub(super) fn join(&mut self, node: &logical::Join) -> Result<Flow> {
        let is_outer = match node.join_type {
            JoinType::Inner => [false, false],
            JoinType::Left => [true, false],
            JoinType::Right => [false, true],
            JoinType::Full => [true, true],
            _ => bail!("INTERSECT, EXCEPT, semi joins and anti joins aren't supported. Use an inner or outer join"),
        };
        ensure!(
            !node.on.is_empty(),
            "a join needs an equality between its sides, by which their rows are partitioned"
        );
        let (interval, times) = self.find_interval(node)?.unzip();
        self.uses_grace |= interval.is_some();
        let mut side =
            |side: usize| self.join_input(node, side, times.as_ref().map(|it| &it[side]));
        let inputs = [side(0)?, side(1)?];
        let revises = is_outer.contains(&true) && interval.is_none_or(|it| !it.is_final);
        let changes = (inputs[0].changes.or(inputs[1].changes))
            .or(revises.then_some("an outer join's do when a partner comes, unless it limits time and has WITH (grace = '…')"));
        let join = Join {
            widths: [&node.left, &node.right].map(|it| it.schema().fields().len()),
            is_outer,
            nulls_are_equal: node.null_equality == NullEquality::NullEqualsNull,
            condition: node
                .filter
                .as_ref()
                .map(|it| self.expression(it, &node.schema))
                .transpose()?,
            interval,
        };
        Ok(Flow::new(
            Origin::Join(join.into(), node.on.len(), inputs),
            changes,
        ))
    }

    /// Its rows have the key, their own columns, and the time.
    fn join_input(
        &mut self,
        node: &logical::Join,
        side: usize,
        time: Option<&Expr>,
    ) -> Result<Flow> {
        let input = [&node.left, &node.right][side];
        let keys = node
            .on
            .iter()
            .map(|(left, right)| [left, right][side].clone());
        let columns = Vec::from_iter(
            keys.chain(input.schema().iter().map(Expr::from))
                .chain(time.cloned()),
        );
        let flow = self
            .flow(input, time)?
            .then(self.projection(&columns, input.schema())?);
        let checks = [
            Some(Step::CheckKey(0..node.on.len())),
            time.map(|_| Step::CheckTime(columns.len() - 1)),
        ];
        Ok(checks.into_iter().flatten().fold(flow, Flow::then))
    }

    /// Also returns the time of each side.
    fn find_interval(&self, node: &logical::Join) -> Result<Option<(Interval, [Expr; 2])>> {
        let conditions = node.filter.iter().flat_map(split_conjunction);
        let mut limits = Vec::from_iter(conditions.filter_map(|it| limit_of(it, node)));
        // Integers may be something else than times.
        limits.sort_by_key(|it| it.is_integer);
        for left in limits.iter().filter(|it| it.side == 0) {
            let right = limits
                .iter()
                .find(|it| it.side == 1 && it.times == left.times);
            let times = [
                time_of(left.times[0], &node.schema)?,
                time_of(left.times[1], &node.schema)?,
            ];
            let is_direct = |(time, input): (_, &std::sync::Arc<_>)| {
                clock::in_records(time, input, self.sources).is_some()
            };
            if let (Some(right), Some(grace), true) = (
                right,
                self.grace,
                times.iter().zip([&node.left, &node.right]).all(is_direct),
            ) {
                let interval = Interval {
                    reach: [left.micros, right.micros],
                    grace,
                    is_final: self.kind == Kind::Stream,
                };
                return Ok(Some((interval, times)));
            }
        }
        Ok(None)
    }
}

fn limit_of<'a>(condition: &'a Expr, node: &logical::Join) -> Option<Limit<'a>> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else {
        return None;
    };
    let ((partner, before), (own, after)) = match op {
        Operator::Lt | Operator::LtEq => (split_shift(left), split_shift(right)),
        Operator::Gt | Operator::GtEq => (split_shift(right), split_shift(left)),
        _ => return None,
    };
    let side_of = |time: &Expr| {
        [&node.left, &node.right].iter().position(|input| {
            time.column_refs()
                .iter()
                .all(|it| input.schema().has_column(it))
        })
    };
    let (side, kind, mut times) = (
        side_of(own)?,
        own.get_type(&node.schema).ok()?,
        [own, partner],
    );
    times.rotate_left(side);
    let limit = Limit {
        times,
        side,
        micros: after.checked_sub(before)?,
        is_integer: kind.is_integer(),
    };
    (side_of(partner)? != side && (limit.is_integer || matches!(kind, DataType::Timestamp(..))))
        .then_some(limit)
}

/// Separates a time from the constant that is added to it, in microseconds.
fn split_shift(expr: &Expr) -> (&Expr, i64) {
    let (time, operator, shift) = match expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => (&**left, Some(*op), &**right),
        Expr::ScalarFunction(call) if call.args.len() == 2 => {
            (&call.args[0], checked_operator(call.name()), &call.args[1])
        }
        _ => return (expr, 0),
    };
    let micros = match shift.as_literal() {
        Some(ScalarValue::IntervalMonthDayNano(Some(it))) => interval_micros(*it),
        Some(ScalarValue::Int64(Some(millis))) => millis.checked_mul(1000),
        _ => None,
    };
    match operator.zip(micros) {
        Some((Operator::Plus, micros)) => (time, micros),
        Some((Operator::Minus, micros)) => (time, micros.saturating_neg()),
        _ => (expr, 0),
    }
}
