//! [`Table`]: the schemas of a table's events, and its rows as values of them.

use std::sync::Arc;

use klamm_connect::{Data, Error, Field, Result, Schema, Struct, Text, Type, Value};
use serde::{Deserialize, Serialize};

use super::events::schemas::Schemas;
use super::masks::Mask;
use super::migration::Stamp;
use super::offset::Version;
use super::options::{OnFailure, Options};
use super::pgoutput::Cell;
use super::types::{self, Codec, DataType};

/// What the server says of a table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Definition {
    pub oid: u32,
    pub schema: String,
    pub name: String,
    pub columns: Vec<Column>,
    /// The columns of the primary key, or else of a unique index.
    pub key: Vec<String>,
    /// The columns of the replica identity's index, or else of the primary key.
    pub identity: Vec<String>,
    /// Whether the replica identity is the whole row instead.
    pub has_full_identity: bool,
    /// Whether rows may share a key until their statement or transaction ends.
    pub is_key_deferrable: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Column {
    /// It outlasts the name. 0 if it isn't known.
    pub number: u16,
    pub name: String,
    pub data_type: DataType,
    pub is_nullable: bool,
    /// As an SQL expression.
    pub default: Option<String>,
    pub is_generated: bool,
    /// Whether values lack it, whatever the config says.
    pub is_left_out: bool,
    #[serde(skip)]
    pub version: Version,
}

impl Definition {
    pub fn position(&self, column: &str) -> Option<usize> {
        self.columns.iter().position(|it| it.name == column)
    }

    /// The positions of the columns that `message.key.columns` names.
    pub fn configured_key(&self, options: &Options) -> Result<Vec<usize>> {
        let mut key = Vec::new();
        for pattern in &options.key_columns {
            for (index, column) in self.columns.iter().enumerate() {
                let name = format!("{}.{}.{}", self.schema, self.name, column.name);
                if pattern.matches(&name)? && !key.contains(&index) {
                    key.push(index);
                }
            }
        }
        Ok(key)
    }

    /// The positions of the columns that a record's key has.
    pub fn key_positions(&self, options: &Options) -> Result<Vec<usize>> {
        let mut key = self.configured_key(options)?;
        if key.is_empty() {
            key.extend(self.key.iter().filter_map(|name| self.position(name)));
        }
        Ok(key)
    }

    /// Whether the row has a value of an enum that the definition doesn't list.
    pub fn lacks_label(&self, cells: &[Cell]) -> bool {
        self.columns
            .iter()
            .zip(cells)
            .any(|(column, cell)| match cell {
                Cell::Text(text) => !column.data_type.unknown_labels(text).is_empty(),
                _ => false,
            })
    }

    /// Takes the enums' labels from a newer definition, and keeps the labels that have been renamed since.
    pub fn update_labels(&mut self, current: &Definition) {
        for (column, current) in self.columns.iter_mut().zip(&current.columns) {
            if let (Some(labels), Some(current)) =
                (&mut column.data_type.labels, &current.data_type.labels)
            {
                labels.retain(|label| !current.contains(label));
                labels.splice(0..0, current.iter().cloned());
            }
        }
    }

    /// Widens the columns so that they admit this row, and tells whether that was needed.
    pub fn admit(&mut self, cells: &[Cell]) -> bool {
        let mut has_changed = false;
        for (column, cell) in self.columns.iter_mut().zip(cells) {
            has_changed |= match cell {
                Cell::Null => !std::mem::replace(&mut column.is_nullable, true),
                Cell::Text(text) => column.data_type.admit(text),
                _ => false,
            };
        }
        has_changed
    }
}

impl Column {
    /// A column of which nothing else is known.
    pub fn new(name: &str, data_type: DataType) -> Column {
        Column {
            number: 0,
            name: name.into(),
            data_type,
            is_nullable: true,
            default: None,
            is_generated: false,
            is_left_out: false,
            version: Version::default(),
        }
    }
}

pub struct Table {
    pub definition: Definition,
    pub schema_name: Text,
    pub name: Text,
    /// `schema.table`.
    pub full_name: Text,
    pub topic: Text,
    pub envelope: Schema,
    /// The full names of the columns that are left out for their types.
    pub unknown_columns: Vec<String>,
    /// `None` until its topic has its layout.
    pub stamp: Option<Stamp>,
    value: Layout,
    key: Layout,
    /// With the positions of their fields in `value`.
    masks: Vec<(usize, Mask)>,
    options: Arc<Options>,
    schemas: Arc<Schemas>,
    /// How many values have been replaced by null.
    failures: u64,
}

/// A struct's schema, and for each of its fields the column's position and codec.
struct Layout {
    schema: Schema,
    columns: Vec<(usize, Codec)>,
}

impl Table {
    pub fn new(
        definition: Definition,
        options: Arc<Options>,
        schemas: Arc<Schemas>,
    ) -> Result<Table> {
        let full_name = format!("{}.{}", definition.schema, definition.name);
        let topic = options.topic(&definition.schema, &definition.name);
        let names: Vec<_> = definition
            .columns
            .iter()
            .map(|it| format!("{full_name}.{}", it.name))
            .collect();
        let (mut values, mut unknown_columns) = (Vec::new(), Vec::new());
        for (index, name) in names.iter().enumerate() {
            if options.columns.includes(name)? && !definition.columns[index].is_left_out {
                match Codec::of(&definition.columns[index].data_type, &options.modes) {
                    Some(codec) => values.push((index, codec)),
                    None => unknown_columns.push(name.clone()),
                }
            }
        }
        let mut masks = Vec::new();
        for (field, (index, codec)) in values.iter_mut().enumerate() {
            let data_type = &definition.columns[*index].data_type;
            let mask = options
                .masks
                .choose(&names[*index], data_type, &mut codec.schema)?;
            masks.extend(mask.map(|it| (field, it)));
        }
        let keys = definition.key_positions(&options)?;
        // Different rows would share a key without its columns of unknown types.
        let keys = keys.into_iter().map(|index| {
            (
                index,
                Codec::of_any(&definition.columns[index].data_type, &options.modes),
            )
        });
        let named = |suffix| options.schema_names.of_schema(&format!("{topic}.{suffix}"));
        let key = Layout::new(&definition, &options, named("Key"), keys.collect())?;
        let mut value = Layout::new(&definition, &options, named("Value"), values)?;
        value.schema = value.schema.optional();
        Ok(Table {
            schema_name: definition.schema.as_str().into(),
            name: definition.name.as_str().into(),
            full_name: full_name.into(),
            envelope: schemas.envelope(named("Envelope"), &value.schema),
            topic: topic.into(),
            unknown_columns,
            stamp: None,
            definition,
            value,
            key,
            masks,
            options,
            schemas,
            failures: 0,
        })
    }

    /// Whether events have this column.
    pub fn uses(&self, column: usize) -> bool {
        self.value
            .columns
            .iter()
            .chain(&self.key.columns)
            .any(|(index, _)| *index == column)
    }

    /// The fields of `before` and `after`, with their columns.
    pub fn fields(&self) -> impl Iterator<Item = (&Column, &Field)> {
        let columns = self.value.columns.iter();
        let columns = columns.map(|(index, _)| &self.definition.columns[*index]);
        columns.zip(self.value.schema.fields())
    }

    pub fn key_schema(&self) -> &Schema {
        &self.key.schema
    }

    pub fn key_columns(&self) -> impl ExactSizeIterator<Item = &Column> {
        let columns = self.key.columns.iter();
        columns.map(|(index, _)| &self.definition.columns[*index])
    }

    /// Whether the log has the old key of a row that is updated or deleted.
    pub fn has_logged_key(&self) -> bool {
        let Definition {
            identity,
            has_full_identity,
            ..
        } = &self.definition;
        *has_full_identity
            || self
                .key_columns()
                .all(|column| identity.contains(&column.name))
    }

    /// The text of each of the key's columns. `None` if there are none, or if the row lacks one.
    pub fn key_texts(&self, cells: &[Cell]) -> Option<Vec<Text>> {
        let texts = self
            .key
            .columns
            .iter()
            .map(|(index, _)| match cells.get(*index)? {
                Cell::Text(text) => Some(text.clone()),
                _ => None,
            });
        texts
            .collect::<Option<Vec<_>>>()
            .filter(|texts| !texts.is_empty())
    }

    /// A row that has only this key. `None` if the key has another number of columns.
    pub fn cells_of_key(&self, key: &[Text]) -> Option<Vec<Cell>> {
        let mut cells = vec![Cell::Null; self.definition.columns.len()];
        for ((index, _), text) in self.key.columns.iter().zip(key) {
            cells[*index] = Cell::Text(text.clone());
        }
        (key.len() == self.key.columns.len()).then_some(cells)
    }

    /// Whether both write these texts as the same values, whatever the width of their integers. A date and a text may not.
    pub fn writes_key_like(&self, other: &Table, key: &[Text]) -> bool {
        let mut columns = self.key.columns.iter().zip(&other.key.columns).zip(key);
        columns.all(|(((_, own), (_, other)), text)| {
            let values = own.parse(text).zip(other.parse(text));
            values.is_some_and(|(own, other)| {
                own == other || own.as_i64().is_some_and(|own| Some(own) == other.as_i64())
            })
        })
    }

    /// Whether each value of the row fits its field.
    pub fn can_hold(&self, cells: &[Cell]) -> bool {
        self.value
            .columns
            .iter()
            .all(|(index, codec)| match cells.get(*index) {
                Some(Cell::Text(text)) => codec.parse(text).is_some(),
                _ => true,
            })
    }

    /// Takes the enums' labels from a newer definition.
    pub fn update_labels(&mut self, current: &Definition) -> Result<()> {
        self.definition.update_labels(current);
        self.rebuild()
    }

    /// Widens the schemas so that they admit this row. The catalog may have constraints that are newer than it.
    pub fn admit(&mut self, cells: &[Cell]) -> Result<()> {
        if self.definition.admit(cells) {
            self.rebuild()?;
        }
        Ok(())
    }

    fn rebuild(&mut self) -> Result<()> {
        let table = Table::new(
            self.definition.clone(),
            self.options.clone(),
            self.schemas.clone(),
        )?;
        *self = Table {
            failures: self.failures,
            ..table
        };
        Ok(())
    }

    /// The values of a row's fields. A required column that the row lacks gets its default or zero, as in Debezium.
    pub fn values(&mut self, cells: &[Cell], warnings: &mut Vec<String>) -> Result<Vec<Value>> {
        let mut values = Vec::with_capacity(self.value.columns.len());
        for field in 0..self.value.columns.len() {
            self.report_loss(field, cells, warnings)?;
            let ((index, codec), schema) = (
                &self.value.columns[field],
                &self.value.schema.fields()[field].schema,
            );
            let value = match cells.get(*index) {
                Some(Cell::Text(text)) => codec.parse(text),
                Some(Cell::Unchanged) => match codec.placeholder(&self.options.modes) {
                    None if self.options.on_bad_row == OnFailure::Fail => {
                        return Err(self.without_placeholder(*index));
                    }
                    placeholder => placeholder,
                },
                _ if self.definition.columns[*index].is_nullable => Some(Value::Null),
                _ => Some(schema.default().unwrap_or(&codec.zero).clone()),
            };
            values.push(match value {
                Some(value) => value,
                None => self.unconvertible(*index, warnings)?,
            });
        }
        for (field, mask) in &self.masks {
            // A sink would take a truncated placeholder for the new value.
            let is_placeholder = cells.get(self.value.columns[*field].0) == Some(&Cell::Unchanged);
            if !(is_placeholder && matches!(mask, Mask::Truncate(_))) {
                mask.apply(&mut values[*field]);
            }
        }
        Ok(values)
    }

    /// Reports the first value of a field that loses a detail in it.
    fn report_loss(
        &mut self,
        field: usize,
        cells: &[Cell],
        warnings: &mut Vec<String>,
    ) -> Result<()> {
        let (index, codec) = &mut self.value.columns[field];
        let Some(Cell::Text(text)) = cells.get(*index) else {
            return Ok(());
        };
        let Some(position) = codec.losses.iter().position(|loss| loss.affects(text)) else {
            return Ok(());
        };
        let (column, loss) = (
            &self.definition.columns[*index].name,
            codec.losses[position],
        );
        let problem = format!("the field of {}.{column} {loss}", self.full_name);
        match self.options.on_bad_value {
            OnFailure::Fail if self.options.is_exact() => return Err(Error::fatal(problem)),
            OnFailure::Skip => {}
            _ => warnings.push(problem),
        }
        codec.losses.remove(position);
        Ok(())
    }

    fn without_placeholder(&self, index: usize) -> Error {
        Error::fatal(format!(
            "the log lacks an unchanged large value of {}.{}, whose type has no placeholder: give the table REPLICA IDENTITY FULL, \
             and reset the connector's offsets to take a new snapshot; event.processing.failure.handling.mode=warn writes null",
            self.full_name, self.definition.columns[index].name
        ))
    }

    fn unconvertible(&mut self, index: usize, warnings: &mut Vec<String>) -> Result<Value> {
        let column = &mut self.definition.columns[index];
        let problem = format!(
            "the field of {}.{} can't hold one of its values, such as NaN with decimal.handling.mode=precise or an array of arrays",
            self.full_name, column.name
        );
        self.failures += 1;
        match self.options.on_bad_value {
            OnFailure::Fail => {
                return Err(Error::fatal(format!(
                    "{problem}: name it in column.exclude.list, or let event.converting.failure.handling.mode=warn write null"
                )));
            }
            OnFailure::Warn if self.failures == 10u64.pow(self.failures.ilog10()) => {
                warnings.push(format!(
                    "{problem}; it is replaced by null ({} so far in this table)",
                    self.failures
                ));
            }
            _ => {}
        }
        if !std::mem::replace(&mut column.is_nullable, true) {
            self.rebuild()?;
        }
        Ok(Value::Null)
    }

    /// For `before` or `after`.
    pub fn row(&self, values: Option<Vec<Value>>) -> Value {
        values
            .map(|values| Struct::new(&self.value.schema, values))
            .into()
    }

    /// Compares the text, since NaN wouldn't equal itself.
    pub fn key_differs(&self, old: &[Cell], new: &[Cell]) -> bool {
        self.key
            .columns
            .iter()
            .any(|(index, _)| old.get(*index) != new.get(*index))
    }

    /// A row's key, or `None` if it lacks one of the key's columns or has a value that the key can't hold.
    pub fn key(&self, cells: &[Cell], is_full: bool) -> Option<Data> {
        if self.key.columns.is_empty() {
            return Some(Data::default());
        }
        let values = self
            .key
            .columns
            .iter()
            .map(|(index, codec)| match cells.get(*index)? {
                Cell::Text(text) => codec.parse(text),
                Cell::Null if is_full => Some(Value::Null),
                _ => None,
            });
        Some(Struct::new(&self.key.schema, values.collect::<Option<_>>()?).into())
    }
}

impl Layout {
    fn new(
        definition: &Definition,
        options: &Options,
        name: String,
        columns: Vec<(usize, Codec)>,
    ) -> Result<Layout> {
        let mut fields: Vec<Field> = Vec::new();
        for (index, codec) in &columns {
            let column = &definition.columns[*index];
            let name = options.field_names.of_field(&column.name);
            if fields.iter().any(|it| it.name == name) {
                return Err(Error::fatal(format!(
                    "two columns of {}.{} would both be called {name}: set field.name.adjustment.mode to avro_unicode",
                    definition.schema, definition.name
                )));
            }
            let default = column
                .default
                .as_ref()
                .and_then(|it| types::default(&column.data_type, codec, it));
            let default = default.filter(|_| !matches!(codec.schema.kind(), Type::Struct(_)));
            let schema = codec.schema.clone().with_default(default);
            fields.push(Field::new(
                name,
                if column.is_nullable {
                    schema.optional()
                } else {
                    schema
                },
            ));
        }
        Ok(Layout {
            schema: Schema::of_struct(fields).with_name(name),
            columns,
        })
    }
}
