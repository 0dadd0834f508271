//! [`Layout`]: what a plan stores.

use anyhow::Result;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, Operator};
use klamm_sql_data::Type;
use serde::{Deserialize, Serialize};

/// Plans with the same layout can use each other's state. A definition has it, so that a worker notices if another version of
/// DataFusion, or a widened column, leads to other operators or columns.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Layout(Vec<String>);

impl Layout {
    /// Whether the layout lists nothing.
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

/// Counts the integers for which 10.0 would give another result than 10: in divisions, and in conversions to text or times.
pub fn uses_of_integers(plan: &LogicalPlan) -> Result<usize> {
    let mut count = 0;
    plan.apply(|node| {
        let schema = merge_schema(&node.inputs());
        let kind_of = |it: &Expr| it.get_type(&schema).unwrap_or(DataType::Null);
        let mut visit = |whole: &Expr| {
            let (kind, is_cast) = (
                kind_of(whole),
                matches!(whole, Expr::Cast(_) | Expr::TryCast(_)),
            );
            let depends_on_type = match whole {
                Expr::BinaryExpr(it) => it.op == Operator::Divide,
                Expr::ScalarFunction(call) => call.name() != "get_field" && kind.is_string(),
                _ => is_cast && !kind.is_numeric(),
            };
            whole.apply_children(|argument| {
                count += Type::from_arrow(&kind_of(argument))
                    .filter(|_| depends_on_type)
                    .map_or(0, |it| integers_in(&it));
                Ok(TreeNodeRecursion::Continue)
            })
        };
        node.apply_expressions(|it| it.apply(&mut visit))
    })?;
    Ok(count)
}

fn integers_in(kind: &Type) -> usize {
    match kind {
        Type::Bigint => 1,
        Type::List(item) | Type::Map(item) => integers_in(item),
        Type::Struct(it) => it.fields.iter().map(|it| integers_in(&it.kind)).sum(),
        _ => 0,
    }
}
