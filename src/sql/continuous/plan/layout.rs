//! [`Layout`]: what a plan stores.

use anyhow::Result;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::DFSchema;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, LogicalPlan, Operator, TryCast};
use serde::{Deserialize, Serialize};

use crate::data::Type;

/// Plans with the same layout can use each other's state. A definition has it, so that a worker notices if another version of
/// DataFusion, or a widened column, leads to other operators or columns.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Layout(Vec<String>);

impl Layout {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The types of an operator's input. Except in its key, state can mix integers and doubles.
    pub(super) fn add_input(
        &mut self,
        columns: &[Expr],
        keys: usize,
        schema: &DFSchema,
    ) -> Result<()> {
        let name = |(index, column): (_, &Expr)| {
            let kind = Type::from_arrow(&column.get_type(schema)?);
            let kind = if index < keys {
                kind
            } else {
                kind.map(widened)
            };
            Ok(kind.map_or("OTHER".into(), |it| it.to_string()))
        };
        let names = columns
            .iter()
            .enumerate()
            .map(name)
            .collect::<Result<Vec<_>>>()?;
        self.0.push(format!(
            "key ({}), row ({})",
            names[..keys].join(", "),
            names[keys..].join(", ")
        ));
        Ok(())
    }

    pub(super) fn add_operator(&mut self, name: &str, results: &DFSchema) {
        self.0
            .push(format!("{name} ({})", results.field_names().join(", ")));
    }
}

fn widened(kind: Type) -> Type {
    match kind {
        Type::Bigint | Type::Decimal(_, 0) => Type::Double,
        Type::List(item) => Type::List(widened(*item).into()),
        Type::Map(item) => Type::Map(widened(*item).into()),
        Type::Struct(mut it) => {
            it.fields
                .iter_mut()
                .for_each(|it| it.kind = widened(it.kind.clone()));
            Type::Struct(it)
        }
        other => other,
    }
}

/// Counts the expressions whose value would differ for 10.0 instead of 10: divisions, and conversions to text or times.
pub fn uses_of_integers(plan: &LogicalPlan) -> Result<usize> {
    let mut count = 0;
    plan.apply(|node| {
        let schema = merge_schema(&node.inputs());
        let has_type =
            |it: &Expr, test: fn(&DataType) -> bool| it.get_type(&schema).is_ok_and(|it| test(&it));
        let mut visit = |whole: &Expr| {
            count += usize::from(match whole {
                Expr::BinaryExpr(it) => {
                    it.op == Operator::Divide && has_type(whole, DataType::is_integer)
                }
                Expr::Cast(Cast { expr, .. }) | Expr::TryCast(TryCast { expr, .. }) => {
                    has_type(expr, DataType::is_integer) && !has_type(whole, DataType::is_numeric)
                }
                _ => false,
            });
            Ok(TreeNodeRecursion::Continue)
        };
        node.apply_expressions(|it| it.apply(&mut visit))
    })?;
    Ok(count)
}
