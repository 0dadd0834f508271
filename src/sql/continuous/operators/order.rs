//! [`Order`]: `ORDER BY` as bytes that sort.

use datafusion::arrow::compute::SortOptions;
use datafusion::logical_expr::SortExpr;

use crate::data::Value;

#[derive(Clone, Default)]
pub struct Order(pub Vec<SortOptions>);

impl Order {
    pub fn of(columns: &[SortExpr]) -> Order {
        Order(
            columns
                .iter()
                .map(|it| SortOptions::new(!it.asc, it.nulls_first))
                .collect(),
        )
    }

    /// Whether its first column is.
    pub fn is_descending(&self) -> bool {
        self.0.first().is_some_and(|it| it.descending)
    }

    /// It uses the first of the values. No key is a prefix of another, or begins with 255.
    pub fn key(&self, values: &[Value<'_>]) -> Vec<u8> {
        let mut key = Vec::new();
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
