//! Avro's types as columns, and its records as rows.

use klamm_converters::{Converted, Fault};
use klamm_schema::avro::model::{
    next_as_json, skip, Kind, Logical, Place, Primitive, Reader, Record, TypeId, Types, Unit,
};
use klamm_schema::avro::{AvroJson, AvroSchema};

use super::{json, Nesting};
use crate::data::{Field, Struct, Type, Value, DECIMAL_DIGITS_MAX};

/// For the reader's errors, whose places aren't used: a [`Fault`] collects its own.
const HERE: &Place<'static> = &Place::ROOT;
/// A few bytes can say that an array has billions of `null`.
const VALUES_PER_BYTE_MAX: usize = 16;

pub fn type_of(schema: &AvroSchema) -> Type {
    let (types, mut all) = (schema.types(), Struct::default());
    // A topic with several kinds of events may have their union as its schema.
    let events = match &types.get(schema.root()).kind {
        Kind::Union(branches) => branches.clone(),
        _ => vec![schema.root()],
    };
    for id in events {
        all.merge(translate(types, id, &mut Nesting::new()).into_fields());
    }
    Type::Struct(all)
}

fn translate(types: &Types, id: TypeId, nesting: &mut Nesting<TypeId>) -> Type {
    match (Logical::of(types.get(id)), &types.get(id).kind) {
        (Some(Logical::Decimal { precision, scale }), _) if scale <= DECIMAL_DIGITS_MAX.into() => {
            Type::Decimal(precision.min(DECIMAL_DIGITS_MAX.into()) as u8, scale as i8)
        }
        (Some(Logical::Date), _) => Type::Date,
        (Some(Logical::Time(_)), _) => Type::Time,
        (Some(Logical::Timestamp(_) | Logical::LocalTimestamp(_)), _) => Type::Timestamp,
        (Some(_), _)
        | (_, Kind::Enum(_) | Kind::Primitive(Primitive::Null | Primitive::String)) => Type::Text,
        (_, Kind::Primitive(Primitive::Boolean)) => Type::Boolean,
        (_, Kind::Primitive(Primitive::Int | Primitive::Long)) => Type::Bigint,
        (_, Kind::Primitive(Primitive::Float | Primitive::Double)) => Type::Double,
        (_, Kind::Primitive(Primitive::Bytes) | Kind::Fixed(_)) => Type::Bytes,
        (_, Kind::Array(item)) => {
            nesting.enter(id, |it| Type::List(translate(types, *item, it).into()))
        }
        (_, Kind::Map(item)) => {
            nesting.enter(id, |it| Type::Map(translate(types, *item, it).into()))
        }
        (_, Kind::Union(branches)) => {
            match Vec::from_iter(branches.iter().filter(|it| !types.is_null(**it)))[..] {
                [only] => translate(types, *only, nesting),
                _ => Type::Text,
            }
        }
        (_, Kind::Record(record)) => nesting.enter(id, |nesting| {
            let fields = record.fields.iter();
            Type::of_fields(
                fields.map(|(name, it)| Field::new(name, translate(types, it.field_type, nesting))),
            )
        }),
    }
}

pub fn read<'a>(
    schema: &AvroSchema,
    data: &'a [u8],
    fields: &Struct,
    row: &mut [Value<'a>],
) -> Converted<()> {
    let reader = Reader::new(data, VALUES_PER_BYTE_MAX * (data.len() + 100));
    let mut input = Input {
        types: schema.types(),
        reader,
    };
    match &schema.types().get(input.choose(schema.root())?).kind {
        Kind::Record(record) => input.record(record, fields, row)?,
        Kind::Primitive(Primitive::Null) => {}
        _ => return Err(Fault::new("its schema isn't a record")),
    }
    Ok(input.reader.finish()?)
}

struct Input<'a, 'schema> {
    types: &'schema Types,
    reader: Reader<'a>,
}

impl<'a> Input<'a, '_> {
    /// The branch that follows, if the type is a union.
    fn choose(&mut self, id: TypeId) -> Converted<TypeId> {
        match &self.types.get(id).kind {
            Kind::Union(branches) => Ok(self.reader.branch(branches, HERE)?),
            _ => Ok(id),
        }
    }

    fn record(&mut self, record: &Record, of: &Struct, row: &mut [Value<'a>]) -> Converted<()> {
        let mut next = 0;
        for (name, field) in &record.fields {
            match of.find(name, next) {
                Some(index) => {
                    row[index] = (self.value(field.field_type, &of.fields[index].kind))
                        .map_err(|it| it.in_field(name))?;
                    next = index + 1;
                }
                None => skip(self.types, field.field_type, &mut self.reader, HERE)?,
            }
        }
        Ok(())
    }

    fn value(&mut self, id: TypeId, kind: &Type) -> Converted<Value<'a>> {
        self.reader.begin_value(HERE)?;
        let (types, id) = (self.types, self.choose(id)?);
        let value = match (Logical::of(types.get(id)), &types.get(id).kind, kind) {
            (Some(Logical::Date), _, Type::Date) => Value::Integer(self.reader.int(HERE)?.into()),
            (Some(Logical::Time(unit)), _, Type::Time)
            | (
                Some(Logical::Timestamp(unit) | Logical::LocalTimestamp(unit)),
                _,
                Type::Timestamp,
            ) => micros(self.reader.long(HERE)?, unit)?,
            (_, Kind::Primitive(Primitive::Null), _) => Value::Null,
            (_, Kind::Primitive(Primitive::Boolean), Type::Boolean) => {
                Value::Boolean(self.reader.boolean(HERE)?)
            }
            (_, Kind::Primitive(Primitive::Int | Primitive::Long), Type::Bigint) => {
                Value::Integer(self.reader.long(HERE)?)
            }
            (_, Kind::Primitive(Primitive::Double), Type::Double) => {
                Value::float(self.reader.double(HERE)?)
            }
            (_, Kind::Primitive(Primitive::String), Type::Text) => {
                Value::text(self.reader.string(HERE)?)
            }
            (None, Kind::Primitive(Primitive::Bytes), Type::Text) => {
                Value::readable(self.reader.bytes(HERE)?)
            }
            (_, Kind::Primitive(Primitive::Bytes), Type::Bytes) => {
                Value::bytes(self.reader.bytes(HERE)?)
            }
            (_, &Kind::Fixed(size), Type::Bytes) => {
                Value::bytes(self.reader.fixed(size.into(), HERE)?)
            }
            (_, &Kind::Array(id), Type::List(kind)) => self.blocks(|it| it.value(id, kind))?,
            (_, &Kind::Map(id), Type::Map(kind)) => self.blocks(|it| {
                Ok(Value::List(vec![
                    Value::text(it.reader.string(HERE)?),
                    it.value(id, kind)?,
                ]))
            })?,
            (_, Kind::Record(record), Type::Struct(of)) => {
                let mut fields = vec![Value::Null; of.fields.len()];
                self.record(record, of, &mut fields)?;
                Value::List(fields)
            }
            (Some(Logical::Decimal { scale, .. }), _, &Type::Decimal(_, kept))
                if scale > kept.into() =>
            {
                return Err(Fault::new(format!(
                    "it has more digits after the point than {kind}"
                )));
            }
            _ => json::convert(
                &next_as_json(types, id, &mut self.reader, AvroJson::Readable)?,
                kind,
            )?,
        };
        self.reader.end_value();
        Ok(value)
    }

    fn blocks(&mut self, read: impl Fn(&mut Self) -> Converted<Value<'a>>) -> Converted<Value<'a>> {
        let mut items = Vec::new();
        while let Some(count) = self.reader.block(HERE)? {
            for _ in 0..count {
                items.push(read(self).map_err(|it| it.in_item(items.len()))?);
            }
        }
        Ok(Value::List(items))
    }
}

fn micros(count: i64, unit: Unit) -> Converted<Value<'static>> {
    Ok(Value::Integer(match unit {
        Unit::Millis => count
            .checked_mul(1000)
            .ok_or_else(|| Fault::new("the time is out of range"))?,
        Unit::Micros => count,
        Unit::Nanos => count.div_euclid(1000),
    }))
}
