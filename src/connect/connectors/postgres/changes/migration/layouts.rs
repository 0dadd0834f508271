//! [`Layouts`]: the columns that a table's events have, and the forms that their keys have had.

use std::sync::Arc;

use klamm_connect::{Data, Field, Header, Result, Schema, Text, Type};
use serde::{Deserialize, Serialize};

use super::super::events::schemas::Schemas;
use super::super::now_ns;
use super::super::options::Options;
use super::super::table::{Definition, Table};
use crate::postgres::markers::LayoutMark;

#[derive(Serialize, Deserialize)]
pub struct Layouts {
    /// It rises with each breaking change, which a copy of all rows follows. It is a time in milliseconds, so that it also rises
    /// when the connector starts over.
    pub version: u64,
    current: Definition,
    /// For each earlier form of the key, the last definition that had it. A delete must have the key of the record that it
    /// deletes, byte for byte.
    retired: Vec<Definition>,
    /// The old and new names of the fields that the last change has renamed, until its copy is complete.
    renamed: Vec<(String, String)>,
    #[serde(skip)]
    retired_tables: Vec<Table>,
    #[serde(skip)]
    topic: String,
    #[serde(skip)]
    header: Option<Header>,
}

/// How a layout differs from the previous one.
#[derive(Clone, Copy, PartialEq)]
pub enum Difference {
    /// At most in its constraints.
    None,
    NewFields,
    /// Earlier records no longer fit.
    Breaking,
}

impl Layouts {
    pub fn new(table: &Table) -> Layouts {
        Layouts {
            version: now_ms(),
            current: table.definition.clone(),
            retired: Vec::new(),
            renamed: Vec::new(),
            retired_tables: Vec::new(),
            topic: String::new(),
            header: None,
        }
    }

    /// Derives what isn't stored.
    pub fn prepare(&mut self, options: &Arc<Options>, schemas: &Arc<Schemas>) -> Result<()> {
        for definition in &self.retired[self.retired_tables.len()..] {
            let table = Table::new(definition.clone(), options.clone(), schemas.clone())?;
            self.retired_tables.push(table);
        }
        self.topic = options.topic(&self.current.schema, &self.current.name);
        self.write_header();
        Ok(())
    }

    fn write_header(&mut self) {
        let mark = LayoutMark {
            version: self.version,
            table: self.topic.clone(),
            renamed: self.renamed.clone(),
        };
        let current = &self.current;
        let is_optional = |name: &String| {
            current
                .position(name)
                .is_none_or(|index| current.columns[index].is_nullable)
        };
        let has_loose_key = current.has_full_identity
            && current.identity.is_empty()
            && current.key.iter().any(is_optional);
        self.header = (!current.key.is_empty() && !has_loose_key).then(|| mark.header());
    }

    /// For each record. It promises that all rows follow a new version, so a table that can't be scanned has none.
    pub fn header(&self) -> Option<Header> {
        self.header.clone()
    }

    /// The number of the current form of the key.
    pub fn form(&self) -> usize {
        self.retired.len()
    }

    /// The last definition whose key had this form.
    pub fn definition(&self, form: usize) -> &Definition {
        self.retired.get(form).unwrap_or(&self.current)
    }

    pub fn raise_version(&mut self) {
        self.version = now_ms().max(self.version + 1);
        self.write_header();
    }

    /// All rows have been written with the current names.
    pub fn forget_renames(&mut self) {
        self.renamed.clear();
        self.write_header();
    }

    /// The key in the earliest form that can hold it, if that is before `form`. It chooses the partition, so that a row's
    /// records stay in order when its key gets another type or name.
    pub fn first_key(&self, form: usize, key: &[Text]) -> Option<Data> {
        let mut earlier = self.retired_tables.iter().take(form);
        earlier.find_map(|table| table.key(&table.cells_of_key(key)?, false))
    }

    /// Makes the table's layout the current one.
    pub fn adopt(
        &mut self,
        table: &Table,
        options: &Arc<Options>,
        schemas: &Arc<Schemas>,
    ) -> Result<Difference> {
        let definition = std::mem::replace(&mut self.current, table.definition.clone());
        let previous = Table::new(definition, options.clone(), schemas.clone())?;
        let is_kept = |(_, old): (_, &Field)| {
            let mut fields = table.fields();
            fields.any(|(_, new)| new.name == old.name && have_same_type(&new.schema, &old.schema))
        };
        let has_same_key = previous.key_schema() == table.key_schema();
        let difference = match has_same_key && previous.fields().all(is_kept) {
            true if previous.fields().count() == table.fields().count() => Difference::None,
            true => Difference::NewFields,
            false => Difference::Breaking,
        };
        if difference == Difference::Breaking {
            self.renamed = renamed(&previous, table);
            self.raise_version();
        }
        self.retired
            .extend((!has_same_key).then_some(previous.definition));
        self.prepare(options, schemas)?;
        Ok(difference)
    }
}

/// Keeps a new definition's schemas compatible with the earlier ones, and leaves out what would make consumers invent values.
pub fn adjust(
    definition: &mut Definition,
    layouts: Option<&Layouts>,
    options: &Options,
) -> Result<()> {
    let key = definition.key_positions(options)?;
    for (index, column) in definition.columns.iter_mut().enumerate() {
        let is_key = key.contains(&index);
        // The log couldn't keep it up to date.
        column.is_left_out = column.is_generated;
        if is_key && column.data_type.labels.take().is_some() {
            // Otherwise each new label would change all keys.
            column.data_type.name = "text".into();
        }
        column.default.take_if(|_| options.is_exact());
        let Some(Layouts { current, .. }) = layouts else {
            continue;
        };
        let previous = current
            .position(&column.name)
            .map(|index| &current.columns[index]);
        if let (0, Some(previous)) = (column.number, previous) {
            column.number = previous.number;
        }
        match previous.filter(|previous| previous.data_type.declared == column.data_type.declared) {
            Some(previous) if is_key && current.key.contains(&column.name) => {
                (column.is_nullable, column.default) =
                    (previous.is_nullable, previous.default.clone());
            }
            _ if is_key => {}
            // Readers give a field's default to the records that lack it.
            previous => {
                column.is_nullable |= previous.is_none_or(|previous| previous.is_nullable);
                column.default.take_if(|default| {
                    previous.is_none_or(|previous| previous.default.as_ref() != Some(default))
                });
            }
        }
    }
    Ok(())
}

fn renamed(previous: &Table, table: &Table) -> Vec<(String, String)> {
    let pairs = previous.fields().filter_map(|(old_column, old)| {
        let mut fields = table.fields();
        let (_, new) =
            fields.find(|(column, _)| column.number == old_column.number && column.number > 0)?;
        (new.name != old.name).then(|| (old.name.to_string(), new.name.to_string()))
    });
    let is_same_table = previous.definition.oid == table.definition.oid;
    pairs.filter(|_| is_same_table).collect()
}

/// Whatever their constraints, defaults and labels are.
fn have_same_type(one: &Schema, other: &Schema) -> bool {
    let traits =
        |schema: &Schema| ["scale", "length"].map(|name| schema.parameter(name).map(String::from));
    match (one.kind(), other.kind()) {
        (Type::Array(one), Type::Array(other)) => have_same_type(one, other),
        (kind, other_kind) => {
            kind == other_kind && one.name() == other.name() && traits(one) == traits(other)
        }
    }
}

fn now_ms() -> u64 {
    (now_ns() / 1_000_000) as u64
}
