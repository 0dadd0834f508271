//! ProtobufConverter, with Confluent's mapping between Kafka Connect's schemas and Protobuf's.
//!
//! A struct is a message, and a `oneof` is a struct with one field set. Logical types are the messages in [`known`].

mod decode;
mod encode;
mod generate;
mod known;
mod plan;
mod translate;

use std::borrow::Cow;

use bytes::Bytes;
use prost_reflect::MessageDescriptor;

use crate::fault::{Converted, Fault};
use crate::nulls::Nulls;
use crate::registry::names::{self, last_part};
use crate::registry::{self, Decode, Encode, Mapping, MessagePath, Registered};
use encode::Writer;
use klamm_connect::{Key, Schema, Settings, Type};
use klamm_schema::SchemaType;
use klamm_schema::protobuf::{ProtobufSchema, decode_message_path, encode_message_path};

pub const KEYS: &[Key] = registry::with_common_keys![
    names::SCRUB_KEY,
    Key::boolean(
        "optional.for.nullables",
        "Whether optional fields get the keyword optional, so that null stays null."
    )
    .default("false"),
    Key::boolean(
        "wrapper.for.nullables",
        "Whether optional fields are wrappers such as StringValue, so that null stays null."
    )
    .default("false"),
    Key::boolean(
        "enhanced.protobuf.schema.support",
        "Whether the names of structs have their package."
    )
    .default("false"),
    Key::boolean("int.for.enums", "Whether enums are read as their numbers.").default("false"),
    Key::boolean(
        "generate.index.for.unions",
        "Whether the field of a oneof has its index after its name."
    )
    .default("true"),
    Key::boolean(
        "flatten.unions",
        "Whether the members of a oneof are read as ordinary fields."
    )
    .default("false"),
    Key::boolean(
        "optional.for.proto2",
        "Whether a missing optional field of proto2 is null."
    )
    .default("true")
    .only_default(),
    Key::boolean(
        "wrapper.for.raw.primitives",
        "Whether a record that is a wrapper is read as its value."
    )
    .default("true")
    .only_default(),
    Key::boolean(
        "generate.struct.for.nulls",
        "Whether a missing message is read as an empty one."
    )
    .default("false")
    .only_default(),
];

/// The prefix of the name of a struct that stands for a `oneof`.
const UNION: &str = "io.confluent.connect.protobuf.Union.";

/// Parameters that keep what only Protobuf has.
mod parameter {
    /// The enum's name. With a dot and a symbol, it names a parameter with that symbol's number.
    pub const ENUM: &str = "io.confluent.connect.protobuf.Enum";
    /// The field's number.
    pub const TAG: &str = "io.confluent.connect.protobuf.Tag";
    /// An integer's encoding, such as `sint32`.
    pub const TYPE: &str = "io.confluent.connect.protobuf.Type";
}

#[derive(Clone, Copy)]
struct Options {
    nulls: Nulls,
    scrubs_names: bool,
    uses_optional: bool,
    uses_wrappers: bool,
    has_full_names: bool,
    has_enum_numbers: bool,
    numbers_unions: bool,
    flattens_unions: bool,
}

pub fn mapping(settings: &Settings) -> Box<dyn Mapping> {
    Box::new(Options {
        nulls: Nulls::of_confluent(settings),
        scrubs_names: settings.boolean(names::SCRUB_KEY.name),
        uses_optional: settings.boolean("optional.for.nullables"),
        uses_wrappers: settings.boolean("wrapper.for.nullables"),
        has_full_names: settings.boolean("enhanced.protobuf.schema.support"),
        has_enum_numbers: settings.boolean("int.for.enums"),
        numbers_unions: settings.boolean("generate.index.for.unions"),
        flattens_unions: settings.boolean("flatten.unions"),
    })
}

impl Options {
    fn name(self, name: &str) -> Cow<'_, str> {
        match self.scrubs_names {
            true if name.starts_with('_') => format!("x{}", names::scrub(name)).into(),
            true => names::scrub(name),
            false => name.into(),
        }
    }

    /// The outermost message with the schema's name, or else the first, with its index.
    fn message_for(
        self,
        schema: &Schema,
        target: &ProtobufSchema,
    ) -> Converted<(i32, MessageDescriptor)> {
        let name = match schema.kind() {
            Type::Struct(_) => self.name(last_part(schema.name().unwrap_or_default())),
            kind => known::wrapper_of(kind).unwrap_or_default().into(),
        };
        let mut messages = (0..).map_while(|index| Some((index, target.message(&[index]).ok()?)));
        match messages.find(|(_, message)| message.name() == name) {
            Some(found) => Ok(found),
            None => Ok((0, target.message(&[0])?)),
        }
    }
}

impl Mapping for Options {
    fn schema_type(&self) -> SchemaType {
        SchemaType::Protobuf
    }

    fn generate(&self, schema: Option<&Schema>) -> Converted<Registered> {
        generate::generate(required(schema)?, *self).map(Registered::Protobuf)
    }

    fn encoder(&self, schema: Option<&Schema>, target: Registered) -> Converted<Encode> {
        let Registered::Protobuf(target) = target else {
            return Err(self.wrong_format(&target));
        };
        let schema = required(schema)?;
        let (index, message) = self.message_for(schema, &target)?;
        let path = encode_message_path(&[index]);
        let plan = plan::message(schema, &message, *self)?;
        Ok(Box::new(move |value, out, losses| {
            out.extend_from_slice(&path);
            Writer { out, losses }.content(&plan, value)
        }))
    }

    fn split(&self, data: Bytes) -> (MessagePath, Bytes) {
        let (path, content) = decode_message_path(&data).unwrap_or_default();
        (path, data.slice_ref(content))
    }

    fn decoder(
        &self,
        source: Registered,
        message: &[i32],
        version: Option<i32>,
    ) -> Converted<(Option<Schema>, Decode)> {
        let Registered::Protobuf(source) = source else {
            return Err(self.wrong_format(&source));
        };
        if message.is_empty() {
            return Err(Fault::new(
                "the data doesn't start with valid message indexes",
            ));
        }
        let message = source.message(message)?;
        let written = klamm_schema::protobuf::logical::with_options(source);
        let schema = translate::translate(&message, &written, version, *self)?;
        Ok((
            Some(schema.clone()),
            Box::new(move |data, losses| decode::read(message.clone(), &schema, data, losses)),
        ))
    }

    fn is_tombstone(&self, _: &Schema) -> bool {
        true
    }
}

fn required(schema: Option<&Schema>) -> Converted<&Schema> {
    schema.ok_or_else(|| Fault::new("data without a schema can't be written as Protobuf"))
}

fn is_union(schema: &Schema) -> bool {
    matches!(schema.kind(), Type::Struct(_))
        && schema.name().is_some_and(|name| name.starts_with(UNION))
}
