//! Matches one of Kafka Connect's schemas with an Avro schema, once, so that writing a value needs no look-up.
//!
//! The Avro schema is the generated one, or any that the config chooses. Fields are matched by name.

use std::collections::HashMap;

use super::AvroOptions;
use super::generate::{is_union, logical_type};
use crate::fault::{Converted, Fault};
use crate::logical::{is_decimal, is_integer};
use klamm_connect::logical::SCALE;
use klamm_connect::{Schema, Type};
use klamm_schema::avro::AvroSchema;
use klamm_schema::avro::model::{self as avro, Json, Kind, Primitive, Record, TypeId};

/// Trying the branches of nested unions could take exponential time.
const STEPS_MAX: usize = 1_000_000;

/// How the values of one schema are written.
pub struct Plan {
    pub schema: Schema,
    /// The branches of the union that null and other values take.
    pub null_branch: Option<usize>,
    pub branch: Option<usize>,
    pub shape: Shape,
}

pub enum Shape {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    String,
    Bytes,
    Fixed(usize),
    Enum(HashMap<String, usize>),
    Array(Box<Plan>),
    /// The plans of keys and values. An array of records with both has the same encoding.
    Map(Box<[Plan; 2]>),
    Record {
        fields: Vec<Source>,
        /// The struct's fields that the record lacks, which have to be null.
        unmatched: Vec<usize>,
    },
    /// One plan for each field of the struct that stands for the union.
    Union(Vec<Plan>),
}

/// Where a record's field gets its value.
pub enum Source {
    Field {
        index: usize,
        plan: Plan,
        replaces_null: bool,
    },
    /// Its default, encoded.
    Default(Vec<u8>),
}

pub fn plan(schema: &Schema, avro: &AvroSchema, options: AvroOptions) -> Converted<Plan> {
    let mut planner = Planner {
        avro,
        options,
        steps: 0,
    };
    planner.any(schema, avro.root(), &[])
}

struct Planner<'a> {
    avro: &'a AvroSchema,
    options: AvroOptions,
    steps: usize,
}

impl Planner<'_> {
    /// `taken` are the plans of the earlier members of the same union.
    fn any(&mut self, schema: &Schema, id: TypeId, taken: &[Plan]) -> Converted<Plan> {
        self.steps += 1;
        if self.steps > STEPS_MAX {
            return Err(Fault::new("the schemas are too complex to be matched"));
        }
        let types = self.avro.types();
        let branches = match &types.get(id).kind {
            Kind::Union(branches) => &branches[..],
            _ => &[],
        };
        let (branch, (schema, shape)) = if is_union(schema) {
            (None, (schema.clone(), self.members(schema, id)?))
        } else if branches.is_empty() {
            (None, self.shape(schema, types.get(id))?)
        } else {
            self.choose(schema, branches, taken)?
        };
        Ok(Plan {
            schema,
            null_branch: branches.iter().position(|&branch| types.is_null(branch)),
            branch,
            shape,
        })
    }

    fn members(&mut self, union: &Schema, id: TypeId) -> Converted<Shape> {
        let mut plans = Vec::new();
        for field in union.fields() {
            let plan = self.any(&field.schema, id, &plans);
            plans.push(plan.map_err(|fault| fault.in_field(&field.name))?);
        }
        Ok(Shape::Union(plans))
    }

    /// The first branch that fits, preferring one of the same name, and then one of the same type.
    fn choose(
        &mut self,
        schema: &Schema,
        branches: &[TypeId],
        taken: &[Plan],
    ) -> Converted<(Option<usize>, (Schema, Shape))> {
        let types = self.avro.types();
        let mut candidates = Vec::from_iter(branches.iter().map(|&id| types.get(id)).enumerate());
        candidates.sort_by_key(|&(index, branch)| {
            let name = text(branch, "connect.name").unwrap_or(branch.full_name());
            (
                taken.iter().any(|plan| plan.branch == Some(index)),
                schema.name() != Some(name),
                branch.word() != natural_type(schema.kind()),
                branch.word() == "null",
            )
        });
        let mut first_fault = None;
        for (index, branch) in candidates {
            match self.shape(schema, branch) {
                Ok(shape) => return Ok((Some(index), shape)),
                Err(fault) => drop(first_fault.get_or_insert(fault)),
            }
        }
        Err(first_fault.expect("the union has branches"))
    }

    /// Also returns the schema by which values are converted, in which a decimal has the target's scale.
    fn shape(&mut self, schema: &Schema, target: &avro::Type) -> Converted<(Schema, Shape)> {
        let mismatch = |avro: &str| {
            let connect = logical_type(schema).unwrap_or(schema.kind().name());
            Fault::new(format!(
                "{connect} can't be written as the Avro schema's {avro}"
            ))
        };
        let mut schema = schema.clone();
        match (logical_type(&schema), text(target, "logicalType")) {
            (Some(ours), Some(theirs)) if !ours.eq_ignore_ascii_case(theirs) => {
                return Err(mismatch(theirs));
            }
            (_, Some(_)) if is_decimal(&schema) => {
                let scale = target.properties.get("scale").and_then(Json::as_i32);
                schema = Schema::decimal(scale.unwrap_or(0));
            }
            // Early versions of Confluent's converter kept the scale only among the parameters.
            (_, None) if is_decimal(&schema) => {
                if let Some(scale) = scale_parameter(target) {
                    schema = Schema::decimal(scale);
                }
            }
            _ => {}
        }
        let shape = match (schema.kind(), &target.kind) {
            (Type::Boolean, Kind::Primitive(Primitive::Boolean)) => Shape::Boolean,
            (kind, Kind::Primitive(Primitive::Int)) if is_integer(kind) => Shape::Int,
            (kind, Kind::Primitive(Primitive::Long)) if is_integer(kind) => Shape::Long,
            (Type::Float32, Kind::Primitive(Primitive::Float)) => Shape::Float,
            (Type::Float32 | Type::Float64, Kind::Primitive(Primitive::Double)) => Shape::Double,
            (Type::String, Kind::Primitive(Primitive::String)) => Shape::String,
            (Type::String, Kind::Enum(known)) => {
                Shape::Enum(known.symbols.iter().cloned().zip(0..).collect())
            }
            (Type::Bytes, Kind::Primitive(Primitive::Bytes)) => Shape::Bytes,
            (Type::Bytes, &Kind::Fixed(size)) => Shape::Fixed(size as usize),
            (Type::Array(items), &Kind::Array(id)) => {
                Shape::Array(Box::new(self.any(items, id, &[])?))
            }
            (Type::Map(keys, values), _) => {
                let (key, value) = entry_types(self.avro.types(), &target.kind)
                    .ok_or_else(|| mismatch(target.word()))?;
                Shape::Map(Box::new([
                    self.any(keys, key, &[])?,
                    self.any(values, value, &[])?,
                ]))
            }
            (Type::Struct(_), Kind::Record(record)) => self.record(&schema, record)?,
            _ => return Err(mismatch(target.word())),
        };
        Ok((schema, shape))
    }

    fn record(&mut self, schema: &Schema, record: &Record) -> Converted<Shape> {
        let options = self.options;
        let names = schema
            .fields()
            .iter()
            .map(|field| options.name(&field.name));
        let mut indexes: HashMap<_, usize> = names.zip(0..).collect();
        let mut unmatched = vec![true; schema.fields().len()];
        let mut source =
            |name: &str, field: &avro::Field| match (indexes.remove(name), &field.default) {
                (Some(index), _) => {
                    unmatched[index] = false;
                    let ours = &schema.fields()[index].schema;
                    Ok(Source::Field {
                        index,
                        plan: self.any(ours, field.field_type, &[])?,
                        replaces_null: ours.default().is_some() && !options.keeps_nulls,
                    })
                }
                (None, Some(default)) => Ok(Source::Default(
                    self.avro.encode_default(field.field_type, default)?,
                )),
                (None, None) => Err(Fault::new(
                    "the Avro schema requires it, but the record lacks it",
                )),
            };
        let fields = (record.fields.iter())
            .map(|(name, field)| source(name, field).map_err(|fault| fault.in_field(name)));
        Ok(Shape::Record {
            fields: fields.collect::<Converted<_>>()?,
            unmatched: (0..unmatched.len())
                .filter(|&index| unmatched[index])
                .collect(),
        })
    }
}

/// The types of the keys and values of a map, or of an array that stands for one.
pub fn entry_types(types: &avro::Types, map: &Kind) -> Option<(TypeId, TypeId)> {
    match *map {
        Kind::Map(values) => Some((avro::Types::primitive("string")?, values)),
        Kind::Array(entry) => key_and_value(types.get(entry)),
        _ => None,
    }
}

/// The types in a record that has just the fields `key` and `value`.
pub fn key_and_value(entry: &avro::Type) -> Option<(TypeId, TypeId)> {
    match &entry.kind {
        Kind::Record(Record { fields, .. }) if fields.keys().eq(["key", "value"]) => {
            Some((fields[0].field_type, fields[1].field_type))
        }
        _ => None,
    }
}

fn scale_parameter(target: &avro::Type) -> Option<i32> {
    match target.properties.get("connect.parameters")? {
        Json::Object(parameters) => parameters.get(SCALE)?.as_text()?.parse().ok(),
        _ => None,
    }
}

pub fn text<'a>(of: &'a avro::Type, property: &str) -> Option<&'a str> {
    of.properties.get(property)?.as_text()
}

fn natural_type(kind: &Type) -> &'static str {
    match kind {
        Type::Boolean => "boolean",
        Type::Int8 | Type::Int16 | Type::Int32 => "int",
        Type::Int64 => "long",
        Type::Float32 => "float",
        Type::Float64 => "double",
        Type::String => "string",
        Type::Bytes => "bytes",
        Type::Array(_) => "array",
        Type::Map(..) => "map",
        Type::Struct(_) => "record",
    }
}
