//! [`Chunk`]: rows that have been read, and that follow the log until they can be written.

use std::collections::HashMap;

use klamm_connect::{Result, Text};

use super::super::events::Events;
use super::super::offset::Cursor;
use super::super::pgoutput::{Cell, Change};
use super::super::table::{Definition, Table};
use crate::postgres::connection::Row;

pub struct Chunk {
    /// At its last row. `None` at the end of the table.
    pub cursor: Option<Cursor>,
    /// Whether it has to be read again, since a change couldn't be applied.
    pub is_stale: bool,
    table: Table,
    /// Each with whether it exists at the stream's position.
    rows: Vec<(Vec<Cell>, bool)>,
    /// The rows' indices by their replica identity.
    indices: HashMap<Vec<Text>, usize>,
}

impl Chunk {
    /// Each row has the table's columns, and then its key.
    pub fn new(table: Table, read: Vec<Row>, cursor: Option<Cursor>) -> Chunk {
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
            cursor,
            is_stale: false,
            table,
            rows,
            indices,
        }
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
        let key = |cells: &[Cell]| -> Option<Vec<Text>> {
            let text = |name: &String| match cells.get(logged.position(name)?)? {
                Cell::Text(text) => Some(text.clone()),
                _ => None,
            };
            read.identity.iter().map(text).collect()
        };
        let (old, new) = change.rows();
        let old_key = key(old.map(|it| &*it.cells).or(new)?)?;
        if let Some(&index) = self.indices.get(&old_key) {
            self.rows[index].1 = false;
        }
        let Some(new) = new else { return Some(()) };
        let new_key = key(new)?;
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

    pub fn write(mut self, events: &mut Events) -> Result<()> {
        events.position.offset.time_us = events.now_ns / 1000;
        let mut rows = self.rows.iter().filter(|(_, exists)| *exists);
        rows.try_for_each(|(cells, _)| events.read(&mut self.table, cells, "incremental", None))
    }
}
