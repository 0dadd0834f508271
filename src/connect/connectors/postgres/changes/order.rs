//! [`Order`]: the order in which a snapshot reads a table, as SQL.
//!
//! The server does all comparing, since only it knows the types and collations. A table is sorted by its replica identity
//! or primary key, because the log has those columns for each change. One that has neither is sorted by a hash of its rows.

use std::cmp::Ordering;

use klamm_connect::{Error, Result};

use super::offset::{Cursor, Version};
use super::pgoutput::Cell;
use super::table::{Column, Definition, Table};
use crate::postgres::connection::{Connection, identifier, literal};

pub struct Order {
    columns: Vec<Column>,
    is_hashed: bool,
}

impl Order {
    /// For a table that is read from its beginning. The log lacks generated columns.
    pub fn choose(table: &Table) -> Order {
        let definition = &table.definition;
        let identity = definition
            .identity
            .iter()
            .filter_map(|name| definition.position(name));
        let columns: Vec<_> = identity
            .map(|index| definition.columns[index].clone())
            .collect();
        if !columns.is_empty() && columns.iter().all(|it| !it.is_generated) {
            return Order {
                columns,
                is_hashed: false,
            };
        }
        let used = definition
            .columns
            .iter()
            .enumerate()
            .filter(|(index, it)| table.uses(*index) && !it.is_generated);
        Order {
            columns: used.map(|(_, it)| it.clone()).collect(),
            is_hashed: true,
        }
    }

    /// For the table in which a snapshot was interrupted.
    pub fn resume(definition: &Definition, cursor: &Cursor) -> Result<Order> {
        let column = |(name, earlier): &(String, Version)| {
            let mut columns = definition.columns.iter();
            let column = columns.find(|it| it.name == *name && it.version.continues(earlier));
            (column.cloned()).ok_or_else(|| changed(definition, &format!("its column {name}")))
        };
        Ok(Order {
            columns: cursor.columns.iter().map(column).collect::<Result<_>>()?,
            is_hashed: cursor.hashed,
        })
    }

    pub fn cursor(&self, table: u32, key: Vec<String>, count: u64, horizon: u64) -> Cursor {
        let column = |it: &Column| (it.name.clone(), it.version.clone());
        Cursor {
            table,
            columns: self.columns.iter().map(column).collect(),
            hashed: self.is_hashed,
            key,
            count,
            horizon,
        }
    }

    /// What the rows are sorted by.
    pub fn expressions(&self) -> Vec<String> {
        self.sort_keys(self.columns.iter().map(|it| identifier(&it.name)).collect())
    }

    /// The condition for the rows that haven't been read. With a hash it admits the cursor's own rows too.
    pub fn after(&self, cursor: &Cursor) -> String {
        let (row, bound) = (self.expressions().join(", "), self.bound(cursor));
        let operator = if self.is_hashed || cursor.count == 0 {
            ">="
        } else {
            ">"
        };
        // Only an operator can use the index, but that of an extension's type may be outside the search path.
        match self.is_hashed || self.columns.iter().all(|it| it.data_type.is_builtin) {
            true => format!("ROW({row}) {operator} ROW({bound})"),
            false => format!("btrecordcmp(ROW({row}), ROW({bound})) {operator} 0"),
        }
    }

    /// Compares a row of the log with the cursor. `definition` describes that row.
    pub async fn locate(
        &self,
        connection: &mut Connection,
        cursor: &Cursor,
        definition: &Definition,
        cells: &[Cell],
    ) -> Result<Ordering> {
        let value = |column: &Column| match definition
            .position(&column.name)
            .and_then(|index| cells.get(index))
        {
            Some(Cell::Text(text)) => Ok(cast(&literal(text), column)),
            Some(Cell::Null) if self.is_hashed => Ok(cast("NULL", column)),
            _ => Err(changed(
                definition,
                &format!("its column {} or its replica identity", column.name),
            )),
        };
        let row = self
            .sort_keys(self.columns.iter().map(value).collect::<Result<_>>()?)
            .join(", ");
        let rows = connection
            .query(&format!(
                "SELECT btrecordcmp(ROW({row}), ROW({}))",
                self.bound(cursor)
            ))
            .await?;
        let sign: i32 = rows
            .first()
            .ok_or_else(|| Error::fatal("the server hasn't compared two rows"))?
            .parse(0)?;
        Ok(sign.cmp(&0))
    }

    /// Whether rows can be located by their replica identity alone.
    pub fn is_by_key(&self) -> bool {
        !self.is_hashed
    }

    fn sort_keys(&self, values: Vec<String>) -> Vec<String> {
        match self.is_hashed {
            true => vec![format!(
                "sha256(textsend(ROW({})::text))",
                values.join(", ")
            )],
            false => values,
        }
    }

    fn bound(&self, cursor: &Cursor) -> String {
        let values = cursor.key.iter().map(|value| literal(value));
        let values: Vec<_> = match self.is_hashed {
            true => values.map(|hash| format!("{hash}::bytea")).collect(),
            false => values
                .zip(&self.columns)
                .map(|(value, column)| cast(&value, column))
                .collect(),
        };
        values.join(", ")
    }
}

fn cast(value: &str, column: &Column) -> String {
    format!("{value}::{}", column.version.sql_type)
}

/// The error for a table whose rows can no longer be compared with the cursor.
pub fn changed(definition: &Definition, what: &str) -> Error {
    Error::fatal(format!(
        "the interrupted snapshot of {}.{} can't continue, because {what} has changed: \
         reset the connector's offsets to take a new snapshot",
        definition.schema, definition.name
    ))
}
