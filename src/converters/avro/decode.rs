//! Reads Avro's binary encoding into values, by an Avro type and the schema that was translated from it.

use bytes::Bytes;

use super::plan::entry_types;
use super::translate::is_struct;
use crate::allowance::Allowance;
use crate::fault::{Converted, Fault, DEPTH_MAX};
use crate::logical;
use crate::registry::expansion::{beyond_cut, is_cut};
use klamm_connect::{Losses, Schema, Struct, Text, Type, Value};
use klamm_schema::avro::model::{Kind, Place, Primitive, Reader, Record, TypeId, Types};

/// For the reader's errors, whose places aren't used: a [`Fault`] collects its own.
pub const HERE: &Place<'static> = &Place::ROOT;

pub fn read(
    types: &Types,
    id: TypeId,
    schema: &Schema,
    data: &Bytes,
    losses: Losses<'_>,
) -> Converted<Value> {
    Input::whole(data, losses, |input| input.value(types, id, schema))
}

/// Strings and bytes share the buffer of the data.
pub struct Input<'a> {
    pub reader: Reader<'a>,
    pub losses: Losses<'a>,
    allowance: Allowance,
    data: &'a Bytes,
    depth: usize,
}

impl<'a> Input<'a> {
    /// Reads a value that must be all of the data.
    pub fn whole(
        data: &'a Bytes,
        losses: Losses<'a>,
        read: impl FnOnce(&mut Self) -> Converted<Value>,
    ) -> Converted<Value> {
        let mut input = Input {
            reader: Reader::new(data, usize::MAX),
            losses,
            allowance: Allowance::for_bytes(data.len()),
            data,
            depth: 0,
        };
        let value = read(&mut input)?;
        input.reader.finish()?;
        Ok(value)
    }

    /// Counts a value and its depth.
    #[inline]
    pub fn nested(&mut self, read: impl FnOnce(&mut Self) -> Converted<Value>) -> Converted<Value> {
        if self.depth > DEPTH_MAX {
            return Err(Fault::too_deep());
        }
        self.allowance.spend(1)?;
        self.depth += 1;
        let value = read(self);
        self.depth -= 1;
        value
    }

    pub fn bytes(&mut self) -> Converted<Bytes> {
        Ok(self.data.slice_ref(self.reader.bytes(HERE)?))
    }

    pub fn string(&mut self) -> Converted<Text> {
        Text::try_from(self.bytes()?).map_err(|_| Fault::new("a string isn't UTF-8"))
    }

    /// The items of an array or a map.
    pub fn blocks<T>(&mut self, read: impl Fn(&mut Self) -> Converted<T>) -> Converted<Vec<T>> {
        let mut items = Vec::new();
        while let Some(count) = self.reader.block(HERE)? {
            for _ in 0..count {
                items.push(read(self).map_err(|fault| fault.in_item(items.len()))?);
            }
        }
        Ok(items)
    }

    fn value(&mut self, types: &Types, id: TypeId, schema: &Schema) -> Converted<Value> {
        self.nested(|it| match (&types.get(id).kind, schema.kind()) {
            (Kind::Primitive(primitive), _) => it.primitive(*primitive, schema),
            (Kind::Union(branches), _) => it.union(types, branches, schema),
            (Kind::Record(record), _) => it.record(types, record, schema),
            (&Kind::Fixed(size), _) => {
                let bytes = it.data.slice_ref(it.reader.fixed(size.into(), HERE)?);
                it.allowance.admit(logical::from_bytes(schema, bytes)?)
            }
            (Kind::Enum(symbols), _) => it.allowance.admit(it.reader.symbol(symbols, HERE)?.into()),
            (&Kind::Array(item), Type::Array(items)) => {
                Ok(it.blocks(|it| it.value(types, item, items))?.into())
            }
            (kind, Type::Map(keys, values)) => it.map(types, kind, keys, values),
            _ => unreachable!("the schema is translated from the type"),
        })
    }

    fn primitive(&mut self, primitive: Primitive, schema: &Schema) -> Converted<Value> {
        Ok(match primitive {
            Primitive::Null => Value::Null,
            Primitive::Boolean => self.reader.boolean(HERE)?.into(),
            Primitive::Int | Primitive::Long => {
                logical::from_integer(schema, self.reader.long(HERE)?)?
            }
            Primitive::Float => self.reader.float(HERE)?.into(),
            Primitive::Double => self.reader.double(HERE)?.into(),
            Primitive::Bytes => {
                let value = logical::from_bytes(schema, self.bytes()?)?;
                self.allowance.admit(value)?
            }
            Primitive::String => self.string()?.into(),
        })
    }

    fn union(&mut self, types: &Types, branches: &[TypeId], schema: &Schema) -> Converted<Value> {
        let branch = self.reader.branch(branches, HERE)?;
        if types.is_null(branch) {
            return Ok(Value::Null);
        }
        if !is_struct(types, branches) {
            return self.value(types, branch, schema);
        }
        self.allowance.spend(branches.len())?;
        self.allowance.spend_on_names(schema.fields())?;
        let earlier = branches.iter().take_while(|&&id| id != branch);
        let index = earlier.filter(|&&id| !types.is_null(id)).count();
        let member = self.value(types, branch, &schema.fields()[index].schema)?;
        Ok(logical::union_of(schema, index, member))
    }

    fn record(&mut self, types: &Types, record: &Record, schema: &Schema) -> Converted<Value> {
        if is_cut(schema) && !record.fields.is_empty() {
            return Err(beyond_cut());
        }
        self.allowance.spend_on_names(schema.fields())?;
        let mut values = Vec::with_capacity(record.fields.len());
        for (source, field) in record.fields.values().zip(schema.fields()) {
            let value = self.value(types, source.field_type, &field.schema);
            values.push(value.map_err(|fault| fault.in_field(&field.name))?);
        }
        Ok(Struct::new(schema, values).into())
    }

    fn map(
        &mut self,
        types: &Types,
        kind: &Kind,
        keys: &Schema,
        values: &Schema,
    ) -> Converted<Value> {
        let (key, value) =
            entry_types(types, kind).expect("the schema is translated from the type");
        let entries =
            self.blocks(|it| Ok((it.value(types, key, keys)?, it.value(types, value, values)?)))?;
        Ok(logical::map_of(entries, self.losses))
    }
}
