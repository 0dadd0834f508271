//! [`Writers`]: the schemas of a source's records, each resolved against the version that gave the source its columns.

use std::sync::{Arc, RwLock};

use foldhash::HashMap;
use klamm_converters::connect_schema;
use klamm_model::{read_lock, write_lock};
use klamm_schema::{Schema, SchemaIdentifier};
use klamm_streams::format::FormatError;

use super::{Schemas, Source};

pub struct Writer {
    pub schema: Schema,
    /// For a JSON Schema that a connector has registered.
    pub connect: Option<klamm_connect::Schema>,
}

#[derive(Default)]
pub struct Writers(RwLock<HashMap<SchemaIdentifier, Arc<Writer>>>);

impl Writers {
    pub fn get(
        &self,
        id: SchemaIdentifier,
        source: &Source,
        schemas: &Schemas,
    ) -> Result<Arc<Writer>, FormatError> {
        if let Some(known) = read_lock(&self.0).get(&id) {
            return Ok(known.clone());
        }
        let schema = source.resolve(id, schemas)?;
        let connect = match &schema {
            Schema::Json(schema) => connect_schema(schema),
            _ => None,
        };
        let mut known = write_lock(&self.0);
        Ok(known
            .entry(id)
            .or_insert(Writer { schema, connect }.into())
            .clone())
    }
}

impl Source {
    /// The schema with this id, with the names and defaults of the source's columns.
    pub fn resolve(&self, id: SchemaIdentifier, schemas: &Schemas) -> Result<Schema, FormatError> {
        let writer = schemas.get(id)?;
        let reader = self.reader_for(&writer, schemas)?;
        let is_current = match &reader {
            Some(reader) => Arc::ptr_eq(reader, &writer),
            None => self.is_covered_by(&writer),
        };
        if is_current || matches!(*writer, Schema::Json(_)) {
            return Ok(Schema::clone(&writer));
        }
        let needed = self.readers.first().map(|it| SchemaIdentifier::Id(*it));
        let history =
            schemas.history(&format!("{}-value", self.topic), [id, needed.unwrap_or(id)])?;
        let history = Vec::from_iter(history.iter().map(|(_, version)| version));
        // Columns that were declared, or stored by release 0.3.0, name no version.
        let by_columns = || history.iter().copied().rfind(|it| self.is_covered_by(it));
        // A topic may also have other kinds of records, from other subjects.
        let is_version = |reader: &&Schema| {
            reader.record_name(&[0]) == writer.record_name(&[0])
                || history.iter().any(|it| it.text() == writer.text())
        };
        let Some(reader) = reader.as_deref().or_else(by_columns).filter(is_version) else {
            return Ok(Schema::clone(&writer));
        };
        writer
            .read_as(reader, &history)
            .map_err(FormatError::malformed)
    }

    /// The newest with the same record name, or else the newest of all.
    fn reader_for(
        &self,
        writer: &Schema,
        schemas: &Schemas,
    ) -> Result<Option<Arc<Schema>>, FormatError> {
        let mut newest = None;
        for id in &self.readers {
            match schemas.get(SchemaIdentifier::Id(*id)) {
                Ok(it) if it.record_name(&[0]) == writer.record_name(&[0]) => return Ok(Some(it)),
                Ok(other) => newest = newest.or(Some(other)),
                // It was deleted permanently.
                Err(FormatError::Malformed(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(newest)
    }

    fn is_covered_by(&self, schema: &Schema) -> bool {
        let mut version = Source::default();
        version.add_schema(schema, &[vec![0]].into());
        version.value.has_names_of(&self.value)
    }
}
