//! Avro's types as columns, and its records as rows.

use klamm_converters::{Converted, Fault};
use klamm_schema::avro::model::{
    self as model, Items, Kind, Origin, Place, Primitive, Reader, Record, Token, TypeId, Types,
    next_as_json, skip,
};
use klamm_schema::avro::{AvroJson, AvroSchema};
use klamm_sql_data::{Field, Struct, Type, Value};
use klamm_value::Scalar;

use super::markers::{ORIGINAL_NAME, SQL_TYPE};
use super::{Nesting, json, logical};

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
        all.merge(
            translate("", types, id, &mut Nesting::new())
                .kind
                .into_fields(),
        );
    }
    Type::Struct(all)
}

fn translate(name: &str, types: &Types, id: TypeId, nesting: &mut Nesting<TypeId>) -> Field {
    let stored = match &types.get(id).kind {
        Kind::Enum(_) | Kind::Primitive(Primitive::Null | Primitive::String) => Type::Text,
        Kind::Primitive(Primitive::Boolean) => Type::Boolean,
        Kind::Primitive(Primitive::Int | Primitive::Long) => Type::Bigint,
        Kind::Primitive(Primitive::Float | Primitive::Double) => Type::Double,
        Kind::Primitive(Primitive::Bytes) | Kind::Fixed(_) => Type::Bytes,
        Kind::Array(item) => nesting.enter(id, |it| {
            Type::List(translate("", types, *item, it).kind.into())
        }),
        Kind::Map(item) => nesting.enter(id, |it| {
            Type::Map(translate("", types, *item, it).kind.into())
        }),
        Kind::Union(branches) => {
            match Vec::from_iter(branches.iter().filter(|it| !types.is_null(**it)))[..] {
                [only] => return translate(name, types, *only, nesting),
                _ => Type::Text,
            }
        }
        Kind::Record(record) => nesting.enter(id, |nesting| {
            Type::of_fields(record.fields.iter().flat_map(|(name, it)| {
                let name = column_name(name, it);
                let column = match property(it, SQL_TYPE) {
                    Some("interval") => Field::new(name, Type::Interval),
                    _ => translate(name, types, it.field_type, nesting),
                };
                column.with_former_name(former_name(it))
            }))
        }),
    };
    logical::field(name, stored, types.get(id).meaning())
}

fn column_name<'a>(name: &'a str, field: &'a model::Field) -> &'a str {
    property(field, ORIGINAL_NAME).unwrap_or(name)
}

fn property<'a>(field: &'a model::Field, name: &str) -> Option<&'a str> {
    field.properties.get(name)?.as_text()
}

fn former_name(field: &model::Field) -> Option<&str> {
    match &field.origin {
        Origin::Renamed(former) => Some(former),
        _ => None,
    }
}

pub fn read<'a>(
    schema: &AvroSchema,
    data: &'a [u8],
    fields: &Struct,
    row: &mut [Value<'a>],
) -> Converted<()> {
    let reader = Reader::new(
        data,
        VALUES_PER_BYTE_MAX * (data.len() + schema.types().len() + 100),
    );
    let mut input = Input {
        types: schema.types(),
        reader,
    };
    input.root(schema.root(), fields, row)?;
    Ok(input.reader.finish()?)
}

#[derive(Clone)]
struct Input<'a, 'schema> {
    types: &'schema Types,
    reader: Reader<'a>,
}

impl<'a> Input<'a, '_> {
    fn root(&mut self, id: TypeId, fields: &Struct, row: &mut [Value<'a>]) -> Converted<()> {
        match self.reader.token(self.types.get(id), HERE)? {
            Token::Record(record) => self.record(record, fields, row),
            Token::Union(branch, _) => self.root(branch, fields, row),
            Token::Scalar(Scalar::Null) => Ok(()),
            _ => Err(Fault::new("its schema isn't a record")),
        }
    }

    fn record(&mut self, record: &Record, of: &Struct, row: &mut [Value<'a>]) -> Converted<()> {
        let (mut next, has_former_names) =
            (0, of.fields.iter().any(|it| it.current_name.is_some()));
        for (name, field) in &record.fields {
            if has_former_names || former_name(field).is_some() {
                self.fill_former_columns(name, field, of, row)?;
            }
            match of.find(column_name(name, field), next) {
                Some(index) => {
                    (row[index], next) = (self.field(field, &of.fields[index])?, index + 1)
                }
                None if matches!(field.origin, Origin::Default(_)) => {}
                None => skip(self.types, field.field_type, &mut self.reader, HERE)?,
            }
        }
        Ok(())
    }

    /// Reads the next field, without consuming it, into the columns that have one of its former names.
    fn fill_former_columns(
        &self,
        name: &String,
        field: &model::Field,
        of: &Struct,
        row: &mut [Value<'a>],
    ) -> Converted<()> {
        for (column, cell) in of.fields.iter().zip(row) {
            if column.current_name.as_ref() == Some(name)
                || former_name(field).is_some_and(|it| column.has_name(it))
            {
                *cell = self.clone().field(field, column)?;
            }
        }
        Ok(())
    }

    fn field(&mut self, field: &model::Field, column: &Field) -> Converted<Value<'a>> {
        let value = match &field.origin {
            Origin::Default(encoded) => {
                let (types, reader) = (self.types, self.reader.of_default(encoded, HERE)?);
                Input { types, reader }
                    .value(field.field_type, &column.kind)
                    .map(Value::into_owned)
            }
            _ => self.value(field.field_type, &column.kind),
        };
        value.map_err(|it| it.in_field(&column.name))
    }

    fn value(&mut self, id: TypeId, kind: &Type) -> Converted<Value<'a>> {
        self.reader.begin_value(HERE)?;
        let (source, start) = (self.types.get(id), self.reader.clone());
        let meaning = source.meaning().filter(|it| logical::applies(*it, kind));
        let value = match (self.reader.token(source, HERE)?, meaning, kind) {
            (Token::Union(branch, _), ..) => self.value(branch, kind)?,
            (Token::Scalar(stored), Some(meaning), _) => {
                logical::convert(meaning.read(stored), kind)?
            }
            (Token::Record(_), Some(_), _) => {
                let parts = self.value(id, &logical::decimal_parts())?;
                logical::convert(logical::join_decimal(&parts), kind)?
            }
            (Token::Scalar(Scalar::Null), ..) => Value::Null,
            (Token::Scalar(Scalar::Boolean(it)), _, Type::Boolean) => Value::Boolean(it),
            (Token::Scalar(Scalar::Integer(it)), _, Type::Bigint) => Value::Integer(it),
            (Token::Scalar(Scalar::Double(it)), _, Type::Double) => Value::float(it),
            (Token::Scalar(Scalar::String(it)), _, Type::Text) => Value::text(it),
            (Token::Scalar(Scalar::Bytes(it)), _, Type::Bytes) => Value::bytes(it),
            (Token::Scalar(Scalar::Bytes(it)), _, Type::Text) if source.named.is_none() => {
                Value::readable(it)
            }
            (Token::Array(id), _, Type::List(kind)) => self.items(|it| it.value(id, kind))?,
            (Token::Map(id), _, Type::Map(kind)) => self.items(|it| {
                let key = Value::text(it.reader.string(HERE)?);
                Ok(Value::List(vec![key, it.value(id, kind)?]))
            })?,
            (Token::Record(record), _, Type::Struct(of)) => {
                let mut fields = vec![Value::Null; of.fields.len()];
                self.record(record, of, &mut fields)?;
                Value::List(fields)
            }
            _ => {
                self.reader = start;
                json::convert(
                    &next_as_json(self.types, id, &mut self.reader, AvroJson::Readable)?,
                    kind,
                )?
            }
        };
        self.reader.end_value();
        Ok(value)
    }

    fn items(&mut self, read: impl Fn(&mut Self) -> Converted<Value<'a>>) -> Converted<Value<'a>> {
        let (mut items, mut values) = (Items::default(), Vec::new());
        while let Some(index) = self.reader.next_item(&mut items, HERE)? {
            values.push(read(self).map_err(|it| it.in_item(index))?);
        }
        Ok(Value::List(values))
    }
}
