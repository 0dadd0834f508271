//! Plans joins.

use anyhow::{Result, bail, ensure};
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, NullEquality, ScalarValue};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    self as logical, BinaryExpr, Expr, ExprSchemable, JoinType, LogicalPlan, Operator,
};
use klamm_sql_functions::{Order, checked_operator, interval_micros, time_of};
use klamm_sql_language::Kind;
use klamm_sql_operators::{AsOfJoin, Check, Interval, Join, Step, Steps, StreamJoin, nullable};
use klamm_sql_topology::{self as topology, Flow};

use super::{LIMITS, Planner, columns_of};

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
            JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => {
                return self.subquery_join(node);
            }
            _ => bail!("a semi or anti join must keep its left side"),
        };
        ensure!(
            !node.on.is_empty()
                || [&node.left, &node.right]
                    .iter()
                    .any(|it| it.max_rows() == Some(1)),
            "a join needs an equality between its sides, unless one is an aggregate without GROUP \
             BY"
        );
        let flow = self.join_operator(node, is_outer, &node.schema)?;
        // This way the pairs of many changes are tested at once.
        Ok(
            match node
                .filter
                .as_ref()
                .filter(|_| node.join_type == JoinType::Inner)
            {
                Some(condition) => {
                    flow.then(Step::Filter(self.expression(condition, &node.schema)?))
                }
                None => flow,
            },
        )
    }

    pub(super) fn join_operator(
        &mut self,
        node: &logical::Join,
        is_outer: [bool; 2],
        results: &DFSchema,
    ) -> Result<Flow> {
        let sides = [&*node.left, &node.right];
        let (mut interval, mut times, mut condition) = (None, None, None);
        if let Some(filter) = &node.filter {
            let pairs = node.left.schema().join(node.right.schema())?;
            (interval, times) = self.find_interval(filter, sides, &pairs)?.unzip();
            if node.join_type != JoinType::Inner {
                let test = self.projection(std::slice::from_ref(filter), &pairs)?;
                condition = Some(Steps::new(nullable(&pairs), vec![test]));
            }
        }
        let inputs = self.join_inputs(sides, &node.on, None, times)?;
        let revises = !matches!(node.join_type, JoinType::Inner | JoinType::LeftSemi)
            && interval.is_none_or(|it| !it.is_final);
        let changes = (inputs[0].changes.or(inputs[1].changes)).or(revises.then_some(
            "those of an outer join or a subquery do when a partner comes, unless it limits time \
             and has WITH (grace = '…')",
        ));
        let join = Join {
            widths: sides.map(|it| it.schema().fields().len()),
            is_outer,
            marks: node.join_type != JoinType::Inner && !node.join_type.is_outer(),
            nulls_are_equal: node.null_equality == NullEquality::NullEqualsNull,
            condition,
            interval,
            limits: LIMITS,
        };
        let operator = match (node.join_type, changes, interval) {
            (JoinType::Inner, None, None) if !self.dialect.is_first() => {
                topology::Operator::StreamJoin(StreamJoin {
                    nulls_are_equal: join.nulls_are_equal,
                    limits: LIMITS,
                })
            }
            _ => topology::Operator::Join(join),
        };
        Ok(self.stateful(operator, node.on.len(), inputs, results, changes))
    }

    pub(super) fn as_of_join(&mut self, node: &logical::AsOfJoin) -> Result<Flow> {
        let (sides, logical::AsOfMatch { left, op, right }) =
            ([&*node.left, &node.right], &*node.match_condition);
        let (looks_back, kind) = (
            matches!(op, Operator::Gt | Operator::GtEq),
            left.get_type(node.left.schema())?,
        );
        let times = [
            time_of(left, node.left.schema())?,
            time_of(right, node.right.schema())?,
        ];
        let is_time = kind.is_integer() || matches!(kind, DataType::Timestamp(..));
        let times =
            Some(times).filter(|it| looks_back && is_time && self.has_grace_for_both(it, sides));
        let join = AsOfJoin {
            widths: sides.map(|it| it.schema().fields().len()),
            order: Order(vec![SortOptions::new(!looks_back, true)]),
            is_inclusive: matches!(op, Operator::GtEq | Operator::LtEq),
            grace: times.as_ref().and_then(|_| self.use_grace(0)),
            limits: LIMITS,
        };
        let changes = join.grace.is_none().then_some(
            "an ASOF JOIN's do when a version is delayed, unless it looks back and has WITH \
             (grace = '…')",
        );
        let inputs = self.join_inputs(sides, &node.on, Some([left, right]), times)?;
        Ok(self.stateful(
            topology::Operator::AsOfJoin(join),
            node.on.len(),
            inputs,
            &node.schema,
            changes,
        ))
    }

    /// Their rows have the key, their own columns, what they are sorted by, and the time.
    fn join_inputs(
        &mut self,
        sides: [&LogicalPlan; 2],
        on: &[(Expr, Expr)],
        sorted_by: Option<[&Expr; 2]>,
        times: Option<[Expr; 2]>,
    ) -> Result<Vec<Flow>> {
        let input = |(side, node): (usize, &LogicalPlan)| {
            let keys = Vec::from_iter(on.iter().map(|(left, right)| [left, right][side].clone()));
            let columns = Vec::from_iter(
                columns_of(node.schema()).chain(sorted_by.map(|it| it[side].clone())),
            );
            let check = sorted_by
                .map(|_| Check::Key(keys.len() + columns.len() - 1..keys.len() + columns.len()));
            Ok(self
                .input(node, &keys, &columns, times.as_ref().map(|it| &it[side]))?
                .checked(check.as_slice()))
        };
        sides.into_iter().enumerate().map(input).collect()
    }

    /// Also returns the time of each side.
    fn find_interval(
        &mut self,
        filter: &Expr,
        sides: [&LogicalPlan; 2],
        pairs: &DFSchema,
    ) -> Result<Option<(Interval, [Expr; 2])>> {
        let mut limits = Vec::from_iter(
            split_conjunction(filter)
                .into_iter()
                .filter_map(|it| limit_of(it, sides, pairs)),
        );
        // Integers may be something else than times.
        limits.sort_by_key(|it| it.is_integer);
        for left in limits.iter().filter(|it| it.side == 0) {
            let right = limits
                .iter()
                .find(|it| it.side == 1 && it.times == left.times);
            let times = [
                time_of(left.times[0], pairs)?,
                time_of(left.times[1], pairs)?,
            ];
            if let Some(right) = right.filter(|_| self.has_grace_for_both(&times, sides)) {
                let interval = Interval {
                    reach: [left.micros, right.micros],
                    grace: self
                        .use_grace(left.micros.max(right.micros))
                        .unwrap_or_default(),
                    is_final: self.kind == Kind::Stream,
                };
                return Ok(Some((interval, times)));
            }
        }
        Ok(None)
    }

    fn has_grace_for_both(&self, times: &[Expr; 2], sides: [&LogicalPlan; 2]) -> bool {
        times
            .iter()
            .zip(sides)
            .all(|(time, side)| self.has_grace_for(time, side))
    }
}

fn limit_of<'a>(
    condition: &'a Expr,
    sides: [&LogicalPlan; 2],
    pairs: &DFSchema,
) -> Option<Limit<'a>> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else {
        return None;
    };
    let ((partner, before), (own, after)) = match op {
        Operator::Lt | Operator::LtEq => (split_shift(left), split_shift(right)),
        Operator::Gt | Operator::GtEq => (split_shift(right), split_shift(left)),
        _ => return None,
    };
    let side_of = |time: &Expr| {
        sides.iter().position(|input| {
            time.column_refs()
                .iter()
                .all(|it| input.schema().has_column(it))
        })
    };
    let (side, kind, mut times) = (side_of(own)?, own.get_type(pairs).ok()?, [own, partner]);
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
