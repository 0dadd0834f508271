//! [`Sample`]: finds a topic's columns in some of its records.

use anyhow::Result;
use indexmap::{IndexMap, IndexSet};
use klamm_converters::{EnvelopeSchemas, text_of};
use klamm_record::RecordView;
use klamm_schema::protobuf::decode_message_path;
use klamm_schema::{RecordPart, Schema, SchemaIdentifier};
use klamm_serdes::{SchemaSource, SerdesError};
use klamm_sql_data::{Field, Struct, Type};
use klamm_streams::format::FormatError;
use klamm_value::json::Lexer;

use super::connect::{self, PAYLOAD};
use super::decoder::unframe;
use super::layout::Mark;
use super::markers::{TABLE_NAMESPACE, is_result};
use super::shape::{Members, Shape, add_members};
use super::{Envelopes, FIELDS_MAX, Formats, Layout, Schemas, Source, avro, json_schema, protobuf};

/// Binary data can seem to name any number of schemas.
const SCHEMAS_MAX: usize = 100;

/// Finds a topic's columns in some of its records.
#[derive(Default)]
pub struct Sample {
    formats: Formats,
    json: Members,
    /// Each with what would be the paths of its messages, if it is Protobuf.
    schemas: IndexMap<SchemaIdentifier, IndexSet<Vec<i32>>>,
    envelopes: EnvelopeSchemas,
    /// The field `payload`, if there were envelopes.
    payload: Struct,
    has_values: bool,
    has_framed_keys: bool,
    /// Set for change events: the latest mark, and a sample of the records that have it.
    newest: Option<(Mark, Box<Sample>)>,
}

impl Sample {
    /// An empty sample of records with these formats.
    pub fn new(formats: Formats) -> Sample {
        Sample {
            formats,
            ..Sample::default()
        }
    }

    /// The same for change events, of which only those with the newest [`Layout`] count, if they name it and have schemas.
    pub fn of_change_events(formats: Formats) -> Sample {
        Sample {
            newest: Some((Mark::Missing(i64::MIN), Box::default())),
            ..Sample::new(formats)
        }
    }

    /// A malformed record is left for the query to report.
    pub fn add(&mut self, record: &RecordView<'_>) {
        if let Some((latest, sample)) = self.newest.as_mut().filter(|_| record.value.is_some()) {
            let mark = Mark::of(record);
            if mark.time() > latest.time() {
                (*latest, **sample) = (mark, Sample::new(self.formats));
            }
            if mark == *latest && matches!(mark, Mark::Version(_)) {
                sample.add(record);
            }
        }
        self.has_framed_keys |=
            self.formats.key.is_none() && unframe(RecordPart::Key, record).is_some();
        let Some(value) = record.value else { return };
        self.has_values = true;
        if let Some(format) = self.formats.value {
            self.add_json(&format.to_json(value).unwrap_or_default());
        } else if let Some(framed) = unframe(RecordPart::Value, record) {
            let paths = self.schemas.entry(framed.schema).or_default();
            paths.extend(decode_message_path(&framed.data()).map(|(path, _)| path));
            paths.truncate(SCHEMAS_MAX);
            self.schemas.truncate(SCHEMAS_MAX);
        } else if let Ok(text) = text_of(value.to_vec().into()) {
            self.add_json(&text);
        }
    }

    fn add_json(&mut self, text: &str) {
        if let Some((Ok(Some(schema)), _)) = self.envelopes.open(text) {
            self.payload
                .merge(vec![connect::field_of(PAYLOAD, &schema)]);
        }
        let (mut lexer, mut check) = (Lexer::new(text), Lexer::new(text));
        if lexer.peek() == b'{' && check.skip_value().is_ok() && check.end().is_ok() {
            _ = add_members(&mut self.json, &mut lexer, 0);
            self.json.truncate(FIELDS_MAX);
        }
    }

    /// The fields of its JSON. `None` if that has envelopes with a schema.
    pub(crate) fn into_plain_fields(self) -> Option<Vec<Field>> {
        self.payload
            .fields
            .is_empty()
            .then(|| Shape::Object(self.json).into_type().into_fields())
    }

    /// Asks the registry only if the records may have schemas.
    pub async fn into_source(mut self, topic: &str, schemas: &Schemas) -> Result<Source> {
        let mut source = Source {
            topic: topic.into(),
            formats: self.formats,
            ..Source::default()
        };
        if let Some((mark, sample)) = self
            .newest
            .take()
            .filter(|(_, sample)| sample.has_schemas())
        {
            (source.layout, self) = (Some(Layout::new(mark.time())), *sample);
        }
        if !self.has_values || !self.schemas.is_empty() {
            // A table that returns to an earlier layout registers no new version.
            if source.layout.is_none() {
                self.add_latest_schema(&mut source, schemas).await?;
            }
            self.add_sampled_schemas(&mut source, schemas)?;
        }
        if self.has_framed_keys || (!self.has_values && source.has_value_schema) {
            let mut registry = schemas.registry.clone();
            source.has_key_schema = registry.has_subject(&format!("{topic}-key")).await?;
        }
        let mut inferred = Shape::Object(self.json).into_type().into_fields();
        let guessed = inferred.iter_mut().find(|it| it.name == PAYLOAD);
        if let Some((guessed, payload)) = guessed.zip(self.payload.fields.pop()) {
            (*guessed, source.envelopes) = (payload, Envelopes::Kept);
        }
        if !self.has_values {
            source.envelopes = Envelopes::Removed;
        }
        inferred.retain(|it| source.value.find(&it.name, 0).is_none());
        source.value.fields.extend(inferred);
        Ok(source)
    }

    fn has_schemas(&self) -> bool {
        !self.schemas.is_empty() || !self.payload.fields.is_empty()
    }

    async fn add_latest_schema(&self, source: &mut Source, schemas: &Schemas) -> Result<()> {
        let latest = match schemas.latest(&format!("{}-value", source.topic)).await {
            Err(SerdesError::Unreachable(..)) if !self.has_values => None,
            answer => answer?,
        };
        if let Some((id, schema)) = latest {
            let name = schema.record_name(&[0]).unwrap_or_default();
            (source.is_latest, source.has_value_schema) = (name.starts_with(TABLE_NAMESPACE), true);
            source.written_by = is_result(&name).then(Default::default);
            let mut paths: IndexSet<_> = self.schemas.values().flatten().cloned().collect();
            paths.extend(paths.is_empty().then(|| vec![0]));
            source.add_schema(&schema, &paths);
            source.readers.push(id);
        }
        Ok(())
    }

    fn add_sampled_schemas(&self, source: &mut Source, schemas: &Schemas) -> Result<()> {
        // Without the topic's own subject, the highest id of each kind of record counts as its latest version.
        if source.readers.is_empty() {
            source
                .readers
                .extend(self.schemas.keys().filter_map(|it| match *it {
                    SchemaIdentifier::Id(id) => schemas.get(*it).is_ok().then_some(id),
                    SchemaIdentifier::Guid(_) => None,
                }));
            source.readers.sort_unstable_by(|a, b| b.cmp(a));
        }
        let mut are_all_known = !self.schemas.is_empty();
        for (id, paths) in &self.schemas {
            match source.resolve(*id, schemas) {
                Ok(schema) => source.add_schema(&schema, paths),
                Err(FormatError::Malformed(_)) => are_all_known = false,
                Err(error) => return Err(error.into()),
            }
        }
        source.has_value_schema |= are_all_known;
        Ok(())
    }
}

impl Source {
    /// Adds the schema's fields. `paths` chooses among Protobuf's messages.
    pub fn add_schema(&mut self, schema: &Schema, paths: &IndexSet<Vec<i32>>) {
        let mut add = |kind: Type| self.value.merge(kind.into_fields());
        match schema {
            Schema::Avro(schema) => add(avro::type_of(schema)),
            Schema::Json(schema) => add(json_schema::type_of(schema)),
            Schema::Protobuf(schema) => paths
                .iter()
                .flat_map(|it| schema.message(it))
                .map(|it| protobuf::type_of(schema, it))
                .for_each(add),
        }
    }
}
