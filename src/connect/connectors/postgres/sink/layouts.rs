//! [`Layouts`]: follows the migrations of a source that marks its records with their [`LayoutMark`].
//!
//! A new version of a layout is followed by all rows, so the sink may drop and empty what no longer fits, instead of guessing
//! values. A table in the database says which columns each version has given the copy. Any other column is the user's, and stays.

use klamm_connect::{Error, Result};
use klamm_model::join;
use serde::{Deserialize, Serialize};

use super::fields::Field;
use super::names::{KEEP_CASE, Name, Naming, TableName};
use super::table::Table;
use super::widening::{are_comparable, widens};
use crate::postgres::connection::{Connection, identifier, literal};
use crate::postgres::markers::LayoutMark;

const TABLE: &str = "klamm_connect_layouts";
const COLUMNS: &str = "copy regclass, original text, version bigint NOT NULL, layout jsonb NOT NULL, PRIMARY KEY (copy, original)";
/// With a hash of a table's name, it keeps a task from planning while another changes the table. It spells "klam".
const LOCK: u32 = 1_802_264_941;

pub struct Layouts {
    table: TableName,
}

/// The columns that a source's table has given its copy, with their types.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Layout {
    key: Vec<(String, String)>,
    others: Vec<(String, String)>,
}

/// What is stored for a copy and one of the tables that are written to it.
pub struct Stored {
    pub version: u64,
    pub layout: Layout,
    /// Whether other tables are written to the copy too, which may still need its columns and rows.
    pub is_shared: bool,
}

impl Layouts {
    /// Creates the table beside that of the offsets, if there is none.
    pub async fn new(connection: &mut Connection, offsets: &TableName) -> Result<Layouts> {
        let table = offsets.sibling(TABLE)?;
        if Table::describe(connection, &table).await?.is_none() {
            let sql = format!("CREATE TABLE IF NOT EXISTS {table} ({COLUMNS})");
            Table::change(connection, &table, &sql).await?;
        }
        Ok(Layouts { table })
    }

    /// Begins a transaction in which no other task changes the copy, and returns what is stored.
    pub async fn begin(
        &self,
        connection: &mut Connection,
        copy: &TableName,
        mark: &LayoutMark,
        naming: &Naming,
    ) -> Result<Option<Stored>> {
        let (name, copy) = (copy, literal(&copy.to_string()));
        let sql = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '10s';
             SELECT pg_advisory_xact_lock({LOCK}, hashtext({copy}));
             SELECT version, layout, original FROM {} WHERE copy = to_regclass({copy})",
            self.table
        );
        let rows = connection.query(&sql).await?;
        // The first row is that of the lock.
        let mut originals = rows.iter().skip(1).map(|row| row.text(2));
        if let Some(other) = originals.find(|other| naming.confuses(other, &mark.table)) {
            return Err(Error::fatal(format!(
                "{other} and {} would overwrite each other's rows in {name}: \
                 drop that table, reset the connector's offsets, and {KEEP_CASE}",
                mark.table
            )));
        }
        let stored = rows
            .iter()
            .skip(1)
            .find(|row| row.text(2) == mark.table)
            .map(|row| {
                Ok(Stored {
                    version: row.parse(0)?,
                    layout: serde_json::from_str(row.text(1)).map_err(Error::fatal)?,
                    is_shared: rows.len() > 2,
                })
            });
        stored.transpose()
    }

    /// Removes the layouts of the source table's copies that no longer exist, and returns their highest version.
    pub async fn forget_dropped(
        &self,
        connection: &mut Connection,
        mark: &LayoutMark,
    ) -> Result<Option<u64>> {
        let sql = format!(
            "DELETE FROM {} WHERE original = $1 AND NOT EXISTS (SELECT FROM pg_catalog.pg_class WHERE oid = copy)
             RETURNING version",
            self.table
        );
        let rows = connection.query_with(&sql, &[Some(&*mark.table)]).await?;
        Ok(rows.iter().filter_map(|row| row.parse(0).ok()).max())
    }

    pub async fn store(
        &self,
        connection: &mut Connection,
        copy: &TableName,
        mark: &LayoutMark,
        layout: &Layout,
    ) -> Result<()> {
        let sql = format!(
            "INSERT INTO {} VALUES (to_regclass($1), $2, $3, $4)
             ON CONFLICT (copy, original) DO UPDATE SET version = excluded.version, layout = excluded.layout",
            self.table
        );
        let layout = serde_json::to_string(layout).expect("it has no maps");
        let parameters = [
            &copy.to_string(),
            &mark.table,
            &mark.version.to_string(),
            &layout,
        ];
        Ok(connection
            .query_with(&sql, &parameters.map(|text| Some(&**text)))
            .await
            .map(drop)?)
    }

    /// A query that has a row while the copy has this version, and keeps it so until the transaction ends.
    pub fn hold(&self, copy: &TableName, mark: &LayoutMark, version: u64) -> String {
        format!(
            "SELECT FROM {} WHERE (copy, original, version) = (to_regclass({}), {}, {version}) FOR SHARE",
            self.table,
            literal(&copy.to_string()),
            literal(&mark.table)
        )
    }
}

impl Layout {
    pub fn of(fields: &[Field]) -> Layout {
        let columns = |are_key: bool| {
            let chosen = fields.iter().filter(|field| field.is_key == are_key);
            Vec::from_iter(chosen.map(|field| (field.column.as_str().into(), field.column_type())))
        };
        Layout {
            key: columns(true),
            others: columns(false),
        }
    }

    /// Also with the columns of the earlier layout. Within a version, columns are only added.
    pub fn with_columns_of(mut self, earlier: &Layout) -> Layout {
        let mut others = earlier.others.clone();
        others.extend(
            self.others
                .into_iter()
                .filter(|(name, _)| earlier.type_of(name).is_none()),
        );
        self.others = others;
        self
    }

    /// Gives the fields of a delete's key the names that the key has in this layout. Returns `false` if the key has been
    /// replaced by another one, which has emptied the copy.
    pub fn name_key(&self, fields: &mut [Field]) -> Result<bool> {
        if !self.has_key_like(&Layout::of(fields)) {
            return Ok(false);
        }
        for (field, (name, _)) in fields.iter_mut().zip(&self.key) {
            field.column = Name::new(name.clone())?;
        }
        Ok(true)
    }

    /// A column that the table lacks.
    pub fn missing_in(&self, table: &Table) -> Option<&str> {
        let mut names = self.columns().map(|(name, _)| name.as_str());
        names.find(|name| !table.columns.contains_key(*name))
    }

    fn has_key_like(&self, other: &Layout) -> bool {
        let mut pairs = self.key.iter().zip(&other.key);
        self.key.len() == other.key.len()
            && pairs.all(|((_, own), (_, other))| are_comparable(own, other))
    }

    fn columns(&self) -> impl Iterator<Item = &(String, String)> {
        self.key.iter().chain(&self.others)
    }

    fn type_of(&self, column: &str) -> Option<&str> {
        let (_, type_name) = self.columns().find(|(name, _)| name == column)?;
        Some(type_name)
    }
}

impl Stored {
    /// The statements that give the copy the next layout, apart from its new columns.
    pub fn migration(
        &self,
        name: &TableName,
        table: &Table,
        next: &Layout,
        mark: &LayoutMark,
        naming: &Naming,
    ) -> Result<Vec<String>> {
        let (mut layout, mut statements) = (self.layout.clone(), Vec::new());
        // The user may have made some of the changes already.
        layout
            .others
            .retain(|(column, _)| table.columns.contains_key(column));
        let alter = |change: String| format!("ALTER TABLE {name} {change}");
        let mut new_names = Vec::new();
        for (old, new) in mark.renamed.iter().filter(|_| !self.is_shared) {
            let (old, new) = (naming.name(old)?, naming.name(new)?);
            let is_free =
                next.type_of(old.as_str()).is_none() && !table.columns.contains_key(new.as_str());
            let mut columns = layout.key.iter_mut().chain(&mut layout.others);
            if let Some((column, _)) = columns.find(|(column, _)| column == old.as_str() && is_free)
            {
                *column = new.as_str().into();
                new_names.push(column.clone());
                statements.push(alter(format!("RENAME {old} TO {new}")));
            }
        }
        let names = |layout: &Layout| {
            join(
                layout.key.iter().map(|(column, _)| identifier(column)),
                ", ",
            )
        };
        let keeps_key = names(&layout) == names(next) && layout.has_key_like(next);
        if !keeps_key && self.is_shared {
            return Err(Error::fatal(format!(
                "the key of {} has changed, but other tables are written to {name} too: give it a table of its own",
                mark.table
            )));
        } else if !keeps_key {
            statements.push(format!("TRUNCATE {name}"));
            statements.extend(
                table
                    .primary_key
                    .iter()
                    .map(|key| alter(format!("DROP CONSTRAINT {}", identifier(key)))),
            );
        }
        let exists = |column| table.columns.contains_key(column) || new_names.contains(column);
        for (column, old_type) in layout.columns().filter(|(column, _)| exists(column)) {
            let is_key = keeps_key && next.key.iter().any(|(key, _)| key == column);
            let (next_type, column) = (next.type_of(column), identifier(column));
            statements.extend(match next_type {
                Some(new_type) if widens(old_type, new_type) => {
                    Some(alter(format!("ALTER {column} TYPE {new_type}")))
                }
                _ if self.is_shared || is_key || next_type == Some(old_type) => None,
                Some(new_type) => Some(alter(format!(
                    "ALTER {column} DROP NOT NULL, ALTER {column} DROP DEFAULT, \
                 ALTER {column} TYPE {new_type} USING NULL"
                ))),
                None => Some(alter(format!("DROP {column}"))),
            });
        }
        if !keeps_key {
            let additions = next.key.iter().map(|(column, type_name)| {
                format!("ADD IF NOT EXISTS {} {type_name}", identifier(column))
            });
            statements.push(alter(format!(
                "{}, ADD PRIMARY KEY ({})",
                join(additions, ", "),
                names(next)
            )));
        }
        Ok(statements)
    }
}
