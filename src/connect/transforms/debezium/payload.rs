//! [`Expansion`]: makes a struct of an outbox's JSON payload, with a schema that is inferred from it.

use std::fmt;

use indexmap::IndexMap;
use klamm_connect::{Data, Field, Schema, Settings, Struct, Type, Value};
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

const DEPTH_MAX: usize = 64;
/// Limits the values and the bytes of names for each byte of the payload, since each object of an array gets the fields of
/// all, and each struct is named by its path.
const GROWTH_MAX: usize = 32;

/// The error says why a payload can't be expanded. It quotes nothing of it.
type Result<T> = std::result::Result<T, &'static str>;

#[derive(Clone, Copy)]
pub struct Expansion {
    keeps_nulls: bool,
    keeps_empty_arrays: bool,
    allowance: usize,
}

/// What all values at one path have in common.
#[derive(Default)]
enum Shape {
    /// There are none, as in an empty array.
    #[default]
    Absent,
    Null,
    Primitive(Type),
    Array(Box<Shape>),
    Object(IndexMap<String, Shape>),
}

impl Expansion {
    pub fn new(settings: &Settings) -> Expansion {
        Expansion {
            keeps_nulls: settings.text("table.json.payload.null.behavior") != "ignore",
            keeps_empty_arrays: settings.text("table.json.payload.empty.array.behavior")
                != "ignore",
            allowance: 0,
        }
    }

    /// `name` becomes the name of the schema.
    pub fn apply(mut self, name: &str, json: &str) -> Result<Data> {
        if !json.starts_with('{') {
            return Err("it isn't a JSON object");
        }
        self.allowance = (name.len() + json.len()) * GROWTH_MAX;
        let mut shape = Shape::Absent;
        let value = shape.read(serde_json::from_str(json).map_err(invalid)?, 0)?;
        let schema = self.schema(name, &shape)?.expect("an object has a schema");
        Ok(Data::new(&schema, self.fit(&schema, value)?))
    }

    /// `None` for a field that is left out.
    fn schema(&mut self, path: &str, shape: &Shape) -> Result<Option<Schema>> {
        self.spend(path.len())?;
        let kind = match shape {
            Shape::Absent => self.keeps_empty_arrays.then_some(Type::String),
            Shape::Null => self.keeps_nulls.then_some(Type::Bytes),
            Shape::Primitive(kind) => Some(kind.clone()),
            Shape::Array(items) => match (self.schema(path, items)?, &**items) {
                (Some(items), _) => Some(Type::Array(items)),
                (None, Shape::Absent) => None,
                (None, _) => return Err("the items of an array have no type"),
            },
            Shape::Object(members) => {
                let mut fields = Vec::new();
                for (name, member) in members {
                    let schema = self.schema(&format!("{path}.{name}"), member)?;
                    fields.extend(schema.map(|it| Field::new(name.as_str(), it)));
                }
                return Ok(Some(Schema::of_struct(fields).with_name(path).optional()));
            }
        };
        Ok(kind.map(|it| Schema::of(it).optional()))
    }

    /// Turns the maps into structs.
    fn fit(&mut self, schema: &Schema, value: Value) -> Result<Value> {
        Ok(match (schema.kind(), value) {
            (Type::Array(schema), Value::Array(items)) => {
                let items = items.into_iter().map(|it| self.fit(schema, it));
                Value::Array(items.collect::<Result<_>>()?)
            }
            (Type::Struct(fields), Value::Map(entries)) => {
                self.spend(fields.len())?;
                let (names, values): (Vec<_>, Vec<_>) = entries.into_iter().unzip();
                let mut members: IndexMap<_, _> =
                    names.iter().filter_map(Value::as_str).zip(values).collect();
                let values = fields
                    .iter()
                    .map(|it| self.fit(&it.schema, members.swap_remove(&*it.name).into()));
                Struct::new(schema, values.collect::<Result<_>>()?).into()
            }
            (_, value) => value,
        })
    }

    fn spend(&mut self, amount: usize) -> Result<()> {
        self.allowance =
            (self.allowance.checked_sub(amount)).ok_or("its struct would be too large")?;
        Ok(())
    }
}

impl Shape {
    /// Reads a value, with maps for objects, and widens the shape so that it admits it.
    fn read(&mut self, json: &RawValue, depth: usize) -> Result<Value> {
        if depth > DEPTH_MAX {
            return Err("it is nested too deeply");
        }
        let (text, first) = (json.get(), json.get().as_bytes()[0]);
        if matches!(self, Shape::Absent | Shape::Null) {
            *self = match first {
                b'{' => Shape::Object(IndexMap::new()),
                b'[' => Shape::Array(Box::default()),
                _ => Shape::Null,
            };
        }
        let mixed = Err("the items of an array have different types");
        match (first, self) {
            (b'n', _) => Ok(Value::Null),
            (b'{', Shape::Object(shapes)) => {
                let members = json.deserialize_map(Members).map_err(invalid)?;
                let entries = members.into_iter().map(|(name, json)| {
                    let shape = shapes.entry(name.clone()).or_default();
                    Ok((name.into(), shape.read(json, depth + 1)?))
                });
                entries.collect::<Result<_>>().map(Value::Map)
            }
            (b'[', Shape::Array(shape)) => {
                let items: Vec<&RawValue> = serde_json::from_str(text).map_err(invalid)?;
                let items = items.into_iter().map(|it| shape.read(it, depth + 1));
                items.collect::<Result<_>>().map(Value::Array)
            }
            (b'{' | b'[', _) => mixed,
            (_, shape) => {
                let (kind, value) = primitive(text)?;
                match shape {
                    Shape::Null => *shape = Shape::Primitive(kind),
                    Shape::Primitive(known) if *known == kind => {}
                    _ => return mixed,
                }
                Ok(value)
            }
        }
    }
}

fn primitive(text: &str) -> Result<(Type, Value)> {
    Ok(if text.starts_with('"') {
        let text: String = serde_json::from_str(text).map_err(invalid)?;
        (Type::String, text.into())
    } else if let Ok(flag) = text.parse() {
        (Type::Boolean, Value::Boolean(flag))
    } else if let Ok(number) = text.parse() {
        (Type::Int32, Value::Int32(number))
    } else if let Ok(number) = text.parse() {
        (Type::Int64, Value::Int64(number))
    } else {
        let fits = |it: &f64| it.is_finite() && text.contains(['.', 'e', 'E']);
        let number = text.parse().ok().filter(fits);
        (Type::Float64, number.ok_or("a number is too large")?.into())
    })
}

fn invalid(_: serde_json::Error) -> &'static str {
    "it isn't valid JSON"
}

/// Reads the members of an object in their order.
struct Members;

impl<'a> Visitor<'a> for Members {
    type Value = IndexMap<String, &'a RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> std::result::Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}
