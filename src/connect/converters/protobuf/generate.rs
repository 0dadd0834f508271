//! Makes a `.proto` file from one of Kafka Connect's schemas. Each type is defined within the message that uses it.

use std::collections::HashSet;

use super::known::{self, Logical, WRAPPERS, WRAPPERS_FILE};
use super::{Options, is_union, parameter};
use crate::fault::{Converted, Fault};
use crate::logical;
use crate::registry::names::{self, PRECISION, last_part};
use klamm_connect::{Field, Schema, Type};
use klamm_schema::protobuf::ProtobufSchema;

/// The encodings of integers that a schema's parameter may choose.
const INTEGER_TYPES: [&str; 8] = [
    "sint32", "sfixed32", "uint32", "fixed32", "sint64", "sfixed64", "uint64", "fixed64",
];

/// Field numbers that Protobuf keeps for itself.
const RESERVED_TAGS: std::ops::Range<u32> = 19_000..20_000;

pub fn generate(schema: &Schema, options: Options) -> Converted<ProtobufSchema> {
    let mut generator = Generator {
        options,
        imports: Vec::new(),
        unnamed: 0,
    };
    let text = format!("syntax = \"proto3\";\n{}", generator.file(schema)?);
    let invalid = |error| Fault::new(format!("the schema has no valid form in Protobuf: {error}"));
    ProtobufSchema::parse(&text, &[]).map_err(invalid)
}

struct Generator {
    options: Options,
    imports: Vec<&'static str>,
    /// How many types without a name have been defined.
    unnamed: usize,
}

/// A message that is being written.
#[derive(Default)]
struct Message {
    text: String,
    field_names: HashSet<String>,
    /// The nested types, with their names.
    types: Vec<(Schema, String)>,
    /// The numbers that parameters choose, and the last that was given to another field.
    chosen_tags: HashSet<u32>,
    last_tag: u32,
}

impl Generator {
    fn file(&mut self, schema: &Schema) -> Converted<String> {
        if known::scalar_of(schema.kind()).is_some() && !logical::is_decimal(schema) {
            let messages = WRAPPERS
                .map(|(name, scalar)| format!("message {name} {{ {scalar} value = 1; }}\n"));
            return Ok(format!("package google.protobuf;\n{}", messages.concat()));
        }
        let Type::Struct(fields) = schema.kind() else {
            return Err(Fault::new(
                "an array, a map or a decimal has to be inside a struct to be written as Protobuf",
            ));
        };
        let mut text = String::new();
        if let Some((package, _)) = schema.name().and_then(|name| name.rsplit_once('.')) {
            let parts = package.split('.').map(|part| self.identifier(part));
            text += &format!(
                "package {};\n",
                parts.collect::<Converted<Vec<_>>>()?.join(".")
            );
        }
        let name = self.type_name(schema)?;
        let message = self.message(&name, fields)?;
        text.extend(
            self.imports
                .iter()
                .map(|file| format!("import \"{file}\";\n")),
        );
        Ok(text + &message)
    }

    fn message(&mut self, name: &str, fields: &[Field]) -> Converted<String> {
        let members = fields
            .iter()
            .filter(|it| is_union(&it.schema))
            .flat_map(|it| it.schema.fields());
        let all = Vec::from_iter(fields.iter().chain(members));
        let mut message = Message {
            field_names: all
                .iter()
                .map(|it| self.options.name(&it.name).into_owned())
                .collect(),
            chosen_tags: all.iter().filter_map(|it| chosen_tag(&it.schema)).collect(),
            ..Message::default()
        };
        let mut lines = String::new();
        for field in fields {
            let line = match is_union(&field.schema) {
                true => self.oneof(&field.schema, &mut message),
                false => self.field(field, &mut message),
            };
            lines += &line.map_err(|fault| fault.in_field(&field.name))?;
        }
        Ok(format!("message {name} {{\n{lines}{}}}\n", message.text))
    }

    fn oneof(&mut self, union: &Schema, message: &mut Message) -> Converted<String> {
        let mut lines = String::new();
        for Field { name, schema } in union.fields() {
            let line = self.field(
                &Field::new(name.clone(), schema.clone().required()),
                message,
            );
            lines += &line.map_err(|fault| fault.in_field(name))?;
        }
        Ok(format!("oneof {} {{\n{lines}}}\n", self.type_name(union)?))
    }

    fn field(
        &mut self,
        Field { name, schema }: &Field,
        message: &mut Message,
    ) -> Converted<String> {
        let (label, single) = match schema.kind() {
            Type::Array(items)
                if matches!(items.kind(), Type::Array(_) | Type::Map(..)) || is_union(items) =>
            {
                return Err(Fault::new(
                    "Protobuf has no arrays of arrays, maps or unions",
                ));
            }
            Type::Array(items) => ("repeated ", items),
            Type::Map(..) => ("repeated ", schema),
            _ if schema.is_optional() && self.options.uses_optional => ("optional ", schema),
            _ => ("", schema),
        };
        let tag = chosen_tag(schema).unwrap_or_else(|| message.next_tag());
        let (kind, name) = (self.field_type(single, message)?, self.identifier(name)?);
        Ok(format!(
            "{label}{kind} {name} = {tag}{};\n",
            field_meta(single)
        ))
    }

    fn field_type(&mut self, schema: &Schema, message: &mut Message) -> Converted<String> {
        if let Some(logical) = Logical::of_schema(schema) {
            let (name, file) = logical.message();
            return Ok(self.import(file, name.to_owned()));
        }
        let scalar =
            known::scalar_of(schema.kind()).filter(|_| schema.parameter(parameter::ENUM).is_none());
        let Some(scalar) = scalar else {
            return self.define(schema, message);
        };
        if let Some(wrapper) = known::wrapper_of(schema.kind())
            .filter(|_| self.options.uses_wrappers && schema.is_optional())
        {
            return Ok(self.import(WRAPPERS_FILE, format!("google.protobuf.{wrapper}")));
        }
        let chosen = schema
            .parameter(parameter::TYPE)
            .filter(|it| INTEGER_TYPES.contains(it));
        Ok(chosen.unwrap_or(scalar).to_owned())
    }

    /// Adds a nested message or enum, unless the message has it. Returns its name.
    fn define(&mut self, schema: &Schema, message: &mut Message) -> Converted<String> {
        let is_same = |other: &Schema| {
            schema.name().is_some()
                && other.name() == schema.name()
                && other.kind() == schema.kind()
        };
        if let Some((_, name)) = message.types.iter().find(|(other, _)| is_same(other)) {
            return Ok(name.clone());
        }
        let mut wanted = self.type_name(schema)?;
        if let Type::Map(..) = schema.kind() {
            wanted = entry_name(&wanted);
        } else if message.field_names.contains(&wanted) {
            wanted += "Message";
        }
        let is_taken = |name: &str| {
            message.field_names.contains(name) || message.types.iter().any(|(_, it)| it == name)
        };
        // A map is recognised by the end of its name.
        let name = match wanted.strip_suffix("Entry") {
            Some(stem) => names::unique(stem, |stem| is_taken(&format!("{stem}Entry"))) + "Entry",
            None => names::unique(&wanted, is_taken),
        };
        message.text += &match schema.kind() {
            Type::Struct(fields) => self.message(&name, fields)?,
            Type::Map(keys, values) => self.entry(&name, keys, values)?,
            _ => enumeration(&name, schema)?,
        };
        message.types.push((schema.clone(), name.clone()));
        Ok(name)
    }

    fn entry(&mut self, name: &str, keys: &Schema, values: &Schema) -> Converted<String> {
        let field = |name, schema: &Schema, tag| {
            Field::new(name, schema.clone().with_parameter(parameter::TAG, tag))
        };
        self.message(
            name,
            &[field("key", keys, "1"), field("value", values, "2")],
        )
    }

    fn type_name(&mut self, schema: &Schema) -> Converted<String> {
        match schema
            .name()
            .filter(|name| !name.is_empty())
            .or(schema.parameter(parameter::ENUM))
        {
            Some(name) => self.identifier(last_part(name)),
            None => {
                self.unnamed += 1;
                Ok(format!("ConnectDefault{}", self.unnamed))
            }
        }
    }

    /// Checked, since a name must not be read as anything else in the text.
    fn identifier(&self, name: &str) -> Converted<String> {
        names::checked(self.options.name(name))
    }

    fn import(&mut self, file: &'static str, name: String) -> String {
        if !self.imports.contains(&file) {
            self.imports.push(file);
        }
        name
    }
}

impl Message {
    fn next_tag(&mut self) -> u32 {
        self.last_tag += 1;
        while self.chosen_tags.contains(&self.last_tag) || RESERVED_TAGS.contains(&self.last_tag) {
            self.last_tag += 1;
        }
        self.last_tag
    }
}

fn chosen_tag(schema: &Schema) -> Option<u32> {
    schema.parameter(parameter::TAG)?.parse().ok()
}

fn enumeration(name: &str, schema: &Schema) -> Converted<String> {
    let (mut lines, mut numbers) = (String::new(), HashSet::new());
    let mut option = "";
    for (symbol, number) in logical::symbols(schema, parameter::ENUM) {
        let no_number = |_| Fault::new("an enum's symbol has no number");
        let number: i32 = number.parse().map_err(no_number)?;
        if !numbers.insert(number) {
            option = "option allow_alias = true;\n";
        }
        lines += &format!("{} = {number};\n", names::checked(symbol.into())?);
    }
    Ok(format!("enum {name} {{\n{option}{lines}}}\n"))
}

/// `unit_price` becomes `UnitPriceEntry`, and a name without underscores keeps its letters.
fn entry_name(name: &str) -> String {
    let capitalised = |word: &str| {
        let (first, rest) = word.split_at(word.len().min(1));
        first.to_uppercase() + &rest.to_lowercase()
    };
    match name.contains('_') {
        true => String::from_iter(name.split('_').map(capitalised)) + "Entry",
        false => format!("{name}Entry"),
    }
}

/// The option that keeps what the field's type doesn't say.
fn field_meta(schema: &Schema) -> String {
    let number = |name| Some(schema.parameter(name)?.parse::<i32>().ok()?.to_string());
    let parameters = match schema.kind() {
        Type::Int8 => vec![("connect.type", Some("int8".into()))],
        Type::Int16 => vec![("connect.type", Some("int16".into()))],
        _ if logical::is_decimal(schema) => {
            vec![("precision", number(PRECISION)), ("scale", number("scale"))]
        }
        _ => return String::new(),
    };
    let parameters = parameters
        .into_iter()
        .filter_map(|(key, value)| Some(format!("{{ key: \"{key}\", value: \"{}\" }}", value?)));
    format!(
        " [(confluent.field_meta) = {{ params: [{}] }}]",
        Vec::from_iter(parameters).join(", ")
    )
}
