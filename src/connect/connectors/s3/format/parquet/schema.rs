//! Maps a schema to Parquet's, and splits values into its columns. Lists and maps have the standard three levels.

use std::ops::Range;
use std::sync::Arc;

use klamm_connect::{Decimal, Error, Result, Schema, Type, Value, logical};
use klamm_value::{Logical, Unit};
use parquet::basic::{LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::schema::types::{Type as ParquetType, TypePtr};

use super::column::Column;

/// The parameter with a decimal's number of digits.
const PRECISION: &str = "connect.decimal.precision";
/// For a decimal without that parameter: the most that all common readers support.
const PRECISION_DEFAULT: i32 = 38;
/// Longer decimals are written as text, since Arrow can't read them.
const PRECISION_MAX: i32 = 76;

/// Says where in its record a value is.
#[derive(Clone, Copy, Default)]
pub struct Levels {
    /// How many of the optional and repeated nodes above it are present.
    pub definition: i16,
    /// The depth of the list in which it begins a new element, or 0 if it begins a record.
    pub repetition: i16,
    /// How many lists and maps it is in.
    depth: i16,
}

/// A part of the schema.
pub struct Node {
    schema: Schema,
    shape: Shape,
    /// The leaves below it.
    pub columns: Range<usize>,
}

enum Shape {
    Leaf(Leaf),
    Struct(Vec<Node>),
    List(Box<Node>),
    Map(Box<Node>, Box<Node>),
}

#[derive(Clone, Copy)]
enum Leaf {
    Plain(Physical),
    Decimal { scale: i32, precision: i32 },
}

/// The schema of a file, and the node that splits its records.
pub fn message(schema: &Schema, name: &str, is_row: bool) -> Result<(TypePtr, Node)> {
    let is_row = is_row && !schema.fields().is_empty();
    let (field, root) = match is_row {
        true => map(name, &schema.clone().required(), &mut 0)?,
        false => map(name, schema, &mut 0)?,
    };
    let fields = match is_row {
        true => field.get_fields().to_vec(),
        false => vec![field],
    };
    let message = ParquetType::group_type_builder(schema.name().unwrap_or("record"));
    let message = message.with_fields(fields).build().map_err(Error::data)?;
    Ok((Arc::new(message), root))
}

/// `columns` counts the leaves.
fn map(name: &str, schema: &Schema, columns: &mut usize) -> Result<(TypePtr, Node)> {
    let first_column = *columns;
    let repetition = match schema.is_optional() {
        true => Repetition::OPTIONAL,
        false => Repetition::REQUIRED,
    };
    let (mapped, shape) = match schema.kind() {
        Type::Struct(fields) if !fields.is_empty() => {
            let fields = fields.iter().map(|it| map(&it.name, &it.schema, columns));
            let (fields, nodes) = fields.collect::<Result<_>>()?;
            (group(name, repetition, None, fields)?, Shape::Struct(nodes))
        }
        Type::Array(items) => {
            let (element, node) = map("element", items, columns)?;
            let list = group("list", Repetition::REPEATED, None, vec![element])?;
            let outer = group(name, repetition, Some(LogicalType::List), vec![list])?;
            (outer, Shape::List(node.into()))
        }
        Type::Map(keys, values) => {
            let (key, keys) = map("key", &keys.clone().required(), columns)?;
            let (value, values) = map("value", values, columns)?;
            let entries = group("key_value", Repetition::REPEATED, None, vec![key, value])?;
            let outer = group(name, repetition, Some(LogicalType::Map), vec![entries])?;
            (outer, Shape::Map(keys.into(), values.into()))
        }
        _ => {
            *columns += 1;
            primitive(name, repetition, schema)?
        }
    };
    let node = Node {
        schema: schema.clone(),
        shape,
        columns: first_column..*columns,
    };
    Ok((mapped, node))
}

fn group(
    name: &str,
    repetition: Repetition,
    meaning: Option<LogicalType>,
    fields: Vec<TypePtr>,
) -> Result<TypePtr> {
    let group = ParquetType::group_type_builder(name)
        .with_repetition(repetition)
        .with_logical_type(meaning)
        .with_fields(fields);
    group.build().map(Arc::new).map_err(Error::data)
}

fn primitive(name: &str, repetition: Repetition, schema: &Schema) -> Result<(TypePtr, Shape)> {
    let (leaf, meaning) = leaf(schema);
    let builder = match leaf {
        Leaf::Plain(physical) => ParquetType::primitive_type_builder(name, physical),
        Leaf::Decimal { scale, precision } => {
            ParquetType::primitive_type_builder(name, Physical::BYTE_ARRAY)
                .with_scale(scale)
                .with_precision(precision)
        }
    };
    let builder = builder.with_repetition(repetition);
    let mapped = builder.with_logical_type(meaning).build();
    Ok((Arc::new(mapped.map_err(Error::data)?), Shape::Leaf(leaf)))
}

fn leaf(schema: &Schema) -> (Leaf, Option<LogicalType>) {
    let (physical, meaning) = match (schema.kind(), schema.name()) {
        (Type::Bytes, Some(logical::DECIMAL)) => return decimal(schema),
        (Type::Int32, Some(logical::DATE)) => (Physical::INT32, Some(LogicalType::Date)),
        (Type::Int32, Some(logical::TIME)) => {
            let time = LogicalType::time(true, TimeUnit::MILLIS);
            (Physical::INT32, Some(time))
        }
        (Type::Int64, Some(logical::TIMESTAMP)) => {
            let timestamp = LogicalType::timestamp(true, TimeUnit::MILLIS);
            (Physical::INT64, Some(timestamp))
        }
        // Parquet has no struct without fields, so the column says that it is there.
        (Type::Boolean | Type::Struct(_), _) => (Physical::BOOLEAN, None),
        (Type::Int8 | Type::Int16 | Type::Int32, _) => (Physical::INT32, None),
        (Type::Int64, None) => (Physical::INT64, schema.meaning().and_then(avro_time)),
        (Type::Int64, _) => (Physical::INT64, None),
        (Type::Float32, _) => (Physical::FLOAT, None),
        (Type::Float64, _) => (Physical::DOUBLE, None),
        (Type::String, _) => (Physical::BYTE_ARRAY, Some(LogicalType::String)),
        _ => (Physical::BYTE_ARRAY, None),
    };
    (Leaf::Plain(physical), meaning)
}

/// The times that Avro has and Kafka Connect lacks, as in the results of SQL.
fn avro_time(logical: Logical) -> Option<LogicalType> {
    let unit = |unit| match unit {
        Unit::Millis => TimeUnit::MILLIS,
        Unit::Micros => TimeUnit::MICROS,
        Unit::Nanos => TimeUnit::NANOS,
    };
    match logical {
        Logical::Time(it) => Some(LogicalType::time(true, unit(it))),
        Logical::Timestamp(it) => Some(LogicalType::timestamp(true, unit(it))),
        Logical::LocalTimestamp(it) => Some(LogicalType::timestamp(false, unit(it))),
        _ => None,
    }
}

/// Parquet has no negative scale, and none above the precision.
fn decimal(schema: &Schema) -> (Leaf, Option<LogicalType>) {
    let parameter = |name| schema.parameter(name)?.parse::<i32>().ok();
    let scale = parameter(logical::SCALE).unwrap_or(0);
    let precision = parameter(PRECISION).unwrap_or(PRECISION_DEFAULT);
    let precision = precision.saturating_sub(scale.min(0)).max(scale).max(1);
    let scale = scale.max(0);
    match precision <= PRECISION_MAX {
        true => (
            Leaf::Decimal { scale, precision },
            Some(LogicalType::decimal(scale, precision)),
        ),
        false => (Leaf::Plain(Physical::BYTE_ARRAY), Some(LogicalType::String)),
    }
}

impl Node {
    /// Adds a value to the columns. After an error they may have a part of it.
    pub fn split(&self, value: &Value, mut levels: Levels, columns: &mut [Column]) -> Result<()> {
        let value = match value {
            Value::Null if self.schema.is_optional() => {
                self.skip(levels, columns);
                return Ok(());
            }
            Value::Null => self.schema.default().unwrap_or(value),
            _ => value,
        };
        levels.definition += i16::from(self.schema.is_optional());
        match (&self.shape, value) {
            (Shape::Leaf(leaf), _) => {
                let column = &mut columns[self.columns.start];
                return self.push(*leaf, value, levels, column);
            }
            (Shape::Struct(nodes), Value::Struct(it)) if it.values().len() == nodes.len() => {
                for (node, (field, value)) in nodes.iter().zip(it.fields()) {
                    (node.split(value, levels, columns))
                        .map_err(|error| error.context(format_args!("field {:?}", field.name)))?;
                }
            }
            (Shape::List(_), Value::Array(items)) if items.is_empty() => self.skip(levels, columns),
            (Shape::List(node), Value::Array(items)) => {
                for (index, item) in items.iter().enumerate() {
                    node.split(item, levels.of_element(index), columns)?;
                }
            }
            (Shape::Map(..), Value::Map(pairs)) if pairs.is_empty() => self.skip(levels, columns),
            (Shape::Map(keys, values), Value::Map(pairs)) => {
                for (index, (key, value)) in pairs.iter().enumerate() {
                    keys.split(key, levels.of_element(index), columns)?;
                    values.split(value, levels.of_element(index), columns)?;
                }
            }
            _ => return Err(self.mismatch(value)),
        }
        Ok(())
    }

    fn skip(&self, levels: Levels, columns: &mut [Column]) {
        for column in &mut columns[self.columns.clone()] {
            column.push(levels, &[]);
        }
    }

    fn push(&self, leaf: Leaf, value: &Value, levels: Levels, to: &mut Column) -> Result<()> {
        let physical = match (leaf, value) {
            (Leaf::Plain(physical), _) => physical,
            (Leaf::Decimal { scale, precision }, Value::Decimal(number)) => {
                to.push_string(levels, &unscaled(number, scale, precision)?);
                return Ok(());
            }
            _ => return Err(self.mismatch(value)),
        };
        let is_text = *self.schema.kind() == Type::String;
        let is_decimal = self.schema.name() == Some(logical::DECIMAL);
        match (physical, value) {
            (Physical::BOOLEAN, &Value::Boolean(it)) => to.push(levels, &[it.into()]),
            (Physical::BOOLEAN, Value::Struct(it)) if it.values().is_empty() => {
                to.push(levels, &[1])
            }
            (Physical::INT32, &Value::Int8(it)) => to.push(levels, &i32::from(it).to_le_bytes()),
            (Physical::INT32, &Value::Int16(it)) => to.push(levels, &i32::from(it).to_le_bytes()),
            (Physical::INT32, Value::Int32(it) | Value::Date(it) | Value::Time(it)) => {
                to.push(levels, &it.to_le_bytes());
            }
            (Physical::INT64, Value::Int64(it) | Value::Timestamp(it)) => {
                to.push(levels, &it.to_le_bytes());
            }
            (Physical::FLOAT, Value::Float32(it)) => to.push(levels, &it.to_le_bytes()),
            (Physical::DOUBLE, Value::Float64(it)) => to.push(levels, &it.to_le_bytes()),
            (Physical::BYTE_ARRAY, Value::String(it)) => to.push_string(levels, it.as_bytes()),
            (Physical::BYTE_ARRAY, Value::Decimal(it)) if is_decimal => {
                to.push_string(levels, it.to_string().as_bytes());
            }
            (Physical::BYTE_ARRAY, Value::Bytes(it)) if !is_text && !is_decimal => {
                to.push_string(levels, it);
            }
            _ => return Err(self.mismatch(value)),
        }
        Ok(())
    }

    fn mismatch(&self, value: &Value) -> Error {
        let (found, expected) = (value.description(), self.schema.kind().name());
        Error::data(format!("the schema requires {expected}, not {found}"))
    }
}

impl Levels {
    fn of_element(self, index: usize) -> Levels {
        let depth = self.depth + 1;
        Levels {
            definition: self.definition + 1,
            repetition: if index == 0 { self.repetition } else { depth },
            depth,
        }
    }
}

fn unscaled(number: &Decimal, scale: i32, precision: i32) -> Result<Vec<u8>> {
    let number = number.with_scale(scale)?;
    // Three bits are less than a digit, so most numbers needn't be written out.
    let is_short = number.unscaled().bits() <= precision as u64 * 3;
    match is_short || number.unscaled().magnitude().to_string().len() <= precision as usize {
        true => Ok(number.to_bytes()),
        false => Err(Error::data(format!(
            "a decimal has more than {precision} digits; see the schema's parameter {PRECISION}"
        ))),
    }
}
