//! [`LogicalRouter`]: sends the events of several tables to one topic, and renames their schemas to match.

use std::mem::take;

use klamm_connect::{
    ConfigError, Data, Field, Key, Record, Result, Schema, Settings, Struct, Text, Type, Value,
};

use super::{ENVELOPE_SUFFIX, ROWS, is_envelope};
use crate::cache::Cache;
use crate::fields::structs::{self, Nulls, optional_like};
use crate::pattern::Substitution;
use crate::transform::{Transform, Verdict};

/// `ByLogicalTableRouter`, and its successor `ToLogicalTopicRouter`, which differs in one default.
pub struct LogicalRouter {
    topic: Substitution,
    /// The field that tells the tables' keys apart, if there is to be one.
    key_field: Option<Field>,
    /// Makes that field's value from the old topic.
    identifier: Option<Substitution>,
    adjustment: Adjustment,
    routes: Cache<Text, Option<Route>>,
    /// Both by the new topic and the old schema.
    keys: Cache<(Text, Schema), Schema>,
    envelopes: Cache<(Text, Schema), Schema>,
}

#[derive(Clone)]
struct Route {
    topic: Text,
    identifier: Text,
}

const fn keys(key_field: &'static str) -> [Key; 9] {
    [
        Key::string(
            "topic.regex",
            "A regular expression for the whole of the topics to merge.",
        )
        .required(),
        Key::string(
            "topic.replacement",
            "The new topic, with $1 or ${name} for a group.",
        )
        .required(),
        Key::boolean(
            "key.enforce.uniqueness",
            "Whether the key gets a field that names the old topic.",
        )
        .default("true"),
        Key::string("key.field.name", "The name of that field.").default(key_field),
        Key::string(
            "key.field.regex",
            "A regular expression for the old topic, to shorten the field's value.",
        ),
        Key::string(
            "key.field.replacement",
            "The field's value, if key.field.regex matches.",
        ),
        Key::choice(
            "schema.name.adjustment.mode",
            &["none", "avro", "avro_unicode"],
            "How characters that Avro doesn't allow are replaced in the names of schemas.",
        )
        .default("none"),
        Key::ignored("logical.table.cache.size"),
        Key::ignored("logical.destination.cache.size"),
    ]
}

impl LogicalRouter {
    pub const TABLE_KEYS: &[Key] = &keys("__dbz__physicalTableIdentifier");
    pub const TOPIC_KEYS: &[Key] = &keys("__dbz__sourceIdentifier");

    pub fn create(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        let identifier = match (
            settings.get("key.field.regex"),
            settings.get("key.field.replacement"),
        ) {
            (None, _) => None,
            (Some(_), None) => {
                return Err(ConfigError::new(
                    "key.field.replacement",
                    "key.field.regex requires this key",
                ));
            }
            _ => Some(Substitution::from_keys(
                settings,
                "key.field.regex",
                "key.field.replacement",
            )?),
        };
        let key_field = Field::new(settings.text("key.field.name"), Schema::of(Type::String));
        Ok(Box::new(LogicalRouter {
            topic: Substitution::from_keys(settings, "topic.regex", "topic.replacement")?,
            key_field: settings
                .boolean("key.enforce.uniqueness")
                .then_some(key_field),
            identifier,
            adjustment: match settings.text("schema.name.adjustment.mode") {
                "none" => Adjustment::None,
                "avro" => Adjustment::Underscore,
                _ => Adjustment::Unicode,
            },
            routes: Cache::default(),
            keys: Cache::default(),
            envelopes: Cache::default(),
        }))
    }

    fn route(&mut self, old: &Text) -> Result<Option<Route>> {
        let route = self.routes.get(old, || {
            let Some(topic) = self.topic.apply(old)?.filter(|topic| !topic.is_empty()) else {
                return Ok(None);
            };
            let identifier = self
                .identifier
                .as_ref()
                .map(|it| it.apply(old))
                .transpose()?
                .flatten();
            Ok(Some(Route {
                topic,
                identifier: identifier.unwrap_or_else(|| old.clone()),
            }))
        });
        route.cloned()
    }

    fn key(&mut self, key: Value, route: &Route) -> Result<Struct> {
        let (source, mut values) = structs::open(key)?;
        let schema = self.keys.get(&(route.topic.clone(), source.clone()), || {
            let fields = source
                .fields()
                .iter()
                .chain(&self.key_field)
                .cloned()
                .collect();
            renamed(&source, fields, self.adjustment.name(&route.topic, ".Key"))
        })?;
        values.extend(
            self.key_field
                .as_ref()
                .map(|_| route.identifier.clone().into()),
        );
        Nulls::Keep.assemble(schema, values)
    }

    fn envelope(&mut self, envelope: Value, route: &Route) -> Result<Struct> {
        let (source, mut values) = structs::open(envelope)?;
        let is_row = |field: &Field| ROWS.contains(&&*field.name);
        let schema = self
            .envelopes
            .get(&(route.topic.clone(), source.clone()), || {
                let mut fields = source.fields().to_vec();
                for Field { schema, .. } in fields.iter_mut().filter(|field| is_row(field)) {
                    *schema = renamed(
                        schema,
                        schema.fields().to_vec(),
                        self.adjustment.name(&route.topic, ".Value"),
                    )?;
                }
                renamed(
                    &source,
                    fields,
                    self.adjustment.name(&route.topic, ENVELOPE_SUFFIX),
                )
            })?;
        for (field, value) in schema.fields().iter().zip(&mut values) {
            if is_row(field) && !value.is_null() {
                *value = Nulls::Keep
                    .assemble(&field.schema, structs::open(take(value))?.1)?
                    .into();
            }
        }
        Nulls::Replace.assemble(schema, values)
    }
}

impl Transform for LogicalRouter {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        let Some(route) = self.route(&record.topic)? else {
            return Ok(Verdict::Keep);
        };
        record.key = match take(&mut record.key.value) {
            Value::Null => Data::default(),
            key => self
                .key(key, &route)
                .map_err(|error| error.context("the key"))?
                .into(),
        };
        if is_envelope(&record.value) {
            record.value = self.envelope(take(&mut record.value.value), &route)?.into();
        }
        record.topic = route.topic;
        Ok(Verdict::Keep)
    }
}

fn renamed(source: &Schema, fields: Vec<Field>, name: String) -> Result<Schema> {
    Ok(optional_like(structs::derive(source, fields)?, source).with_name(name))
}

/// What replaces a character that Avro doesn't allow in a name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Adjustment {
    None,
    Underscore,
    /// `_u` and the number of each UTF-16 unit. That also replaces underscores.
    Unicode,
}

impl Adjustment {
    fn name(self, topic: &str, suffix: &str) -> String {
        let mut name = String::new();
        for (index, c) in topic.chars().enumerate() {
            let is_valid = c.is_ascii_alphabetic() || index > 0 && (c == '.' || c.is_ascii_digit());
            match self {
                Adjustment::Underscore if !is_valid => {
                    name.extend(
                        std::iter::repeat_n('_', c.len_utf16())
                            .chain(c.is_ascii_digit().then_some(c)),
                    );
                }
                Adjustment::Unicode if !is_valid => name.extend(
                    c.encode_utf16(&mut [0; 2])
                        .iter()
                        .map(|unit| format!("_u{}{unit:x}", if *unit <= 0xFF { "00" } else { "" })),
                ),
                _ => name.push(c),
            }
        }
        name + suffix
    }
}
