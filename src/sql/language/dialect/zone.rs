//! [`Zone`]: the conversions between instants and local times that a session's time zone implies. In UTC both are the same number.

use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::functions::expr_fn::{date_trunc, now, regexp_like};
use datafusion::logical_expr::expr::WindowFunctionParams;
use datafusion::logical_expr::{
    Expr, LogicalPlan, Operator, WindowFrameBound, WindowFrameUnits, cast, lit, when,
};
use klamm_sql_data::Type;
use klamm_sql_functions::{
    Target, add_in_zone, as_interval, local_to_utc, utc_to_local, with_zone,
};

use super::kind::Kind;
use super::operands::{Operand, alike};

/// A time of day that is followed by an offset or a zone.
const HAS_OFFSET: &str = r"\d:\d\d(:\d\d(\.\d*)?)?\s*[-+A-Za-z]";

const SERIES_NEEDS_UTC: &str = "a series of times needs the time zone UTC: add intervals to a series of integers, or SET TIME ZONE 'UTC'";

/// The name of a zone other than UTC.
#[derive(Clone, Copy)]
pub struct Zone<'a>(pub &'a str);

impl Zone<'_> {
    /// Either returns the expression that replaces the node, or converts its operands.
    pub fn correct(
        self,
        node: &Expr,
        operands: &mut [Operand],
        result: &DataType,
    ) -> Result<Option<Expr>> {
        for group in alike(node, operands.len()) {
            self.unify(operands, &group)?;
        }
        match (node, &mut *operands) {
            (Expr::ScalarFunction(call), arguments) => {
                return self.correct_call(call.name(), arguments, result);
            }
            (Expr::BinaryExpr(binary), [left, right]) => match binary.op {
                Operator::Plus | Operator::Minus if is_instant(left) && right.is_span() => {
                    return Ok(Some(self.add(left, binary.op, right)));
                }
                Operator::Plus if left.is_span() && is_instant(right) => {
                    return Ok(Some(self.add(right, binary.op, left)));
                }
                Operator::Minus => self.unify(operands, &[0, 1])?,
                Operator::StringConcat => operands.iter_mut().for_each(|part| self.label(part)),
                _ => {}
            },
            (Expr::WindowFunction(call), operands) if has_range_of_days(&call.params, operands) => {
                return plan_err!(
                    "a RANGE of days or months needs the time zone UTC: use hours, or SET TIME ZONE 'UTC'"
                );
            }
            // The default of `lag` or `lead`.
            (Expr::WindowFunction(call), _) if call.params.args.len() == 3 => {
                self.unify(operands, &[0, 2])?
            }
            (Expr::Cast(_) | Expr::TryCast(_), [value]) => match result {
                DataType::Utf8 => self.label(value),
                DataType::Date32 | DataType::Time64(_) => self.localize(value),
                _ => {}
            },
            _ => {}
        }
        Ok(None)
    }

    fn correct_call(
        self,
        name: &str,
        arguments: &mut [Operand],
        result: &DataType,
    ) -> Result<Option<Expr>> {
        let is_check = |target: Target| name == target.function();
        match (name, &mut *arguments) {
            (_, [value]) if is_check(Target::Instant) => self.make_instant(value)?,
            (_, [value]) if is_check(Target::Local) || is_check(Target::Time) => {
                self.localize(value)
            }
            ("current_date" | "current_time", []) => {
                return Ok(Some(cast(self.local(now()), result.clone())));
            }
            ("date_part", [part, _])
                if part
                    .text()
                    .is_some_and(|part| part.eq_ignore_ascii_case("epoch")) => {}
            ("age", [_, _]) => {
                if !arguments
                    .iter()
                    .any(|time| matches!(time.data_type, DataType::Timestamp(..)))
                {
                    self.make_instant(&mut arguments[0])?;
                }
                self.unify(arguments, &[0, 1])?;
                arguments.iter_mut().for_each(|time| self.localize(time));
            }
            ("date_part" | "to_char" | "to_date", _) => {
                arguments.iter_mut().for_each(|time| self.localize(time))
            }
            // PostgreSQL may take the date for an instant, depending on the other argument.
            ("date_bin", times) if times.iter().any(|time| time.data_type == DataType::Date32) => {
                return plan_err!(
                    "outside UTC, date_bin takes no date: cast it to TIMESTAMP or TIMESTAMPTZ"
                );
            }
            ("date_bin", [_, _, _]) => self.unify(arguments, &[1, 2])?,
            ("date_trunc", [unit, time])
                if is_instant(time) || time.data_type == DataType::Date32 =>
            {
                self.make_instant(time)?;
                let is_within_day = unit.text().is_some_and(|unit| {
                    ["hour", "minute", "second"]
                        .iter()
                        .any(|short| unit.to_lowercase().contains(short))
                });
                let local = self.local(time.expr.clone());
                let start = date_trunc(unit.take(), local.clone());
                // An hour that the clocks repeat keeps its offset.
                return Ok(Some(if is_within_day {
                    time.take() - (local - start)
                } else {
                    self.instant(start)
                }));
            }
            ("generate_series" | "range", [first, last, _])
                if is_instant(first) || is_instant(last) =>
            {
                return plan_err!("{SERIES_NEEDS_UTC}");
            }
            ("concat" | "concat_ws", _) => arguments.iter_mut().for_each(|part| self.label(part)),
            (_, [text, ..]) if name.starts_with("to_timestamp") && text.data_type.is_string() => {
                return plan_err!(
                    "{name} reads a text only in the time zone UTC: cast the text to TIMESTAMPTZ instead"
                );
            }
            _ => {}
        }
        Ok(None)
    }

    /// Beside an instant, a local time and a text are instants too.
    fn unify(self, operands: &mut [Operand], group: &[usize]) -> Result<()> {
        match group.iter().any(|index| is_instant(&operands[*index])) {
            true => group
                .iter()
                .try_for_each(|index| self.make_instant(&mut operands[*index])),
            false => Ok(()),
        }
    }

    fn make_instant(self, time: &mut Operand) -> Result<()> {
        time.expr = match time.kind {
            _ if time.data_type.is_string() => {
                let (has_offset, parsed) = (
                    regexp_like(time.expr.clone(), lit(HAS_OFFSET), None),
                    cast(time.take(), Type::Timestamp.to_arrow()),
                );
                when(has_offset, parsed.clone()).otherwise(self.instant(parsed))?
            }
            Kind::Local if !time.data_type.is_nested() => self.instant(time.take()),
            _ => return Ok(()),
        };
        (time.data_type, time.kind) = (Type::Timestamp.to_arrow(), Kind::Instant);
        Ok(())
    }

    fn localize(self, time: &mut Operand) {
        if is_instant(time) {
            time.change(|instant| self.local(instant));
            (time.data_type, time.kind) = (Type::Timestamp.to_arrow(), Kind::Local);
        }
    }

    /// Makes an instant print with this zone's offset.
    pub fn label(self, value: &mut Operand) {
        if is_instant(value) {
            value.pass_to(with_zone(self.0));
        }
    }

    fn add(self, time: &mut Operand, operator: Operator, span: &mut Operand) -> Expr {
        if let DataType::Duration(_) = span.data_type {
            span.pass_to(as_interval());
        }
        add_in_zone(operator, self.0).call(vec![time.take(), span.take()])
    }

    fn local(self, instant: Expr) -> Expr {
        utc_to_local().call(vec![cast(instant, Type::Timestamp.to_arrow()), lit(self.0)])
    }

    fn instant(self, local: Expr) -> Expr {
        local_to_utc().call(vec![cast(local, Type::Timestamp.to_arrow()), lit(self.0)])
    }
}

/// For columns that meet in a set operation or a subquery, where nothing converts them.
pub fn check_unmixed(kinds: impl IntoIterator<Item = Kind>) -> Result<()> {
    let kinds = Vec::from_iter(kinds);
    match kinds.contains(&Kind::Local) && kinds.contains(&Kind::Instant) {
        true => {
            plan_err!("this mixes instants with local times or text: cast one side to TIMESTAMPTZ")
        }
        false => Ok(()),
    }
}

/// Refuses the nodes that would compute in UTC. `kinds` are those of each input's columns.
pub fn check_node(node: &LogicalPlan, kinds: &[Vec<Kind>]) -> Result<()> {
    match node {
        LogicalPlan::Union(_) => check_union(&node.inputs(), kinds),
        LogicalPlan::TableScan(scan)
            if ["generate_series()", "range()"].contains(&scan.table_name.table())
                && node.schema().field(0).data_type().is_temporal() =>
        {
            plan_err!("{SERIES_NEEDS_UTC}")
        }
        _ => Ok(()),
    }
}

/// A text would be read as a time in UTC.
fn check_union(inputs: &[&LogicalPlan], kinds: &[Vec<Kind>]) -> Result<()> {
    let kind_at = |input: usize, column: usize| match inputs[input]
        .schema()
        .field(column)
        .data_type()
        .is_string()
    {
        true => Kind::Local,
        false => kinds[input][column],
    };
    (0..kinds[0].len())
        .try_for_each(|column| check_unmixed((0..inputs.len()).map(|input| kind_at(input, column))))
}

/// Whether the length of the call's frame depends on the zone.
fn has_range_of_days(call: &WindowFunctionParams, operands: &[Operand]) -> bool {
    let (frame, order) = (
        &call.window_frame,
        operands.get(call.args.len() + call.partition_by.len()),
    );
    let has_days = |bound: &WindowFrameBound| match bound {
        WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset) => matches!(
            offset.cast_to(&DataType::Interval(IntervalUnit::MonthDayNano)),
            Ok(ScalarValue::IntervalMonthDayNano(Some(span))) if (span.months, span.days) != (0, 0)
        ),
        WindowFrameBound::CurrentRow => false,
    };
    frame.units == WindowFrameUnits::Range
        && order.is_some_and(is_instant)
        && (has_days(&frame.start_bound) || has_days(&frame.end_bound))
}

fn is_instant(operand: &Operand) -> bool {
    operand.kind == Kind::Instant && matches!(operand.data_type, DataType::Timestamp(..))
}
