//! Reads Avro's binary encoding into values, by an Avro type and the schema that was translated from it.

use bytes::Bytes;

use super::plan::entry_types;
use super::translate::is_struct;
use crate::allowance::Allowance;
use crate::fault::{Converted, DEPTH_MAX, Fault};
use crate::logical;
use crate::registry::expansion::{beyond_cut, is_cut};
use klamm_connect::{Losses, Schema, Struct, Text, Type, Value};
use klamm_schema::avro::model::{Items, Kind, Origin, Place, Reader, Record, Token, TypeId, Types};
use klamm_value::Scalar;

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
        let (mut items, mut values) = (Items::default(), Vec::new());
        while let Some(index) = self.reader.next_item(&mut items, HERE)? {
            values.push(read(self).map_err(|fault| fault.in_item(index))?);
        }
        Ok(values)
    }

    fn value(&mut self, types: &Types, id: TypeId, schema: &Schema) -> Converted<Value> {
        let source = types.get(id);
        self.nested(|it| match (it.reader.token(source, HERE)?, schema.kind()) {
            (Token::Scalar(value), _) => it.scalar(value, schema),
            (Token::Symbol(symbol), _) => it.allowance.admit(symbol.into()),
            (Token::Union(branch, all), _) => it.union(types, branch, all, schema),
            (Token::Record(record), _) => it.record(types, record, schema),
            (Token::Array(item), Type::Array(items)) => {
                Ok(it.blocks(|it| it.value(types, item, items))?.into())
            }
            (_, Type::Map(keys, values)) => it.map(types, &source.kind, keys, values),
            _ => unreachable!("the schema is translated from the type"),
        })
    }

    fn scalar(&mut self, value: Scalar<'_>, schema: &Schema) -> Converted<Value> {
        Ok(match value {
            Scalar::Null => Value::Null,
            Scalar::Boolean(it) => it.into(),
            Scalar::Integer(it) => logical::from_integer(schema, it)?,
            Scalar::Float(it) => it.into(),
            Scalar::Double(it) => it.into(),
            Scalar::Bytes(it) => self
                .allowance
                .admit(logical::from_bytes(schema, self.data.slice_ref(it))?)?,
            Scalar::String(it) => Text::try_from(self.data.slice_ref(it.as_bytes()))
                .map_err(Fault::new)?
                .into(),
        })
    }

    fn union(
        &mut self,
        types: &Types,
        branch: TypeId,
        branches: &[TypeId],
        schema: &Schema,
    ) -> Converted<Value> {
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
            let value = match &source.origin {
                Origin::Default(encoded) => {
                    self.default(types, source.field_type, &field.schema, encoded)
                }
                _ => self.value(types, source.field_type, &field.schema),
            };
            values.push(value.map_err(|fault| fault.in_field(&field.name))?);
        }
        Ok(Struct::new(schema, values).into())
    }

    /// The value of a field that only the reader's schema has.
    fn default(
        &mut self,
        types: &Types,
        id: TypeId,
        schema: &Schema,
        encoded: &[u8],
    ) -> Converted<Value> {
        let value = read(
            types,
            id,
            schema,
            &Bytes::copy_from_slice(encoded),
            self.losses,
        )?;
        self.allowance.admit(value)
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
