//! [`Published`]: the tables, rows and columns whose changes the server sends. A snapshot reads the same.

use std::collections::HashMap;

use klamm_connect::{Error, Result};

use super::catalog::Listed;
use super::options::Options;
use super::table::Definition;
use crate::postgres::connection::{Connection, literal};

/// The published tables by OID. A partitioned table and its partitions are never both among them.
#[derive(Default)]
pub struct Published(HashMap<u32, Part>);

/// What is published of a table. `None` is everything.
struct Part {
    columns: Option<Vec<String>>,
    row_filter: Option<String>,
}

impl Published {
    /// Empty if the connector uses no publication.
    pub async fn read(connection: &mut Connection, options: &Options) -> Result<Published> {
        let mut published = Published::default();
        if !options.streams() {
            return Ok(published);
        }
        // Through JSON, since older versions lack these columns.
        let sql = format!(
            "SELECT c.oid, CASE WHEN to_jsonb(r)->>'prattrs' IS NOT NULL
                 THEN to_jsonb(t)->>'attnames' END, to_jsonb(t)->>'rowfilter'
             FROM pg_publication_tables t JOIN pg_publication p USING (pubname)
                 JOIN pg_namespace n ON nspname = schemaname JOIN pg_class c
                     ON (relnamespace, relname) = (n.oid, tablename)
                 LEFT JOIN pg_publication_rel r ON (prpubid, prrelid) = (p.oid, c.oid)
             WHERE pubname = {}",
            literal(&options.publication)
        );
        for row in connection.query(&sql).await? {
            let columns = row.get(1).map(serde_json::from_str).transpose();
            let part = Part {
                columns: columns.map_err(Error::fatal)?,
                row_filter: row.get(2).map(Into::into),
            };
            published.0.insert(row.parse(0)?, part);
        }
        Ok(published)
    }

    /// Whether changes come under the name of this table.
    pub fn has(&self, oid: u32) -> bool {
        self.0.contains_key(&oid)
    }

    /// The tables under whose names a table's changes come: itself, one of which it is a partition, or its partitions.
    pub fn carriers<'a>(&self, table: &'a Listed, tables: &'a [Listed]) -> Vec<&'a Listed> {
        if self.0.contains_key(&table.oid) {
            return vec![table];
        }
        let is_relative =
            |it: &&Listed| table.ancestors.contains(&it.oid) || it.ancestors.contains(&table.oid);
        tables
            .iter()
            .filter(is_relative)
            .filter(|it| self.0.contains_key(&it.oid))
            .collect()
    }

    /// The tables of a snapshot. Rows in partitions are read under the name that their changes have, or would have.
    pub fn tables(
        &self,
        options: &Options,
        tables: &[Listed],
        wants: impl Fn(&Listed) -> Result<bool>,
    ) -> Result<Vec<Listed>> {
        let mut wanted = HashMap::new();
        for table in tables {
            wanted.insert(table.oid, wants(table)?);
        }
        let is_wanted = |oid: &u32| wanted.get(oid) == Some(&true);
        let is_read_elsewhere = |table: &Listed| match self.carriers(table, tables).first() {
            Some(carrier) => carrier.oid != table.oid,
            None if table.is_partitioned && !options.publishes_via_root => {
                let mut leaves = tables
                    .iter()
                    .filter(|it| !it.is_partitioned && it.ancestors.contains(&table.oid));
                leaves.all(|it| is_wanted(&it.oid))
            }
            None => options.publishes_via_root && table.ancestors.iter().any(is_wanted),
        };
        Ok(tables
            .iter()
            .filter(|it| is_wanted(&it.oid) && !is_read_elsewhere(it))
            .cloned()
            .collect())
    }

    /// The condition for a table's published rows.
    pub fn row_filter(&self, oid: u32) -> &str {
        self.0
            .get(&oid)
            .and_then(|it| it.row_filter.as_deref())
            .unwrap_or("true")
    }

    /// Leaves out the columns that are withheld. If the key loses one, it becomes the same as in the stream.
    pub fn narrow(&self, oid: u32, definition: &mut Definition) {
        let Some(columns) = self.0.get(&oid).and_then(|it| it.columns.as_ref()) else {
            return;
        };
        definition.columns.retain(|it| columns.contains(&it.name));
        let is_whole = |names: &[String]| names.iter().all(|it| columns.contains(it));
        if !is_whole(&definition.key) {
            let rest = definition.columns.iter().map(|it| it.name.clone());
            definition.key = rest.filter(|it| definition.identity.contains(it)).collect();
        }
        // Only the whole identity tells rows apart.
        if !is_whole(&definition.identity) {
            definition.identity.clear();
        }
    }
}
