//! A literal in quotes and a parameter get their types from where they are used. DataFusion would take them for text.

use std::mem::take;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::Placeholder;
use datafusion::logical_expr::{Case, Expr, ExprSchemable, LogicalPlan, Projection, Union, cast};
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

/// The type of the first expression that has one.
pub fn first_type<'a>(
    exprs: impl IntoIterator<Item = &'a Expr>,
    input: &DFSchema,
) -> Option<DataType> {
    let mut typed = exprs.into_iter().filter(|expr| !is_untyped(expr));
    typed.find_map(|expr| expr.get_type(input).ok())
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

pub fn type_branches(case: &mut Case, input: &DFSchema) {
    let results = case.when_then_expr.iter_mut().map(|(_, result)| result);
    let branches = Vec::from_iter(results.chain(&mut case.else_expr));
    if let Some(data_type) = first_type(branches.iter().map(|branch| &***branch), input) {
        branches
            .into_iter()
            .for_each(|branch| give_type(branch, &data_type));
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
