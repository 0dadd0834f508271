//! [`Order`]: `ORDER BY` as bytes that sort.

use anyhow::{Result, ensure};
use datafusion::arrow::compute::SortOptions;
use datafusion::common::DFSchema;
use datafusion::logical_expr::{ExprSchemable, SortExpr};
use klamm_sql_data::Value;

/// Most keys fit without growing.
const KEY_BYTES: usize = 48;

/// `ORDER BY`: the direction of each column, and the place of its nulls.
#[derive(Clone, Debug)]
pub struct Order(pub Vec<SortOptions>);

impl Order {
    /// Fails if a column is a list or a struct.
    pub fn of(columns: &[SortExpr], input: &DFSchema) -> Result<Order> {
        let options = |column: &SortExpr| {
            ensure!(
                !column.expr.get_type(input)?.is_nested(),
                "ORDER BY doesn't take lists or structs"
            );
            Ok(SortOptions::new(!column.asc, column.nulls_first))
        };
        columns
            .iter()
            .map(options)
            .collect::<Result<_>>()
            .map(Order)
    }

    /// Whether its first column is.
    pub fn is_descending(&self) -> bool {
        self.0.first().is_some_and(|it| it.descending)
    }

    /// It uses the first of the values. No key is a prefix of another, or begins with 255.
    pub fn key(&self, values: &[Value<'_>]) -> Vec<u8> {
        let mut key = Vec::with_capacity(KEY_BYTES);
        for (options, value) in self.0.iter().zip(values) {
            key.push((value.is_null() != options.nulls_first).into());
            let start = key.len();
            value.clone().normalized().write_comparable(&mut key);
            if options.descending {
                invert(&mut key[start..]);
            }
        }
        key
    }
}

/// Makes the bytes sort the other way round.
pub fn invert(bytes: &mut [u8]) {
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
}
