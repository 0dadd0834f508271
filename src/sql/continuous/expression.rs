//! [`Expression`]: one of DataFusion's expressions, which can tell the rows that fail from the others.

use std::sync::Arc;

use datafusion::arrow::array::{new_empty_array, new_null_array, ArrayRef, RecordBatch};
use datafusion::arrow::compute::concat;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use datafusion::common::tree_node::TreeNode;
use datafusion::common::{DFSchema, Result};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, ExprSchemable};
use datafusion::physical_expr::PhysicalExpr;

use crate::data::{array_of, cast};
use crate::language::window_of;

/// The index of each row that has failed, with the reason.
pub type Failures = std::collections::BTreeMap<usize, String>;

#[derive(Clone)]
pub struct Expression {
    /// Set if it only passes on this column.
    pub column: Option<usize>,
    kind: DataType,
    function: Arc<dyn PhysicalExpr>,
}

/// The same columns, all of which allow null.
pub fn nullable(schema: &DFSchema) -> SchemaRef {
    let field = |it: &FieldRef| (**it).clone().with_nullable(true);
    Schema::new(Vec::from_iter(schema.fields().iter().map(field))).into()
}

impl Expression {
    pub fn new(expr: &Expr, input: &DFSchema, session: &SessionState) -> Result<Expression> {
        let (kind, expr) = (expr.get_type(input)?, expr.clone().unalias_nested().data);
        // Fails for a type that rows can't hold, and for a window without a valid size.
        array_of(&kind, &[])?;
        expr.exists(|it| window_of(it).map(|_| false))?;
        let tables = input.iter().map(|(table, _)| table.cloned()).collect();
        let input = DFSchema::from_field_specific_qualified_schema(tables, &nullable(input))?;
        Ok(Expression {
            column: expr
                .try_as_col()
                .and_then(|it| input.maybe_index_of_column(it)),
            kind,
            function: session.create_physical_expr(expr, &input)?,
        })
    }

    /// The value is null for a row that fails.
    pub fn evaluate(&self, rows: &RecordBatch, failures: &mut Failures) -> Result<ArrayRef> {
        match rows.num_rows() {
            0 => Ok(new_empty_array(&self.kind)),
            _ => self.bisect(rows, 0, failures),
        }
    }

    fn bisect(
        &self,
        rows: &RecordBatch,
        first: usize,
        failures: &mut Failures,
    ) -> Result<ArrayRef> {
        let count = rows.num_rows();
        match self
            .function
            .evaluate(rows)
            .and_then(|it| it.into_array(count))
        {
            Ok(values) if *values.data_type() == self.kind => Ok(values),
            Ok(values) => cast(&values, &self.kind),
            Err(error) if count == 1 => {
                failures.entry(first).or_insert(error.message().into());
                Ok(new_null_array(&self.kind, 1))
            }
            Err(_) => {
                let half = count / 2;
                let front = self.bisect(&rows.slice(0, half), first, failures)?;
                let back = self.bisect(&rows.slice(half, count - half), first + half, failures)?;
                Ok(concat(&[&front, &back])?)
            }
        }
    }
}
