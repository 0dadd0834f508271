//! Makes one of Kafka Connect's schemas from a message.

use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor};

use super::known::{self, Logical};
use super::{Options, UNION, parameter};
use crate::fault::Converted;
use crate::registry::expansion::{self, Expansion};
use crate::registry::names::PRECISION;
use klamm_connect::{Field, Schema, Type};
use klamm_schema::protobuf::ProtobufSchema;
use klamm_schema::protobuf::logical::meta;

/// `written` has the options of the fields, which a resolved message lacks.
pub fn translate(
    message: &MessageDescriptor,
    written: &ProtobufSchema,
    version: Option<i32>,
    options: Options,
) -> Converted<Schema> {
    let translator = Translator { options, written };
    let wrapped = message.get_field(1).filter(|_| known::is_wrapper(message));
    Expansion::run(version, |path| match &wrapped {
        Some(value) => translator.single(&value.kind(), value, path),
        None => translator.message(message, path),
    })
}

#[derive(Clone, Copy)]
struct Translator<'a> {
    options: Options,
    written: &'a ProtobufSchema,
}

type Path = Expansion<MessageDescriptor>;

impl Translator<'_> {
    /// The `oneof`s come first, and then the other fields as they are declared.
    fn message(self, message: &MessageDescriptor, path: &mut Path) -> Converted<Schema> {
        if path.is_exhausted(message) {
            return Ok(expansion::cut());
        }
        path.within(message.clone(), |path| {
            let mut fields = Vec::new();
            for (index, oneof) in message
                .oneofs()
                .enumerate()
                .filter(|(_, it)| !it.is_synthetic())
            {
                let members = oneof.fields().map(|member| self.field(&member, path));
                let members = members.collect::<Converted<Vec<_>>>()?;
                match self.options.flattens_unions {
                    true => fields.extend(members),
                    false => fields.push(self.union(&oneof, index, members)),
                }
            }
            let declared = message.descriptor_proto().field.iter();
            for field in declared.filter_map(|it| message.get_field(it.number() as u32)) {
                if field
                    .containing_oneof()
                    .is_none_or(|oneof| oneof.is_synthetic())
                {
                    fields.push(self.field(&field, path)?);
                }
            }
            Ok(Schema::of_struct(fields).with_name(self.name(message.name(), message.full_name())))
        })
    }

    fn union(self, oneof: &OneofDescriptor, index: usize, members: Vec<Field>) -> Field {
        let name = self.name(oneof.name(), oneof.full_name());
        let schema = Schema::of_struct(members)
            .with_name(format!("{UNION}{name}"))
            .optional();
        match self.options.numbers_unions {
            true => Field::new(format!("{}_{index}", oneof.name()), schema),
            false => Field::new(oneof.name(), schema),
        }
    }

    fn field(self, field: &FieldDescriptor, path: &mut Path) -> Converted<Field> {
        let schema = self
            .field_schema(field, path)
            .map_err(|fault| fault.in_field(field.name()))?;
        let schema = schema.with_parameter(parameter::TAG, field.number().to_string());
        Ok(Field::new(field.name(), path.admit(schema)?))
    }

    fn field_schema(self, field: &FieldDescriptor, path: &mut Path) -> Converted<Schema> {
        path.count()?;
        let kind = field.kind();
        let is_repeated = field.cardinality() == Cardinality::Repeated;
        if let Some(entry) = kind.as_message().filter(|it| is_repeated && is_entry(it)) {
            return self.map(entry, path);
        }
        let schema = self.single(&kind, field, path)?;
        let marks_nulls = self.options.uses_optional || self.options.uses_wrappers;
        Ok(if is_repeated {
            Schema::of(Type::Array(schema.optional())).optional()
        } else if !marks_nulls || field.supports_presence() || kind.as_enum().is_some() {
            schema.optional()
        } else {
            schema
        })
    }

    fn map(self, entry: &MessageDescriptor, path: &mut Path) -> Converted<Schema> {
        let parts = path.within(entry.clone(), |path| {
            entry
                .fields()
                .map(|part| self.field(&part, path))
                .collect::<Converted<Vec<_>>>()
        })?;
        let name = self.name(entry.name(), entry.full_name());
        let scope = name.strip_suffix(entry.name()).unwrap_or_default();
        let stem = entry.name().strip_suffix("Entry").unwrap_or_default();
        let map = Schema::of(Type::Map(parts[0].schema.clone(), parts[1].schema.clone()));
        Ok(map
            .with_name(format!("{scope}{}", snake_case(stem)))
            .optional())
    }

    /// `field` has the options that refine the type.
    fn single(self, kind: &Kind, field: &FieldDescriptor, path: &mut Path) -> Converted<Schema> {
        let field = &self.written.as_written(field).unwrap_or(field.clone());
        let encoded = |of| Schema::of(of).with_parameter(parameter::TYPE, format!("{kind:?}"));
        Ok(match kind {
            Kind::Int32 => match meta(field, "connect.type").as_deref() {
                Some("int8") => Schema::of(Type::Int8),
                Some("int16") => Schema::of(Type::Int16),
                _ => Schema::of(Type::Int32),
            },
            Kind::Sint32 | Kind::Sfixed32 => encoded(Type::Int32),
            Kind::Int64 => Schema::of(Type::Int64),
            Kind::Uint32
            | Kind::Fixed32
            | Kind::Uint64
            | Kind::Sint64
            | Kind::Fixed64
            | Kind::Sfixed64 => encoded(Type::Int64),
            Kind::Float => Schema::of(Type::Float32),
            Kind::Double => Schema::of(Type::Float64),
            Kind::Bool => Schema::of(Type::Boolean),
            Kind::String => Schema::of(Type::String),
            Kind::Bytes => Schema::of(Type::Bytes),
            Kind::Enum(known) => {
                let schema = Schema::of(if self.options.has_enum_numbers {
                    Type::Int32
                } else {
                    Type::String
                });
                let schema = schema.with_name(self.name(known.name(), known.full_name()));
                let symbols = known.enum_descriptor_proto().value.iter();
                symbols.fold(
                    schema.with_parameter(parameter::ENUM, known.name()),
                    |schema, it| {
                        schema.with_parameter(
                            format!(
                                "{}.{}",
                                parameter::ENUM,
                                klamm_schema::protobuf::written_name(it.name())
                            ),
                            it.number().to_string(),
                        )
                    },
                )
            }
            Kind::Message(message) => match (Logical::of_message(message), message.get_field(1)) {
                (Some(logical), _) => logical_schema(logical, field),
                (_, Some(value))
                    if self.options.uses_wrappers
                        && known::is_wrapper(message)
                        && value.kind().as_message().is_none() =>
                {
                    self.single(&value.kind(), field, path)?
                }
                _ => self.message(message, path)?,
            },
        })
    }

    fn name<'a>(self, short: &'a str, full: &'a str) -> &'a str {
        if self.options.has_full_names {
            full
        } else {
            short
        }
    }
}

/// Converters write a map as a repeated message of this form, since Protobuf's own maps limit the types of keys.
fn is_entry(message: &MessageDescriptor) -> bool {
    let names = message.fields().map(|it| it.name().to_owned());
    message.name().ends_with("Entry")
        && names.eq(["key", "value"])
        && message
            .fields()
            .all(|it| it.cardinality() != Cardinality::Repeated)
}

fn logical_schema(logical: Logical, field: &FieldDescriptor) -> Schema {
    let number = |name| meta(field, name)?.parse::<i32>().ok();
    match logical {
        Logical::Date => Schema::date(),
        Logical::Time => Schema::time(),
        Logical::Timestamp => Schema::timestamp(),
        Logical::Decimal => {
            let schema = Schema::decimal(number("scale").unwrap_or(0));
            number("precision").into_iter().fold(schema, |schema, it| {
                schema.with_parameter(PRECISION, it.to_string())
            })
        }
    }
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}
