//! [`ExtractNewRecordState`]: replaces a change event by its row.

use std::mem::take;

use klamm_connect::{
    ConfigError, Data, Error, Field, Header, Key, Record, Result, Schema, Settings, Text, Type,
    Value,
};

use super::{ROWS, is_envelope};
use crate::cache::Cache;
use crate::fields::structs::{self, Nulls};
use crate::transform::{Transform, Verdict};

const MODE: &str = "delete.tombstone.handling.mode";

pub struct ExtractNewRecordState {
    options: Options,
    plans: Cache<Schema, Plan>,
}

struct Options {
    mode: Mode,
    keeps_tombstones: bool,
    fields: Vec<Reference>,
    headers: Vec<Reference>,
    topic_field: Option<String>,
    nulls: Nulls,
}

/// What becomes of the event for a deleted row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Drop,
    /// A null with the row's schema.
    Tombstone,
    /// A null without a schema.
    DeleteToTombstone,
    /// The old row. All rows get the field `__deleted`.
    Rewrite,
}

impl Mode {
    /// Also returns whether tombstones are kept. The former keys mean what they did in Debezium 2, unless their successor is set.
    fn of(settings: &Settings, default: &str) -> (Mode, bool) {
        let (deletes, drops_tombstones) = (
            settings.get("delete.handling.mode"),
            settings.get("drop.tombstones"),
        );
        let (name, keeps_tombstones) = match (settings.get(MODE), deletes.or(drops_tombstones)) {
            (Some(name), _) => (name, name == "rewrite-with-tombstone"),
            (None, Some(_)) => (deletes.unwrap_or("drop"), drops_tombstones == Some("false")),
            (None, None) => (default, false),
        };
        let mode = match name {
            "drop" => Mode::Drop,
            "tombstone" | "none" => Mode::Tombstone,
            "delete-to-tombstone" => Mode::DeleteToTombstone,
            _ => Mode::Rewrite,
        };
        (mode, keeps_tombstones)
    }

    fn rewrites(self) -> bool {
        self == Mode::Rewrite
    }
}

impl ExtractNewRecordState {
    pub const KEYS: &[Key] = &[
        Key::choice(
            MODE,
            &[
                "drop",
                "tombstone",
                "delete-to-tombstone",
                "rewrite",
                "rewrite-with-tombstone",
            ],
            "What becomes of a deleted row's event and its tombstone. The default is tombstone.",
        ),
        Key::list(
            "add.fields",
            "Fields of the event to add to the row, such as op,table,source.ts_ms:changed.",
        ),
        Key::string(
            "add.fields.prefix",
            "What the names of added fields begin with.",
        )
        .default("__"),
        Key::list("add.headers", "Fields of the event to add as headers."),
        Key::string(
            "add.headers.prefix",
            "What the names of added headers begin with.",
        )
        .default("__"),
        Key::string("route.by.field", "A column whose value becomes the topic."),
        Key::boolean(
            Nulls::KEY.name,
            "Whether a null becomes the default of its column, in the modes that rewrite.",
        )
        .default("true"),
        Key::string(
            "drop.fields.header.name",
            "A header that lists columns to remove.",
        )
        .only_default(),
        Key::ignored("drop.fields.from.key"),
        Key::ignored("drop.fields.keep.schema.compatible"),
        Key::boolean(
            "drop.tombstones",
            "Replaced by delete.tombstone.handling.mode.",
        ),
        Key::choice(
            "delete.handling.mode",
            &["drop", "none", "rewrite"],
            "Replaced by delete.tombstone.handling.mode.",
        ),
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        Self::with_mode(settings, Mode::of(settings, "tombstone"))
    }

    /// For the class's name before Debezium 0.10, when deletes were dropped by default.
    pub fn create_former(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        Self::with_mode(settings, Mode::of(settings, "drop"))
    }

    fn with_mode(
        settings: &Settings,
        (mode, keeps_tombstones): (Mode, bool),
    ) -> Result<Box<dyn Transform>, ConfigError> {
        let options = Options {
            mode,
            keeps_tombstones,
            fields: Reference::list(settings, "add.fields")?,
            headers: Reference::list(settings, "add.headers")?,
            topic_field: settings.get("route.by.field").map(String::from),
            nulls: Nulls::of(settings),
        };
        Ok(Box::new(ExtractNewRecordState {
            options,
            plans: Cache::default(),
        }))
    }

    fn apply_to_tombstone(&self, record: &mut Record) -> Verdict {
        if !self.options.keeps_tombstones {
            return Verdict::Drop;
        }
        for reference in self.options.headers.iter().filter(|it| it.field == "op") {
            let data = Data::new(&Schema::of(Type::String), "d");
            record.headers.push(Header {
                name: reference.new_name.clone(),
                data,
            });
        }
        Verdict::Keep
    }

    fn apply_to_event(&mut self, record: &mut Record) -> Result<Verdict> {
        let (options, (schema, mut envelope)) =
            (&self.options, structs::open(take(&mut record.value.value))?);
        let plan = self.plans.get(&schema, || Plan::new(&schema, options))?;
        let is_delete = envelope[plan.after.position].is_null();
        let row = if is_delete { &plan.before } else { &plan.after };
        // An event without rows, such as a truncation, is dropped too.
        if is_delete && (options.mode == Mode::Drop || envelope[row.position].is_null()) {
            return Ok(Verdict::Drop);
        }
        record
            .headers
            .extend(plan.headers.iter().map(|addition| Header {
                name: addition.field.name.clone(),
                data: Data::new(&addition.field.schema, addition.value(&envelope)),
            }));
        if let Some(name) = &options.topic_field {
            route(record, &envelope[row.position], name)?;
        }
        record.value = match options.mode {
            Mode::Tombstone if is_delete => {
                Data::new(&schema.fields()[plan.after.position].schema, Value::Null)
            }
            Mode::DeleteToTombstone if is_delete => Data::default(),
            _ => {
                let added: Vec<_> = plan
                    .fields
                    .iter()
                    .map(|addition| addition.value(&envelope))
                    .collect();
                let (columns, mut values) = structs::open(take(&mut envelope[row.position]))?;
                if options.mode.rewrites() {
                    options
                        .nulls
                        .settle(columns.fields().iter().zip(&mut values))?;
                    values.push(Text::from_static(if is_delete { "true" } else { "false" }).into());
                }
                values.extend(added);
                Nulls::Keep.assemble(&row.schema, values)?.into()
            }
        };
        Ok(Verdict::Keep)
    }
}

impl Transform for ExtractNewRecordState {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        if record.value.value.is_null() {
            Ok(self.apply_to_tombstone(record))
        } else if is_envelope(&record.value) {
            self.apply_to_event(record)
        } else {
            Ok(Verdict::Keep)
        }
    }
}

/// A column that is blank, or null without a default, leaves the topic as it is.
fn route(record: &mut Record, row: &Value, column: &str) -> Result<()> {
    let found = match row {
        Value::Struct(row) => row.fields().find(|(field, _)| field.name == column),
        _ => None,
    };
    match found.map(|(field, value)| Nulls::Replace.resolve(field, value.clone())) {
        // A copy, since caches keep the topic, and the column shares the buffer of its batch.
        Some(Value::String(topic)) if !topic.trim().is_empty() => {
            record.topic = Text::from(&*topic)
        }
        Some(Value::String(_) | Value::Null) => {}
        _ => {
            return Err(Error::data(format!(
                "route.by.field: the row has no string named {column}"
            )));
        }
    }
    Ok(())
}

/// An item of `add.fields` or `add.headers`: `[parent.]field[:name]`.
struct Reference {
    /// `None` for the envelope itself.
    parent: Option<String>,
    field: String,
    new_name: Text,
}

impl Reference {
    fn list(settings: &Settings, key: &str) -> Result<Vec<Reference>, ConfigError> {
        let prefix = settings.text(&format!("{key}.prefix"));
        let invalid = |item| {
            ConfigError::new(
                key,
                format!("{item:?} must have the form [struct.]field[:name]"),
            )
        };
        settings
            .list(key)
            .map(|item| Reference::parse(item, prefix).ok_or_else(|| invalid(item)))
            .collect()
    }

    fn parse(item: &str, prefix: &str) -> Option<Reference> {
        let (path, name) = match item.split(':').collect::<Vec<_>>()[..] {
            [path] => (path, path.replace('.', "_")),
            [path, name] => (path, name.into()),
            _ => return None,
        };
        let (parent, field) = match path.split('.').collect::<Vec<_>>()[..] {
            [field @ ("op" | "ts_ms" | "ts_us" | "ts_ns")] => (None, field),
            [field @ ("id" | "total_order" | "data_collection_order")] => {
                (Some("transaction"), field)
            }
            [field] => (Some("source"), field),
            [parent, field] => (Some(parent), field),
            _ => return None,
        };
        Some(Reference {
            parent: parent.map(String::from),
            field: field.into(),
            new_name: format!("{prefix}{name}").into(),
        })
    }

    /// A field that its parent lacks is looked for in the envelope. `None` if it isn't there either.
    fn resolve(&self, envelope: &Schema) -> Result<Option<Addition>> {
        let parent = self
            .parent
            .as_ref()
            .map(|name| structs::position(envelope, name))
            .transpose()?;
        let nested = parent
            .map(|at| &envelope.fields()[at].schema)
            .filter(|it| it.field_index(&self.field).is_some());
        let holder = nested.unwrap_or(envelope);
        let Some(position) = holder.field_index(&self.field) else {
            return Ok(None);
        };
        let schema = holder.fields()[position]
            .schema
            .clone()
            .optional()
            .with_default(Value::Null);
        if matches!(schema.kind(), Type::Struct(_)) {
            return Err(Error::data(format!(
                "can't add {}, since it is a struct",
                self.field
            )));
        }
        let field = Field::new(self.new_name.clone(), schema);
        Ok(Some(Addition {
            field,
            parent,
            is_nested: nested.is_some(),
            position,
        }))
    }
}

/// A [`Reference`] in envelopes of one schema.
struct Addition {
    field: Field,
    parent: Option<usize>,
    /// Whether `position` is in the parent or in the envelope.
    is_nested: bool,
    position: usize,
}

impl Addition {
    fn value(&self, envelope: &[Value]) -> Value {
        match self.parent.map(|at| &envelope[at]) {
            Some(Value::Null) => Value::Null,
            Some(Value::Struct(parent)) if self.is_nested => {
                parent.values().get(self.position).cloned().into()
            }
            _ => envelope.get(self.position).cloned().into(),
        }
    }
}

/// What to do with envelopes of one schema.
struct Plan {
    before: Row,
    after: Row,
    fields: Vec<Addition>,
    headers: Vec<Addition>,
}

struct Row {
    /// In the envelope.
    position: usize,
    /// With the added fields.
    schema: Schema,
}

impl Plan {
    fn new(envelope: &Schema, options: &Options) -> Result<Plan> {
        let resolve = |references: &[Reference]| -> Result<Vec<_>> {
            references
                .iter()
                .filter_map(|it| it.resolve(envelope).transpose())
                .collect()
        };
        let (fields, headers) = (resolve(&options.fields)?, resolve(&options.headers)?);
        let [before, after] = ROWS.map(|name| -> Result<Row> {
            let position = structs::position(envelope, name)?;
            let source = &envelope.fields()[position].schema;
            let mut columns = source.fields().to_vec();
            columns.extend(
                options
                    .mode
                    .rewrites()
                    .then(|| Field::new("__deleted", Schema::of(Type::String).optional())),
            );
            columns.extend(fields.iter().map(|addition| addition.field.clone()));
            Ok(Row {
                position,
                schema: structs::derive(source, columns)?,
            })
        });
        Ok(Plan {
            before: before?,
            after: after?,
            fields,
            headers,
        })
    }
}
