//! [`Operand`], and the common type of operands that are compared or chosen among.

use std::mem::take;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, ScalarValue, plan_err};
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, Operator, Projection, ScalarUDF, cast,
};
use klamm_sql_data::Type;
use klamm_sql_functions::{INTERVAL, as_interval, as_numeric, comparable, in_days};

use super::casts;
use super::kind::Kind;
use crate::decimals::decimal;

/// An expression that has been corrected.
pub struct Operand {
    pub expr: Expr,
    /// The type that it had then.
    pub data_type: DataType,
    pub kind: Kind,
}

impl Operand {
    pub fn take(&mut self) -> Expr {
        take(&mut self.expr)
    }

    pub fn change(&mut self, change: impl FnOnce(Expr) -> Expr) {
        self.expr = change(self.take());
    }

    pub fn pass_to(&mut self, function: ScalarUDF) {
        self.change(|expr| function.call(vec![expr]));
    }

    pub fn cast_to(&mut self, data_type: DataType) {
        if self.data_type != data_type {
            self.change(|expr| cast(expr, data_type.clone()));
            self.data_type = data_type;
        }
    }

    /// Whether it is an interval, or a difference of times.
    pub fn is_span(&self) -> bool {
        is_span(&self.data_type)
    }

    /// The text, if it is a literal.
    pub fn text(&self) -> Option<&str> {
        self.expr.as_literal()?.try_as_str()?
    }
}

pub fn is_span(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Interval(_) | DataType::Duration(_))
}

pub fn take_all(operands: &mut [Operand]) -> Vec<Expr> {
    operands.iter_mut().map(Operand::take).collect()
}

/// The groups of a node's operands that need a common type, by their positions. The branches of `CASE` are the last group.
pub fn alike(node: &Expr, count: usize) -> Vec<Vec<usize>> {
    let is_arithmetic = |operator: Operator| {
        operator.is_numerical_operators() || operator == Operator::StringConcat
    };
    match node {
        Expr::BinaryExpr(binary) if is_arithmetic(binary.op) => Vec::new(),
        Expr::BinaryExpr(_) | Expr::Between(_) | Expr::InList(_) => vec![(0..count).collect()],
        Expr::ScalarFunction(call)
            if [
                "coalesce",
                "nullif",
                "nvl",
                "greatest",
                "least",
                "make_array",
            ]
            .contains(&call.name()) =>
        {
            vec![(0..count).collect()]
        }
        Expr::ScalarFunction(call)
            if ["generate_series", "range"].contains(&call.name()) && count == 3 =>
        {
            vec![vec![0, 1]]
        }
        Expr::Case(case) => {
            let first = usize::from(case.expr.is_some());
            let is_test = |index: &usize| {
                *index < first || (index - first).is_multiple_of(2) && index + 1 < count
            };
            let (tests, branches) = (0..count).partition(is_test);
            vec![tests, branches]
        }
        _ => Vec::new(),
    }
}

/// Converts the operands where DataFusion would choose a type that loses values, or would read a text differently.
pub fn unify_all(node: &Expr, operands: &mut [Operand]) -> Result<()> {
    let groups = alike(node, operands.len());
    groups.iter().try_for_each(|group| unify(operands, group))?;
    // Unlike `=`, these tell -0 from 0, and 24 hours from a day.
    if matches!(node, Expr::Case(_))
        || matches!(node, Expr::ScalarFunction(call) if call.name() == "nullif")
    {
        groups[0]
            .iter()
            .for_each(|index| sortable(&mut operands[*index]));
    }
    Ok(())
}

fn unify(operands: &mut [Operand], group: &[usize]) -> Result<()> {
    let has = |test: &dyn Fn(&Operand) -> bool| group.iter().any(|index| test(&operands[*index]));
    let literal_decimal = |operand: &Operand| match operand.expr.as_literal()? {
        ScalarValue::Float64(Some(number)) => decimal(*number),
        _ => None,
    };
    // Without its quotes, 2026-01-31 is a subtraction.
    if has(&|operand| operand.data_type == DataType::Date32)
        && has(&|operand| operand.data_type.is_numeric())
    {
        return plan_err!(
            "a date can't be compared with a number: write it in quotes, as in '2026-01-31'"
        );
    }
    let has_decimal = has(&|operand| matches!(operand.data_type, DataType::Decimal128(..)));
    let has_double =
        has(&|operand| operand.data_type.is_floating() && literal_decimal(operand).is_none());
    let has_timestamp = has(&|operand| matches!(operand.data_type, DataType::Timestamp(..)));
    let has_interval = has(&|operand| operand.data_type == INTERVAL);
    let has_bytes = has(&|operand| operand.data_type == DataType::Binary);
    let has_boolean = has(&|operand| operand.data_type == DataType::Boolean);
    for index in group {
        let operand = &mut operands[*index];
        match (&operand.data_type, operand.text()) {
            (DataType::Decimal128(..), _) if has_double => operand.pass_to(as_numeric()),
            (DataType::Float64, _) if has_decimal && !has_double => {
                operand.expr = literal_decimal(operand).unwrap_or_default()
            }
            // Nanoseconds end in 2262.
            (DataType::Date32 | DataType::Timestamp(..), _) | (_, Some(_)) if has_timestamp => {
                operand.cast_to(Type::Timestamp.to_arrow())
            }
            (DataType::Duration(_), _) | (_, Some(_)) if has_interval => {
                casts::correct(operand, &INTERVAL);
                operand.cast_to(INTERVAL)
            }
            (_, Some(_)) if has_bytes => casts::correct(operand, &DataType::Binary),
            (_, Some(_)) if has_boolean => operand.cast_to(DataType::Boolean),
            _ => {}
        }
    }
    Ok(())
}

/// Makes it sort as it compares.
pub fn sortable(key: &mut Operand) {
    match key.data_type {
        DataType::Float64 if key.kind == Kind::Float => key.pass_to(comparable()),
        INTERVAL => key.change(in_days),
        _ => {}
    }
}

/// For `IN`, `ANY` and `ALL` with a subquery. Arrow would compare an interval's months, days and time in this order.
pub fn compare_spans_by_length(test: &mut Expr, input: &DFSchema) -> Result<()> {
    let (value, query) = match test {
        Expr::InSubquery(test) => (&mut test.expr, &mut test.subquery),
        Expr::SetComparison(test) => (&mut test.expr, &mut test.subquery),
        _ => return Ok(()),
    };
    let schema = query.subquery.schema().clone();
    let ([column], Ok(value_type)) = (&schema.columns()[..], value.get_type(input)) else {
        return Ok(());
    };
    let types = [&value_type, schema.field(0).data_type()];
    if !types.contains(&&INTERVAL) || !types.into_iter().all(is_span) {
        return Ok(());
    }
    let length = |span: Expr, data_type: &DataType| match data_type {
        DataType::Duration(_) => in_days(as_interval().call(vec![span])),
        _ => in_days(span),
    };
    **value = length(take(value), types[0]);
    let lengths = vec![length(column.clone().into(), types[1]).alias("length")];
    let projection = Projection::try_new(lengths, query.subquery.clone())?;
    query.subquery = LogicalPlan::Projection(projection).into();
    Ok(())
}
