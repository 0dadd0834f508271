//! JsonSchemaConverter, with Confluent's mapping between Kafka Connect's schemas and JSON Schema.
//!
//! The JSON is JsonConverter's, except for the types in [`special`].

mod generate;
mod special;
mod translate;
mod union;

use crate::fault::{Converted, Fault};
use crate::json::encoding::text_of;
use crate::json::read::Reader;
use crate::json::write::{Decimals, Writer};
use crate::logical::{is_decimal, scale};
use crate::nulls::Nulls;
use crate::registry::{self, Decode, Encode, Mapping, Registered, Target};
use klamm_connect::{Field, Key, Losses, Schema, Settings, Text, Type};
use klamm_schema::SchemaType;
use klamm_schema::json::JsonSchema;

pub use special::{is_special, read_special, write_special};

pub const KEYS: &[Key] = registry::with_common_keys![
    Decimals::KEY,
    Key::boolean(
        "json.fail.invalid.schema",
        "Whether each record is validated against its schema."
    )
    .default("false"),
    Key::boolean(
        "object.additional.properties",
        "Whether the schemas of structs allow other properties."
    )
    .default("true"),
    Key::boolean(
        "use.optional.for.nonrequired",
        "Whether properties that aren't required are optional even in a converter's schemas."
    )
    .default("false"),
    Key::boolean(
        "flatten.singleton.unions",
        "Whether a union of one type is that type."
    )
    .default("true")
    .only_default(),
    Key::boolean(
        "preserve.additional.properties",
        "Whether undeclared properties get a field."
    )
    .default("false")
    .only_default(),
    Key::ignored("ignore.modern.dialects"),
];

const NAMESPACE: &str = "io.confluent.connect.json";
/// The name of the struct that stands for a `oneOf` or an `anyOf`.
const ONE_OF: &str = "io.confluent.connect.json.OneOf";
/// The parameter that marks an enum. With a dot and a symbol, it names a parameter for each symbol.
const ENUM: &str = "io.confluent.connect.json.Enum";
/// The name of a string that holds JSON, where the schema allows anything.
const ANY: &str = "klamm.Json";

#[derive(Clone, Copy)]
struct Options {
    decimals: Decimals,
    nulls: Nulls,
    validates_reads: bool,
    validates_writes: bool,
    allows_other_properties: bool,
    is_optional_unless_required: bool,
}

/// The schema of Kafka Connect from which JsonSchemaConverter has generated this one. `None` if it has another origin.
pub fn connect_schema(source: &klamm_schema::json::JsonSchema) -> Option<Schema> {
    let options = Options {
        decimals: Decimals::Base64,
        nulls: Nulls::Keep,
        validates_reads: false,
        validates_writes: false,
        allows_other_properties: true,
        is_optional_unless_required: true,
    };
    let is_generated = source.text().contains(r#""connect.index""#);
    is_generated.then(|| translate::translate(source, None, options).ok())?
}

pub fn mapping(settings: &Settings) -> Box<dyn Mapping> {
    let validates = settings.boolean("json.fail.invalid.schema");
    let is_strict = match Target::of(settings) {
        Target::Latest => settings.boolean("latest.compatibility.strict"),
        Target::Id(_) => settings.boolean("id.compatibility.strict"),
        Target::Register | Target::LookUp => false,
    };
    Box::new(Options {
        decimals: Decimals::of(settings),
        nulls: Nulls::of_confluent(settings),
        validates_reads: validates,
        validates_writes: validates || is_strict,
        allows_other_properties: settings.boolean("object.additional.properties"),
        is_optional_unless_required: settings.boolean("use.optional.for.nonrequired"),
    })
}

impl Options {
    fn writer(self, out: &mut Vec<u8>) -> Writer<'_> {
        let mut writer = Writer::new(out, self.decimals, self.nulls);
        writer.has_json_schema = true;
        writer
    }

    fn reader<'a>(self, text: &'a Text, losses: Losses<'a>) -> Reader<'a> {
        let mut reader = Reader::new(text, self.nulls, losses);
        reader.has_json_schema = true;
        reader
    }
}

impl Mapping for Options {
    fn schema_type(&self) -> SchemaType {
        SchemaType::Json
    }

    fn generate(&self, schema: Option<&Schema>) -> Converted<Registered> {
        let schema = schema.ok_or_else(|| {
            Fault::new(
                "data without a schema needs auto.register.schemas=false and \
                 use.latest.version=true",
            )
        })?;
        generate::generate(schema, *self).map(Registered::Json)
    }

    fn encoder(&self, schema: Option<&Schema>, target: Registered) -> Converted<Encode> {
        let Registered::Json(target) = target else {
            return Err(self.wrong_format(&target));
        };
        if let (Some(ours), Decimals::Base64) = (schema, self.decimals) {
            // A source may write with a schema that is too large to be translated.
            if let Ok(theirs) = translate::translate(&target, None, *self) {
                check_scales(ours, &theirs)?;
            }
        }
        let (options, schema) = (*self, schema.cloned());
        Ok(Box::new(move |value, out, _| {
            let start = out.len();
            options.writer(out).value(schema.as_ref(), value)?;
            match options.validates_writes {
                true => validate(&target, &out[start..]),
                false => Ok(()),
            }
        }))
    }

    fn decoder(
        &self,
        source: Registered,
        _: &[i32],
        version: Option<i32>,
    ) -> Converted<(Option<Schema>, Decode)> {
        let Registered::Json(source) = source else {
            return Err(self.wrong_format(&source));
        };
        let (options, schema) = (*self, translate::translate(&source, version, *self)?);
        Ok((
            Some(schema.clone()),
            Box::new(move |data, losses| {
                let text = text_of(data)?;
                if options.validates_reads {
                    validate(&source, text.as_bytes())?;
                }
                options.reader(&text, losses).whole(|it| it.value(&schema))
            }),
        ))
    }

    /// As with JsonConverter, an optional schema's null is the text `null`.
    fn is_tombstone(&self, schema: &Schema) -> bool {
        !schema.is_optional() && schema.default().is_none()
    }
}

/// Base64 has only a decimal's digits, so a reader takes its scale from the registered schema.
fn check_scales(ours: &Schema, theirs: &Schema) -> Converted<()> {
    match (ours.kind(), theirs.kind()) {
        (Type::Array(ours), Type::Array(theirs)) => check_scales(ours, theirs),
        (Type::Map(our_keys, ours), Type::Map(their_keys, theirs)) => {
            check_scales(our_keys, their_keys)?;
            check_scales(ours, theirs)
        }
        _ if is_decimal(ours) && is_decimal(theirs) => match (scale(ours)?, scale(theirs)?) {
            (ours, theirs) if ours == theirs => Ok(()),
            (ours, theirs) => Err(Fault::new(format!(
                "the decimal has scale {ours}, but the JSON schema says {theirs}"
            ))),
        },
        _ => ours.fields().iter().try_for_each(|Field { name, schema }| {
            let Some(index) = theirs.field_index(name) else {
                return Ok(());
            };
            check_scales(schema, &theirs.fields()[index].schema)
                .map_err(|fault| fault.in_field(name))
        }),
    }
}

fn validate(schema: &JsonSchema, json: &[u8]) -> Converted<()> {
    let invalid = |error| Fault::new(format!("the JSON doesn't match its schema: {error}"));
    schema.validate(json).map_err(invalid)
}
