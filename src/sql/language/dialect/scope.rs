//! [`Scope`]: corrects an expression, each part after its operands.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, Operator, Subquery, binary_expr, cast,
};
use klamm_sql_functions::shortened;

use super::kind::Kind;
use super::operands::{Operand, alike, compare_spans_by_length, unify_all};
use super::untyped::type_literals;
use super::zone::{Zone, check_unmixed};
use super::{calls, casts, operators};
use crate::Sources;

/// The columns that a node's expressions can read.
pub struct Scope<'a> {
    pub sources: &'a Sources,
    /// The kinds of the fields within the sources' structs, by their names.
    pub fields: &'a HashMap<String, Kind>,
    pub zone: Option<Zone<'a>>,
    pub schema: DFSchema,
    pub kinds: HashMap<Column, Kind>,
    /// The scope of the query around a subquery.
    pub outer: Option<&'a Scope<'a>>,
}

impl Scope<'_> {
    pub fn correct_tree(&self, expr: Expr) -> Result<Operand> {
        // The kinds of the corrected expressions whose parents are still to come.
        let mut kinds = Vec::new();
        let expr = expr.transform_up(|expr| {
            let operands = kinds.split_off(kinds.len() - children(&expr).len());
            let (expr, kind) = self.correct_node(expr, operands)?;
            kinds.push(kind);
            Ok(Transformed::yes(expr))
        })?;
        Ok(self.operand(expr.data, kinds[0]))
    }

    fn correct_node(&self, mut expr: Expr, kinds: Vec<Kind>) -> Result<(Expr, Kind)> {
        if let Some(comparisons) = self.compare_separately(&expr, &kinds)? {
            return Ok((comparisons, Kind::Other));
        }
        let known = self.look_up(&mut expr, &kinds)?;
        compare_spans_by_length(&mut expr, &self.schema)?;
        type_literals(&mut expr, &self.schema);
        let data_type = self.type_of(&expr);
        let (mut kinds, mut operands) = (kinds.into_iter(), Vec::new());
        // Only the node itself stays in `expr`.
        let mut node = expr
            .map_children(|child| {
                operands.push(self.operand(child, kinds.next().unwrap_or(Kind::Other)));
                Ok(Transformed::yes(Expr::default()))
            })?
            .data;
        let mut kind = known.unwrap_or_else(|| self.kind_of(&node, &operands, &data_type));
        if let Some(zone) = self.zone
            && let Some(replacement) = zone.correct(&node, &mut operands, &data_type)?
        {
            return Ok((replacement, kind));
        }
        unify_all(&node, &mut operands)?;
        let replacement = match &mut node {
            Expr::BinaryExpr(binary) => {
                operators::correct(binary.op, &mut operands, &data_type, kind)
            }
            Expr::Negative(_) => operators::negate(&mut operands[0]),
            Expr::Cast(_) => {
                casts::correct(&mut operands[0], &data_type);
                None
            }
            Expr::TryCast(_) => {
                casts::correct_number(&mut operands[0], &data_type);
                None
            }
            Expr::ScalarFunction(call) => {
                calls::correct_function(call.name(), &mut operands, &data_type, kind)?
            }
            Expr::AggregateFunction(_) | Expr::WindowFunction(_) => {
                kind = calls::correct_aggregate(&mut node, &mut operands, kind)?;
                None
            }
            _ => None,
        };
        let mut operands = operands.into_iter().map(|operand| operand.expr);
        let expr = match replacement {
            Some(replacement) => replacement,
            None => {
                node.map_children(|_| Ok(Transformed::yes(operands.next().unwrap_or_default())))?
                    .data
            }
        };
        Ok(match expr {
            Expr::Column(_) if kind == Kind::Total => (shortened().call(vec![expr]), Kind::Numeric),
            // A rank is unsigned. Beside a signed integer, it would become a decimal.
            Expr::Column(_) if data_type == DataType::UInt64 && kind == Kind::Bigint => {
                (cast(expr, DataType::Int64), kind)
            }
            _ => (expr, kind),
        })
    }

    /// Splits a `BETWEEN` or `IN` that compares an integer with both a double and an integer. DataFusion would round all three to
    /// doubles. In PostgreSQL, only the constants of a list have a common type.
    fn compare_separately(&self, test: &Expr, kinds: &[Kind]) -> Result<Option<Expr>> {
        let operands = children(test);
        let (Expr::Between(_) | Expr::InList(_), [subject, values @ ..]) = (test, &operands[..])
        else {
            return Ok(None);
        };
        let is_integer = |operand: &Expr| self.type_of(operand).is_integer();
        let is_double = |operand: &Expr| self.type_of(operand).is_floating();
        let has_double_constant =
            (values.iter()).any(|value| is_double(value) && !value.any_column_refs());
        let is_exact = |value: &Expr| {
            (is_integer(value) || self.type_of(value).is_decimal())
                && (value.any_column_refs()
                    || !has_double_constant
                    || matches!(test, Expr::Between(_)))
        };
        let has = |test: &dyn Fn(&Expr) -> bool| values.iter().any(|value| test(value));
        if !(is_integer(subject) && has(&is_double) && has(&is_exact)) {
            return Ok(None);
        }
        let compare = |operator, index: usize| {
            let comparison = binary_expr((*subject).clone(), operator, operands[index].clone());
            self.correct_node(comparison, vec![kinds[0], kinds[index]])
        };
        let among = |indexes: Vec<usize>| {
            let list = Vec::from_iter(indexes.iter().map(|index| operands[*index].clone()));
            let kinds = [0]
                .iter()
                .chain(&indexes)
                .map(|index| kinds[*index])
                .collect();
            self.correct_node((*subject).clone().in_list(list, false), kinds)
        };
        let (holds, is_negated) = match test {
            Expr::Between(range) => {
                let (low, high) = (compare(Operator::GtEq, 1)?.0, compare(Operator::LtEq, 2)?.0);
                (low.and(high), range.negated)
            }
            _ => {
                let (exact, rounded) =
                    (1..operands.len()).partition(|index| is_exact(operands[*index]));
                let is_negated = matches!(test, Expr::InList(list) if list.negated);
                (among(exact)?.0.or(among(rounded)?.0), is_negated)
            }
        };
        Ok(Some(if is_negated { !holds } else { holds }))
    }

    /// The kind of a column or a subquery. A subquery is corrected, and a column of an outer query gets its corrected type.
    fn look_up(&self, expr: &mut Expr, operands: &[Kind]) -> Result<Option<Kind>> {
        let row = self.kinds_in_row(expr);
        let query = match expr {
            Expr::Column(column) => return Ok(self.find(column).map(|(_, kind)| kind)),
            Expr::OuterReferenceColumn(field, column) => {
                let found = std::iter::successors(self.outer, |scope| scope.outer)
                    .find_map(|scope| scope.find(column));
                return Ok(found.map(|(corrected, kind)| {
                    *field = corrected.clone();
                    if kind == Kind::Total {
                        Kind::Numeric
                    } else {
                        kind
                    }
                }));
            }
            Expr::ScalarSubquery(query) => query,
            Expr::Exists(exists) => &mut exists.subquery,
            Expr::InSubquery(test) => &mut test.subquery,
            Expr::SetComparison(test) => &mut test.subquery,
            _ => return Ok(None),
        };
        let (plan, kinds) = self.correct_query(LogicalPlan::clone(&query.subquery))?;
        if self.zone.is_some() {
            check_unmixed(operands.iter().chain(kinds.first()).copied())?;
            for (value, column) in row.into_iter().zip(&kinds) {
                check_unmixed(value.into_iter().chain([*column]))?;
            }
        }
        *query = with_outer_columns(query.with_plan(Arc::new(plan)));
        Ok(kinds
            .first()
            .copied()
            .filter(|_| matches!(expr, Expr::ScalarSubquery(_))))
    }

    /// For `(a, b) IN (SELECT …)`, the kinds that each value may have.
    fn kinds_in_row(&self, test: &Expr) -> Vec<Vec<Kind>> {
        let kinds_of = |value: &Expr| match value.try_as_col().and_then(|column| self.find(column))
        {
            Some((_, kind)) => vec![kind],
            None if matches!(self.type_of(value), DataType::Timestamp(..)) => {
                vec![Kind::Local, Kind::Instant]
            }
            None => vec![Kind::of_type(&self.type_of(value))],
        };
        match test {
            Expr::InSubquery(test) if test.subquery.subquery.schema().fields().len() > 1 => {
                children(&test.expr).into_iter().map(kinds_of).collect()
            }
            _ => Vec::new(),
        }
    }

    fn find(&self, column: &Column) -> Option<(&FieldRef, Kind)> {
        let (table, field) = self.schema.qualified_field_from_column(column).ok()?;
        Some((field, *self.kinds.get(&Column::from((table, field)))?))
    }

    fn kind_of(&self, node: &Expr, operands: &[Operand], data_type: &DataType) -> Kind {
        let function = if let Expr::ScalarFunction(call) = node {
            call.name()
        } else {
            ""
        };
        let positions = match (node, function, operands) {
            (_, "get_field", [.., name])
                if let Some(kind) = name.text().and_then(|name| self.fields.get(name)) =>
            {
                return *kind;
            }
            // PostgreSQL takes the date for an instant.
            (_, "date_trunc", [_, day]) if day.data_type == DataType::Date32 => {
                return Kind::Instant;
            }
            (Expr::Case(_), ..) => alike(node, operands.len()).pop().unwrap_or_default(),
            _ => (0..operands.len()).collect(),
        };
        Kind::of(
            node,
            data_type,
            &Vec::from_iter(positions.into_iter().map(|index| operands[index].kind)),
        )
    }

    fn operand(&self, expr: Expr, kind: Kind) -> Operand {
        Operand {
            data_type: self.type_of(&expr),
            expr,
            kind,
        }
    }

    /// The analyzer reports an expression without a type later.
    fn type_of(&self, expr: &Expr) -> DataType {
        expr.get_type(&self.schema).unwrap_or(DataType::Null)
    }
}

pub fn children(expr: &Expr) -> Vec<&Expr> {
    let mut children = Vec::new();
    _ = expr.apply_children(|child| {
        children.push(child);
        Ok(TreeNodeRecursion::Continue)
    });
    children
}

pub fn with_outer_columns(query: Subquery) -> Subquery {
    Subquery {
        outer_ref_columns: query.subquery.all_out_ref_exprs(),
        ..query
    }
}
