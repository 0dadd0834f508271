//! The rows of `INSERT … VALUES`, whose literals must be written as they are.

use std::collections::HashMap;
use std::ops::ControlFlow;

use anyhow::{Result, ensure};
use datafusion::sql::sqlparser::ast::{self, Expr, SetExpr, Value};

use super::walk::visit_expressions_mut;
use super::{Select, fill, text_of};

/// With more, a decimal has no room for any integer beside it.
const SCALE_MAX: usize = 18;

/// Each value with the index of its column.
pub fn cells_of(values: &mut ast::Statement) -> impl Iterator<Item = (usize, &mut Expr)> {
    let rows = match values {
        ast::Statement::Query(query) => match &mut *query.body {
            SetExpr::Values(values) => &mut values.rows[..],
            _ => &mut [],
        },
        _ => &mut [],
    };
    rows.iter_mut().flat_map(|row| row.iter_mut().enumerate())
}

impl Select {
    /// DataFusion would make 0.1 a double, and `'007'` a number if another row has one.
    pub fn with_exact_values(&self) -> Result<Select> {
        let (mut exact, mut are_texts) = (self.clone(), HashMap::new());
        for (column, cell) in cells_of(&mut exact.statement) {
            let is_text = text_of(cell).is_some();
            if is_text || is_number(cell) {
                ensure!(
                    *are_texts.entry(column).or_insert(is_text) == is_text,
                    "column {} has both text and numbers",
                    column + 1
                );
            }
            if is_number(cell) {
                _ = visit_expressions_mut(cell, |it| {
                    *it = as_decimal(it).unwrap_or_else(|| it.clone());
                    ControlFlow::<()>::Continue(())
                });
            }
        }
        Ok(exact)
    }
}

fn is_number(cell: &Expr) -> bool {
    match cell {
        Expr::UnaryOp { expr, .. } => is_number(expr),
        Expr::Cast { data_type, .. } => matches!(
            data_type,
            ast::DataType::BigInt(_) | ast::DataType::Float8 | ast::DataType::Decimal(_)
        ),
        _ => matches!(cell, Expr::Value(it) if matches!(it.value, Value::Number(..))),
    }
}

fn as_decimal(expr: &Expr) -> Option<Expr> {
    let Expr::Value(ast::ValueWithSpan {
        value: Value::Number(digits, _),
        ..
    }) = expr
    else {
        return None;
    };
    let scale = digits
        .split_once('.')
        .map_or(0, |(_, fraction)| fraction.len());
    let needs_decimal =
        digits.parse::<i64>().is_err() && !digits.contains(['e', 'E']) && scale <= SCALE_MAX;
    needs_decimal.then(|| {
        fill(
            &format!("$0::DECIMAL(38, {scale})"),
            &[&Expr::value(Value::SingleQuotedString(digits.clone()))],
        )
    })
}
