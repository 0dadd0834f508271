//! A literal in quotes and a parameter get their types from where they are used. DataFusion would take them for text.

use std::mem::take;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::Placeholder;
use datafusion::logical_expr::{Case, Expr, ExprSchemable, LogicalPlan, Projection, Union, cast};
use klamm_sql_data::Type;
use klamm_sql_functions::INTERVAL;

use crate::decimals::decimal;

pub fn is_untyped(expr: &Expr) -> bool {
    match expr {
        Expr::Alias(alias) => is_untyped(&alias.expr),
        Expr::Literal(value, _) => matches!(value, ScalarValue::Utf8(_) | ScalarValue::Null),
        Expr::Placeholder(parameter) => parameter.field.is_none(),
        _ => false,
    }
}

/// The type of the first expression that has one. But a date gives way to a timestamp, and an integer to any other number.
pub fn common_type<'a>(
    exprs: impl IntoIterator<Item = &'a Expr>,
    input: &DFSchema,
) -> Option<DataType> {
    let typed = exprs.into_iter().filter(|expr| !is_untyped(expr));
    let types = typed.filter_map(|expr| expr.get_type(input).ok());
    types.reduce(|common, next| match (&common, &next) {
        (DataType::Date32, DataType::Timestamp(..)) => next,
        _ if common.is_integer() && (next.is_floating() || next.is_decimal()) => next,
        _ => common,
    })
}

/// Gives a parameter any type, and a literal that of a number or a truth value.
pub fn give_type(expr: &mut Expr, data_type: &DataType) {
    match expr {
        Expr::Placeholder(Placeholder {
            field: field @ None,
            ..
        }) => *field = Some(Field::new("", data_type.clone(), true).into()),
        // The other operand's places mustn't round it.
        Expr::Literal(ScalarValue::Utf8(Some(text)), _)
            if matches!(data_type, DataType::Decimal128(..)) =>
        {
            if let Some(number) = text.trim().parse().ok().and_then(decimal) {
                *expr = number;
            }
        }
        Expr::Literal(ScalarValue::Utf8(_), _)
            if data_type.is_numeric() || *data_type == DataType::Boolean =>
        {
            *expr = cast(take(expr), data_type.clone())
        }
        _ => {}
    }
}

/// Also gives a literal the type of a date, a timestamp or an interval.
pub fn give_time_type(expr: &mut Expr, data_type: &DataType) {
    let data_type = match data_type {
        DataType::Duration(_) => &INTERVAL,
        other => other,
    };
    match expr {
        Expr::Literal(ScalarValue::Utf8(_), _) if data_type.is_temporal() => {
            *expr = cast(take(expr), data_type.clone())
        }
        _ => give_type(expr, data_type),
    }
}

fn type_branches(case: &mut Case, input: &DFSchema) {
    let results = case.when_then_expr.iter_mut().map(|(_, result)| result);
    let branches = Vec::from_iter(results.chain(&mut case.else_expr));
    if let Some(data_type) = common_type(branches.iter().map(|branch| &***branch), input) {
        branches
            .into_iter()
            .for_each(|branch| give_type(branch, &data_type));
    }
}

/// Corrects the types of the literals among a node's operands, once those of the other operands are final.
pub fn type_literals(node: &mut Expr, input: &DFSchema) {
    match node {
        Expr::Case(case) => type_branches(case, input),
        Expr::BinaryExpr(binary) => widen_days(vec![&mut binary.left, &mut binary.right], input),
        Expr::ScalarFunction(call) => widen_days(Vec::from_iter(&mut call.args), input),
        _ => {}
    }
    type_compared_days(node, input);
}

/// While it is planned, a date plus some days is a date, and so is a literal beside it. Both end as timestamps.
fn widen_days(operands: Vec<&mut Expr>, input: &DFSchema) {
    let has_time = operands
        .iter()
        .any(|operand| matches!(operand.get_type(input), Ok(DataType::Timestamp(..))));
    for operand in operands.into_iter().filter(|_| has_time) {
        if let Expr::Cast(day) = operand
            && is_untyped(&day.expr)
            && *day.field.data_type() == DataType::Date32
        {
            *operand = cast(take(&mut *day.expr), Type::Timestamp.to_arrow());
        }
    }
}

/// `IN`, `BETWEEN` and `CASE day WHEN` compare a date with each value separately, so a literal is a date even beside timestamps.
/// Only the constants in a list have a common type.
fn type_compared_days(node: &mut Expr, input: &DFSchema) {
    let type_of = |expr: &Expr| expr.get_type(input).unwrap_or(DataType::Null);
    let is_constant_time =
        |item: &Expr| !item.any_column_refs() && matches!(type_of(item), DataType::Timestamp(..));
    let (subject, values) = match node {
        Expr::InList(test) if !test.list.iter().any(is_constant_time) => {
            (&test.expr, Vec::from_iter(&mut test.list))
        }
        Expr::Between(test) => (&test.expr, vec![&mut *test.low, &mut *test.high]),
        Expr::Case(Case {
            expr: Some(subject),
            when_then_expr,
            ..
        }) => (
            &*subject,
            Vec::from_iter(when_then_expr.iter_mut().map(|(value, _)| &mut **value)),
        ),
        _ => return,
    };
    let has_time = values
        .iter()
        .any(|value| matches!(type_of(value), DataType::Timestamp(..)));
    if has_time && type_of(subject) == DataType::Date32 {
        values
            .into_iter()
            .for_each(|value| give_time_type(value, &DataType::Date32));
    }
}

pub fn type_columns(union: &mut Union) -> Result<()> {
    for column in 0..union.schema.fields().len() {
        let is_open = |input: &LogicalPlan| matches!(input, LogicalPlan::Projection(list) if is_untyped(&list.expr[column]));
        let Some(typed) = union.inputs.iter().find(|input| !is_open(input)) else {
            continue;
        };
        let data_type = typed.schema().field(column).data_type().clone();
        for input in union.inputs.iter_mut().filter(|input| is_open(input)) {
            let (mut exprs, name) = (input.expressions(), input.schema().field(column).name());
            let mut value = take(&mut exprs[column]).unalias_nested().data;
            give_type(&mut value, &data_type);
            exprs[column] = value.alias(name);
            let list = Projection::try_new(exprs, Arc::new(input.inputs()[0].clone()))?;
            *input = Arc::new(LogicalPlan::Projection(list));
        }
    }
    Ok(())
}
