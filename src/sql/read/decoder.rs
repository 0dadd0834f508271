//! [`Decoder`]: reads some of a source's columns from its records.

use std::borrow::Cow;
use std::sync::{Arc, Mutex};

use foldhash::HashMap;
use klamm_converters::{Converted, EnvelopeSchemas, Fault, text_of};
use klamm_model::lock;
use klamm_record::RecordView;
use klamm_schema::{AvroJson, Framed, RecordPart, Schema, SchemaIdentifier};
use klamm_sql_data::Value;
use klamm_streams::format::FormatError;

use super::layout::Mark;
use super::writers::{Writer, Writers};
use super::{Envelopes, Layout, Metadata, Schemas, Source, avro, connect, json, protobuf};

/// Turns a topic's records into rows.
pub struct Decoder {
    /// With only the columns that are read.
    pub source: Source,
    /// Makes a field's first large integer an error, so that the query can note that it must never become a double.
    pub reports_large_integers: bool,
    members: json::KnownMembers,
    schemas: Schemas,
    writers: Writers,
    envelopes: Mutex<EnvelopeSchemas>,
    /// For the events of other layouts, by their schemas and by whether they are later than the source's layout.
    other_layouts: Mutex<HashMap<(ValueSchema, bool), Arc<Decoder>>>,
}

#[derive(PartialEq, Eq, Hash)]
enum ValueSchema {
    Registered(SchemaIdentifier),
    InEnvelope(klamm_connect::Schema),
}

impl Decoder {
    /// A decoder for the source's columns with these indexes, or for all of them.
    pub fn new(whole: &Source, columns: Option<&[usize]>, schemas: Schemas) -> Decoder {
        let source = whole.project(columns);
        Decoder {
            members: json::KnownMembers::new(&whole.value, &source.value),
            source,
            reports_large_integers: false,
            schemas,
            writers: Writers::default(),
            envelopes: Mutex::default(),
            other_layouts: Mutex::default(),
        }
    }

    /// Appends the record's row. After an error `cells` is unchanged.
    #[inline]
    pub fn append<'a>(
        &self,
        record: &RecordView<'a>,
        partition: i32,
        cells: &mut Vec<Value<'a>>,
    ) -> Result<(), FormatError> {
        let (start, fields) = (cells.len(), self.source.value.fields.len());
        let mut append = || {
            cells.resize_with(start + fields, Value::default);
            if fields > 0 {
                self.read_fields(record, &mut cells[start..])?;
            }
            for column in &self.source.metadata {
                cells.push(self.metadata(*column, record, partition)?);
            }
            Ok(())
        };
        append().inspect_err(|_| cells.truncate(start))
    }

    /// The record's row, with copies of its texts.
    pub fn row(
        &self,
        record: &RecordView<'_>,
        partition: i32,
    ) -> Result<Vec<Value<'static>>, FormatError> {
        let mut cells = Vec::new();
        self.append(record, partition, &mut cells)?;
        Ok(cells.into_iter().map(Value::into_owned).collect())
    }

    /// The error for a record without a key in `latest(…)`.
    pub fn missing_key() -> FormatError {
        FormatError::malformed(
            "it has no key, which latest() needs; if it is the event of a TRUNCATE, klamm.exact=true in its source deletes the rows too",
        )
    }

    fn read_fields<'a>(
        &self,
        record: &RecordView<'a>,
        row: &mut [Value<'a>],
    ) -> Result<(), FormatError> {
        let Some(bytes) = record.value else {
            return Ok(());
        };
        if let Some(format) = self.source.formats.value {
            let json = format.to_json(bytes);
            return json
                .and_then(|json| copied(row, |row| self.read_json(&json, row)))
                .map_err(FormatError::malformed);
        }
        if let Some(layout) = &self.source.layout
            && let Some(decoder) = self.for_other_layout(layout, record)?
        {
            return decoder.read_fields(record, row);
        }
        let read = match unframe(RecordPart::Value, record) {
            Some(framed) => {
                let writer = self
                    .writers
                    .get(framed.schema, &self.source, &self.schemas)?;
                match framed.data() {
                    Cow::Borrowed(data) => self.read_registered(&writer, data, row),
                    Cow::Owned(data) => {
                        copied(row, |row| self.read_registered(&writer, &data, row))
                    }
                }
            }
            None => match (simdutf8::basic::from_utf8(bytes), bytes) {
                (Ok(text), [b'{', 1..=255, ..]) => self.read_json(text, row),
                _ => (text_of(bytes.to_vec().into()).map_err(Fault::from))
                    .and_then(|text| copied(row, |row| self.read_json(&text, row))),
            },
        };
        read.map_err(FormatError::malformed)
    }

    /// `None` if the event has the source's layout, or no schema.
    fn for_other_layout(
        &self,
        layout: &Layout,
        record: &RecordView<'_>,
    ) -> Result<Option<Arc<Decoder>>, FormatError> {
        let time = Mark::of(record).time();
        let schema = (time != layout.version).then(|| self.value_schema(record));
        let Some(schema) = schema.flatten() else {
            return Ok(None);
        };
        let key = (schema, time > layout.version);
        if let Some(known) = lock(&self.other_layouts).get(&key) {
            return Ok(Some(known.clone()));
        }
        let (mut source, mut written) = (self.source.clone(), Source::default());
        (source.layout, source.readers) = (None, Vec::new());
        match &key.0 {
            ValueSchema::Registered(id) => {
                // In Protobuf, a connector's value is the first message of its schema.
                written.add_schema(&*self.schemas.get(*id)?, &[vec![0]].into());
                // A schema of another layout needn't be compatible, so its events are read as they were written.
                if let SchemaIdentifier::Id(id) = id {
                    source.readers.push(*id);
                }
            }
            ValueSchema::InEnvelope(schema) => {
                written.value.fields = connect::field_of("", schema).kind.into_fields();
            }
        }
        layout.skip_other_types(&mut source.value, &written.value, key.1)?;
        let decoder = Arc::new(Decoder::new(&source, None, self.schemas.clone()));
        lock(&self.other_layouts).insert(key, decoder.clone());
        Ok(Some(decoder))
    }

    fn value_schema(&self, record: &RecordView<'_>) -> Option<ValueSchema> {
        if let Some(framed) = unframe(RecordPart::Value, record) {
            return Some(ValueSchema::Registered(framed.schema));
        }
        let text = str::from_utf8(record.value?).ok()?;
        let (schema, _) = lock(&self.envelopes).open(text)?;
        schema.ok()?.map(ValueSchema::InEnvelope)
    }

    #[inline]
    fn read_json<'a>(&self, text: &'a str, row: &mut [Value<'a>]) -> Converted<()> {
        let open = || lock(&self.envelopes).open(text);
        let (schema, text) = match self.source.envelopes {
            Envelopes::None => (None, text),
            Envelopes::Kept => (
                open().and_then(|it| it.0.ok()?).map(connect::envelope_of),
                text,
            ),
            Envelopes::Removed => match open() {
                Some((schema, payload)) => (schema?, payload),
                None => (None, text),
            },
        };
        json::read(
            text,
            &self.source.value,
            &self.members,
            schema.is_some(),
            schema.as_ref(),
            row,
        )?;
        match self.reports_large_integers
            && json::has_new_large_integer(row, &self.source.value)
            && open().is_none()
        {
            true => Err(Fault::new("it has a larger integer than the sample")),
            false => Ok(()),
        }
    }

    fn read_registered<'a>(
        &self,
        writer: &Writer,
        data: &'a [u8],
        row: &mut [Value<'a>],
    ) -> Converted<()> {
        let fields = &self.source.value;
        match &writer.schema {
            Schema::Avro(schema) => avro::read(schema, data, fields, row),
            Schema::Protobuf(schema) => protobuf::read(schema, data, fields, row),
            Schema::Json(_) => json::read(
                str::from_utf8(data).map_err(Fault::new)?,
                fields,
                &self.members,
                true,
                writer.connect.as_ref(),
                row,
            ),
        }
    }

    fn metadata<'a>(
        &self,
        column: Metadata,
        record: &RecordView<'a>,
        partition: i32,
    ) -> Result<Value<'a>, FormatError> {
        let nullable = |bytes: Option<&'a [u8]>| bytes.map_or(Value::Null, Value::readable);
        let whole = |part, bytes, has_schema| match (
            self.source.format_of(column).zip(bytes),
            unframe(part, record).filter(|_| has_schema),
        ) {
            (Some((format, bytes)), _) => format.read(bytes).map_err(FormatError::malformed),
            (_, Some(framed)) => {
                let json = self
                    .schemas
                    .get(framed.schema)?
                    .decode(&framed.data(), AvroJson::Readable);
                json.map(json::unquoted).map_err(FormatError::malformed)
            }
            _ => Ok(nullable(bytes)),
        };
        Ok(match column {
            Metadata::Key => whole(RecordPart::Key, record.key, self.source.has_key_schema)?,
            Metadata::Value => whole(
                RecordPart::Value,
                record.value,
                self.source.has_value_schema,
            )?,
            Metadata::Headers => {
                let pair =
                    |(name, value)| Value::List(vec![Value::readable(name), nullable(value)]);
                Value::List(record.headers.raw().map(pair).collect())
            }
            Metadata::Partition => Value::Integer(partition.into()),
            Metadata::Offset => Value::Integer(record.offset.0),
            // Kafka's way to say that a record has none.
            Metadata::Timestamp if record.timestamp.0 == -1 => Value::Null,
            Metadata::Timestamp => {
                let micros = record.timestamp.0.checked_mul(1000).map(Value::Integer);
                micros.ok_or_else(|| FormatError::malformed("its timestamp is out of range"))?
            }
        })
    }
}

/// `None` if this part names no schema.
#[inline(always)]
pub fn unframe<'a>(part: RecordPart, record: &RecordView<'a>) -> Option<Framed<'a>> {
    let bytes = match part {
        RecordPart::Key => record.key?,
        RecordPart::Value => record.value?,
    };
    match bytes {
        [b'{', ..] if record.headers.is_empty() => None,
        // JSON in UTF-16.
        [0, b'{', 0, ..] => None,
        _ => part.unframe(bytes, record.headers.raw()),
    }
}

/// Fills a row from data that doesn't live as long.
fn copied<'short>(
    row: &mut [Value<'_>],
    read: impl FnOnce(&mut [Value<'short>]) -> Converted<()>,
) -> Converted<()> {
    let mut borrowed = vec![Value::Null; row.len()];
    read(&mut borrowed)?;
    for (cell, value) in row.iter_mut().zip(borrowed) {
        *cell = value.into_owned();
    }
    Ok(())
}
