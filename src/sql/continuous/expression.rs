//! [`Expression`]: one of DataFusion's expressions, for one row at a time.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::TreeNode;
use datafusion::common::{DFSchema, Result};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, ExprSchemable};
use datafusion::physical_expr::PhysicalExpr;

use crate::data::{array_of, batch_of, value_at, Value};
use crate::language::window_of;

#[derive(Clone)]
pub enum Expression {
    Column(usize),
    Constant(Value<'static>),
    /// The schema has only the columns that it uses.
    Computed {
        columns: Vec<usize>,
        schema: SchemaRef,
        function: Arc<dyn PhysicalExpr>,
    },
}

impl Expression {
    pub fn new(expr: &Expr, input: &DFSchema, session: &SessionState) -> Result<Expression> {
        // Fails for a type that rows can't hold, and for a window without a valid size.
        array_of(&expr.get_type(input)?, &[])?;
        expr.exists(|it| window_of(it).map(|_| false))?;
        Ok(match expr.clone().unalias_nested().data {
            Expr::Column(column) => Expression::Column(input.index_of_column(&column)?),
            Expr::Literal(value, _) => Expression::Constant(value_at(&value.to_array()?, 0)?),
            expr => {
                let columns = expr
                    .column_refs()
                    .into_iter()
                    .map(|it| input.index_of_column(it));
                let mut columns = columns.collect::<Result<Vec<_>>>()?;
                columns.sort_unstable();
                columns.dedup();
                let fields = columns.iter().map(|index| input.qualified_field(*index));
                let fields = fields.map(|(table, field)| {
                    (
                        table.cloned(),
                        Arc::new((**field).clone().with_nullable(true)),
                    )
                });
                let used = DFSchema::new_with_metadata(fields.collect(), input.metadata().clone())?;
                Expression::Computed {
                    columns,
                    schema: used.inner().clone(),
                    function: session.create_physical_expr(expr, &used)?,
                }
            }
        })
    }

    pub fn evaluate(&self, row: &[Value<'static>]) -> Result<Value<'static>, String> {
        match self {
            Expression::Column(index) => Ok(row[*index].clone()),
            Expression::Constant(value) => Ok(value.clone()),
            Expression::Computed {
                columns,
                schema,
                function,
            } => {
                let cells = Vec::from_iter(columns.iter().map(|index| row[*index].clone()));
                let compute = || {
                    value_at(
                        &function
                            .evaluate(&batch_of(schema, &cells, 1)?)?
                            .into_array(1)?,
                        0,
                    )
                };
                compute().map_err(|error| error.message().into())
            }
        }
    }

    pub fn holds(&self, row: &[Value<'static>]) -> Result<bool, String> {
        Ok(self.evaluate(row)? == Value::Boolean(true))
    }
}
