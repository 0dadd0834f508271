//! Converts between values and Arrow's arrays.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BooleanArray, Decimal128Array, Float64Array, Int64Array,
    ListArray, MapArray, NullArray, RecordBatch, RecordBatchOptions, StringArray, StructArray,
};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type, SchemaRef};
use datafusion::common::{Result, plan_err};

use super::{DECIMAL_DIGITS_MAX, Value};

/// `cells` has one row after the other.
pub fn batch_of(schema: &SchemaRef, cells: &[Value<'_>], rows: usize) -> Result<RecordBatch> {
    let width = schema.fields().len();
    let columns = schema.fields().iter().enumerate().map(|(index, field)| {
        let column = Vec::from_iter(cells.chunks_exact(width).map(|row| &row[index]));
        array_of(field.data_type(), &column)
    });
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    Ok(RecordBatch::try_new_with_options(
        schema.clone(),
        columns.collect::<Result<_>>()?,
        &options,
    )?)
}

/// An array of this type with the values. Fails for a type that rows can't hold.
pub fn array_of(kind: &DataType, values: &[&Value<'_>]) -> Result<ArrayRef> {
    macro_rules! collect {
        ($array:ty, $variant:pat => $item:expr) => {
            <$array>::from_iter(values.iter().map(|value| match value {
                $variant => Some($item),
                _ => None,
            }))
        };
    }
    let nulls = || Some(NullBuffer::from_iter(values.iter().map(|it| !it.is_null())));
    let offsets = || OffsetBuffer::from_lengths(values.iter().map(|it| it.items().len()));
    let items = |kind| {
        array_of(
            kind,
            &Vec::from_iter(values.iter().flat_map(|it| it.items())),
        )
    };
    Ok(match kind {
        DataType::Null => Arc::new(NullArray::new(values.len())),
        DataType::Boolean => Arc::new(collect!(BooleanArray, Value::Boolean(it) => *it)),
        DataType::Int64 | DataType::Decimal128(..)
            if values.iter().any(|it| matches!(it, Value::Float(_))) =>
        {
            return plan_err!("a column of integers has been widened");
        }
        DataType::Int64 => Arc::new(collect!(Int64Array, Value::Integer(it) => *it)),
        DataType::Float64 => Arc::new(Float64Array::from_iter(
            values.iter().map(|it| it.as_float()),
        )),
        DataType::Decimal128(..) => Arc::new(
            collect!(Decimal128Array, Value::Decimal(it) => *it).with_data_type(kind.clone()),
        ),
        DataType::Utf8 => Arc::new(collect!(StringArray, Value::Text(it) => &**it)),
        DataType::Binary => Arc::new(collect!(BinaryArray, Value::Bytes(it) => &it[..])),
        DataType::List(item) => Arc::new(ListArray::try_new(
            item.clone(),
            offsets(),
            items(item.data_type())?,
            nulls(),
        )?),
        DataType::Map(pair, is_sorted) => {
            let pairs = items(pair.data_type())?.as_struct().clone();
            Arc::new(MapArray::try_new(
                pair.clone(),
                offsets(),
                pairs,
                nulls(),
                *is_sorted,
            )?)
        }
        DataType::Struct(fields) => {
            let columns = fields.iter().enumerate().map(|(index, field)| {
                let column = values
                    .iter()
                    .map(|it| it.items().get(index).unwrap_or(&Value::Null));
                array_of(field.data_type(), &Vec::from_iter(column))
            });
            Arc::new(StructArray::try_new(
                fields.clone(),
                columns.collect::<Result<_>>()?,
                nulls(),
            )?)
        }
        _ => cast(&array_of(&underlying(kind)?, values)?, kind)?,
    })
}

/// Reads many values of an array faster than [`value_at`].
pub enum ColumnReader {
    /// `BOOLEAN`.
    Booleans(BooleanArray),
    /// Integers of any width, and dates and times.
    Integers(Int64Array),
    /// Floats of any width.
    Floats(Float64Array),
    /// Decimals, without their point.
    Decimals(Decimal128Array),
    /// `TEXT`.
    Texts(StringArray),
    /// An array that only [`value_at`] can read.
    Other(ArrayRef),
}

impl ColumnReader {
    /// Casts the array once, if its type has no variant of its own.
    pub fn new(array: &ArrayRef) -> ColumnReader {
        match array.data_type() {
            DataType::Boolean => Self::Booleans(array.as_boolean().clone()),
            DataType::Int64 => Self::Integers(array.as_primitive().clone()),
            DataType::Float64 => Self::Floats(array.as_primitive().clone()),
            DataType::Decimal128(..) => Self::Decimals(array.as_primitive().clone()),
            DataType::Utf8 => Self::Texts(array.as_string().clone()),
            kind => match underlying(kind).and_then(|it| cast(array, &it)) {
                Ok(plain) => Self::new(&plain),
                Err(_) => Self::Other(array.clone()),
            },
        }
    }

    /// A copy of the value in this row.
    #[inline(always)]
    pub fn get(&self, index: usize) -> Result<Value<'static>> {
        match self {
            Self::Other(it) => value_at(it, index),
            Self::Texts(it) if it.is_valid(index) => Ok(Value::text(it.value(index).to_owned())),
            _ => Ok(self.scalar(index)),
        }
    }

    /// The size of its largest value. `None` unless its values can be [borrowed](Self::borrowed).
    pub fn value_bytes_max(&self) -> Option<usize> {
        let text_bytes = match self {
            Self::Other(_) => return None,
            Self::Texts(it) => it.offsets().lengths().max().unwrap_or(0),
            _ => 0,
        };
        Some(size_of::<Value>() + text_bytes)
    }

    /// The value in this row, without copying text. Panics for [`ColumnReader::Other`].
    #[inline(always)]
    pub fn borrowed(&self, index: usize) -> Value<'_> {
        match self {
            Self::Texts(it) if it.is_valid(index) => Value::text(it.value(index)),
            _ => self.scalar(index),
        }
    }

    #[inline(always)]
    fn scalar(&self, index: usize) -> Value<'static> {
        match self {
            Self::Booleans(it) if it.is_valid(index) => Value::Boolean(it.value(index)),
            Self::Integers(it) if it.is_valid(index) => Value::Integer(it.value(index)),
            Self::Floats(it) if it.is_valid(index) => Value::float(it.value(index)),
            Self::Decimals(it) if it.is_valid(index) => Value::Decimal(it.value(index)),
            Self::Other(_) => unreachable!("its values must be copied"),
            _ => Value::Null,
        }
    }

    /// How many of these rows aren't null.
    pub fn count(&self, rows: &[usize]) -> usize {
        let array: &dyn Array = match self {
            Self::Booleans(it) => it,
            Self::Integers(it) => it,
            Self::Floats(it) => it,
            Self::Decimals(it) => it,
            Self::Texts(it) => it,
            Self::Other(it) => it,
        };
        array.nulls().map_or(rows.len(), |nulls| {
            rows.iter().filter(|it| nulls.is_valid(**it)).count()
        })
    }
}

/// The value in one row of an array. Fails for a type that rows can't hold.
pub fn value_at(array: &dyn Array, index: usize) -> Result<Value<'static>> {
    let all = |items: &dyn Array| {
        (0..items.len())
            .map(|index| value_at(items, index))
            .collect::<Result<_>>()
    };
    Ok(match array.data_type() {
        kind if kind.is_null() || array.is_null(index) => Value::Null,
        DataType::Boolean => Value::Boolean(array.as_boolean().value(index)),
        DataType::Int64 => Value::Integer(array.as_primitive::<Int64Type>().value(index)),
        DataType::Float64 => Value::float(array.as_primitive::<Float64Type>().value(index)),
        DataType::Decimal128(..) => {
            Value::Decimal(array.as_primitive::<Decimal128Type>().value(index))
        }
        DataType::Utf8 => Value::text(array.as_string::<i32>().value(index).to_owned()),
        DataType::Binary => Value::bytes(array.as_binary::<i32>().value(index)),
        DataType::List(_) => Value::List(all(&array.as_list::<i32>().value(index))?),
        DataType::Map(..) => Value::List(all(&array.as_map().value(index))?),
        DataType::Struct(_) => {
            let fields = array
                .as_struct()
                .columns()
                .iter()
                .map(|it| value_at(it, index));
            Value::List(fields.collect::<Result<_>>()?)
        }
        kind => value_at(&cast(&array.slice(index, 1), &underlying(kind)?)?, 0)?,
    })
}

/// For a type without its own variant of [`Value`].
fn underlying(kind: &DataType) -> Result<DataType> {
    Ok(match kind {
        DataType::Date32
        | DataType::Time64(_)
        | DataType::Timestamp(..)
        | DataType::Duration(_) => DataType::Int64,
        _ if kind.is_integer() => DataType::Int64,
        _ if kind.is_floating() => DataType::Float64,
        DataType::Decimal256(_, scale) => DataType::Decimal128(DECIMAL_DIGITS_MAX, *scale),
        DataType::LargeUtf8 | DataType::Utf8View => DataType::Utf8,
        DataType::LargeBinary | DataType::BinaryView => DataType::Binary,
        DataType::Interval(_) => {
            return plan_err!(
                "an interval can be a column only if it is the difference of two times: for its seconds, select extract(epoch FROM …)"
            );
        }
        _ => return plan_err!("a column can't have the type {kind}: cast it to another"),
    })
}

/// Fails where a value doesn't fit, instead of making it null.
pub fn cast(array: &dyn Array, kind: &DataType) -> Result<ArrayRef> {
    let options = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    Ok(cast_with_options(array, kind, &options)?)
}
