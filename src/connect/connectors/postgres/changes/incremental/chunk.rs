//! [`Chunk`]: rows that have been read, and that follow the log until they can be written.

use std::collections::{HashMap, HashSet};

use klamm_connect::{Result, Text};

use super::super::events::Events;
use super::super::offset::Cursor;
use super::super::pgoutput::{Cell, Change};
use super::super::table::{Definition, Table};
use crate::postgres::connection::Row;

pub struct Chunk {
    /// For a range: its last row, and the table's when reading began. `None` at the end of the table.
    pub progress: Option<(Cursor, Cursor)>,
    pub lookup: Lookup,
    /// Whether it has to be read again, since a change couldn't be applied.
    pub is_stale: bool,
    pub table: Table,
    /// Each with whether it exists at the stream's position.
    rows: Vec<(Vec<Cell>, bool)>,
    /// The rows' indices by their replica identity.
    indices: HashMap<Vec<Text>, usize>,
}

/// What has become of the keys that were asked for.
#[derive(Default)]
pub struct Lookup {
    /// The chunk is about so many of the first keys.
    pub count: usize,
    /// The keys that had no row, and that the stream hasn't given one since.
    pub missing: HashSet<Vec<Text>>,
    /// Whether the server has refused the keys, so that all count as missing. They may be of the table's former type.
    pub has_failed: bool,
}

impl Chunk {
    /// Each row has the table's columns, and then its key.
    pub fn new(table: Table, read: Vec<Row>) -> Chunk {
        let (mut rows, mut indices) = (Vec::new(), HashMap::new());
        for Row(mut values) in read {
            let key = values.split_off(table.definition.columns.len().min(values.len()));
            indices.insert(key.into_iter().flatten().collect(), rows.len());
            let cells = values
                .into_iter()
                .map(|it| it.map_or(Cell::Null, Cell::Text));
            rows.push((cells.collect(), true));
        }
        Chunk {
            progress: None,
            lookup: Lookup::default(),
            is_stale: false,
            table,
            rows,
            indices,
        }
    }

    /// The rows are all that these keys have.
    pub fn of_keys(table: Table, read: Vec<Row>, keys: &[Vec<Text>]) -> Chunk {
        let mut chunk = Chunk::new(table, read);
        chunk.lookup.count = keys.len();
        chunk.lookup.missing.extend(keys.iter().cloned());
        // The server's equality isn't that of topics, which tell 1.0 from 1.00.
        for key in chunk
            .rows
            .iter()
            .filter_map(|(cells, _)| chunk.table.key_texts(cells))
        {
            chunk.lookup.missing.remove(&key);
        }
        chunk
    }

    /// The rows may have this change already. Then all later ones that they have are still to come, so the end is the same.
    pub fn apply(&mut self, logged: &Definition, change: &Change) {
        self.is_stale |= self.try_to_apply(logged, change).is_none();
    }

    /// `None` if the table had other columns or another replica identity at the time of the change.
    fn try_to_apply(&mut self, logged: &Definition, change: &Change) -> Option<()> {
        let read = &self.table.definition;
        let stored = || {
            logged
                .columns
                .iter()
                .enumerate()
                .filter(|(_, it)| !it.is_generated)
        };
        let types = stored().map(|(_, it)| (&it.name, it.data_type.declared));
        if !types.eq(read
            .columns
            .iter()
            .map(|it| (&it.name, it.data_type.declared)))
        {
            return None;
        }
        let text = |cells: &[Cell], name: &String| match cells.get(logged.position(name)?)? {
            Cell::Text(text) => Some(text.clone()),
            _ => None,
        };
        let key = |cells: &[Cell]| -> Option<Vec<Text>> {
            read.identity.iter().map(|name| text(cells, name)).collect()
        };
        let (old, new) = change.rows();
        let old_key = key(old.map(|it| &*it.cells).or(new)?)?;
        if let Some(&index) = self.indices.get(&old_key) {
            self.rows[index].1 = false;
        }
        let Some(new) = new else { return Some(()) };
        let new_key = key(new)?;
        if !self.lookup.missing.is_empty() {
            let key = self
                .table
                .key_columns()
                .filter_map(|column| text(new, &column.name));
            self.lookup.missing.remove(&Vec::from_iter(key));
        }
        if let Some(&index) = self.indices.get(&new_key) {
            let (cells, exists) = &mut self.rows[index];
            *exists = true;
            for (cell, (column, _)) in cells.iter_mut().zip(stored()) {
                match new.get(column)? {
                    Cell::Unchanged if new_key == old_key => {}
                    // The large value is that of another row.
                    Cell::Unchanged => return None,
                    value => *cell = value.clone(),
                }
            }
        }
        Some(())
    }

    /// The keys of the records that it would write.
    pub fn keys(&self) -> HashSet<Vec<Text>> {
        let rows = self.rows.iter().filter(|(_, exists)| *exists);
        rows.filter_map(|(cells, _)| self.table.key_texts(cells))
            .collect()
    }

    pub fn keep_first_row(&mut self) {
        self.rows.retain(|(_, exists)| *exists);
        self.rows.truncate(1);
    }

    pub fn keep_rows_of(&mut self, keys: Vec<Vec<Text>>) {
        let keys: HashSet<_> = keys.into_iter().collect();
        let is_kept = |cells: &[Cell]| {
            self.table
                .key_texts(cells)
                .is_some_and(|key| keys.contains(&key))
        };
        self.rows.retain(|(cells, _)| is_kept(cells));
    }

    /// Returns the number of rows.
    pub fn write(mut self, events: &mut Events) -> Result<usize> {
        events.position.offset.time_us = events.now_ns / 1000;
        self.rows.retain(|(_, exists)| *exists);
        for (cells, _) in &self.rows {
            events.read(&mut self.table, cells, "incremental", None)?;
        }
        Ok(self.rows.len())
    }
}
