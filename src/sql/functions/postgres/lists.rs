//! Functions of lists.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray, UInt32Array};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::{partition, take};
use datafusion::arrow::datatypes::DataType::{Boolean, Utf8};
use datafusion::arrow::datatypes::Float64Type;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::ScalarUDF;

use super::kernel::{ANY, by_column, by_row};

pub fn list_of_texts(items: impl IntoIterator<Item = Option<String>>) -> ScalarValue {
    let items = Vec::from_iter(items.into_iter().map(ScalarValue::Utf8));
    ScalarValue::List(ScalarValue::new_list_nullable(&items, &Utf8))
}

pub fn has_null() -> ScalarUDF {
    by_row("has_null", &[ANY], Boolean, |row| {
        Ok(row.list(0).logical_null_count() > 0)
    })
}

/// Of a sorted list, a list with only the item that it has most often. In a tie that is the earlier item.
pub fn most_frequent() -> ScalarUDF {
    by_column("most_frequent", &[ANY], ANY, |arguments| {
        let (field, offsets, items, nulls) = arguments[0].as_list::<i32>().clone().into_parts();
        // -0 equals 0.
        let keys: ArrayRef = match items.as_primitive_opt::<Float64Type>() {
            Some(doubles) => Arc::new(doubles.unary::<_, Float64Type>(|double| double + 0.0)),
            None => items.clone(),
        };
        let mut winners = Vec::new();
        for list in offsets.windows(2) {
            let runs =
                partition(&[keys.slice(list[0] as usize, (list[1] - list[0]) as usize)])?.ranges();
            let longest = runs.into_iter().rev().max_by_key(ExactSizeIterator::len);
            winners.push(longest.map(|run| list[0] as u32 + run.start as u32));
        }
        let offsets = OffsetBuffer::from_repeated_length(1, winners.len());
        let winners = take(&items, &UInt32Array::from(winners), None)?;
        Ok(Arc::new(ListArray::try_new(
            field, offsets, winners, nulls,
        )?))
    })
}
