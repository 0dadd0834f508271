//! [`Expression`]: one of DataFusion's expressions, which can tell the rows that fail from the others.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, new_empty_array, new_null_array};
use datafusion::arrow::compute::concat;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use datafusion::common::{DFSchema, Result};
use datafusion::physical_expr::PhysicalExpr;
use klamm_sql_data::cast;
use klamm_sql_output::without_jargon;

/// The index of each row that has failed, with the reason.
pub type Failures = std::collections::BTreeMap<usize, String>;

/// One of DataFusion's expressions, which can tell the rows that fail from the others.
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
    /// `kind` is the type of the function's results, and `column` the input column if the function only passes that on.
    pub fn new(
        function: Arc<dyn PhysicalExpr>,
        kind: DataType,
        column: Option<usize>,
    ) -> Expression {
        Expression {
            column,
            kind,
            function,
        }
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
                failures
                    .entry(first)
                    .or_insert_with(|| without_jargon(&error.message()));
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
