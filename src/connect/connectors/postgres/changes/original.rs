//! [`Originals`]: a source's tables, as a comparison with their copies needs them.

use std::sync::Arc;

use klamm_connect::{Error, Result, Settings, SourceOffsets, TaskContext};

use super::catalog::{self, Listed};
use super::incremental::watermark;
use super::migration::Migrations;
use super::offset::{Lsn, Stored};
use super::options::Options;
use super::published::Published;
use super::server::Server;
use crate::postgres::connection::Connection;

pub struct Originals {
    server: Server,
    published: Published,
    tables: Vec<Listed>,
}

/// One table.
pub struct Original {
    pub connection: Connection,
    pub oid: u32,
    /// For `FROM`.
    pub source: String,
    /// The condition for its published rows.
    pub filter: String,
    /// The names of the columns whose values events have, each with that of its field. The key's come first.
    pub columns: Vec<(String, String)>,
    pub key_columns: usize,
}

impl Originals {
    pub async fn open(settings: &Settings, context: TaskContext) -> Result<Originals> {
        let options = Arc::new(Options::new(settings)?);
        let mut server = Server::connect(options.clone(), context).await?;
        let published = Published::read(&mut server.connection, &options).await?;
        let all = catalog::list(&mut server.connection).await?;
        let tables = published.tables(&options, &all, |table| {
            options.captures(&table.schema, &table.name)
        })?;
        Ok(Originals {
            server,
            published,
            tables,
        })
    }

    /// The schema and the name of each table, and its topic.
    pub fn topics(&self) -> impl Iterator<Item = ((String, String), String)> + '_ {
        let tables = self.tables.iter();
        tables.map(|table| {
            (
                (table.schema.clone(), table.name.clone()),
                self.server.options.topic(&table.schema, &table.name),
            )
        })
    }

    /// A position after all transactions that are visible now.
    pub async fn log_end(&mut self) -> Result<u64> {
        Ok(watermark(&mut self.server.connection).await?.0)
    }

    pub async fn into_table(mut self, (schema, name): &(String, String)) -> Result<Original> {
        let listed = self
            .tables
            .iter()
            .find(|table| table.schema == *schema && table.name == *name);
        let listed = listed.ok_or_else(|| Error::data("the source no longer reads it"))?;
        let options = &self.server.options;
        let mut definition =
            catalog::describe(&mut self.server.connection, listed.oid, schema, name).await?;
        self.published.narrow(listed.oid, &mut definition);
        let mut positions = definition.key_positions(options)?;
        let key_columns = positions.len();
        for (index, column) in definition.columns.iter().enumerate() {
            let full_name = format!("{schema}.{name}.{}", column.name);
            let is_sent = options.columns.includes(&full_name)?
                && !options.masks.covers(&full_name)?
                && !column.is_generated;
            if is_sent && !positions.contains(&index) {
                positions.push(index);
            }
        }
        let names = positions
            .iter()
            .map(|index| &definition.columns[*index].name);
        Ok(Original {
            oid: listed.oid,
            source: listed.sql_source(),
            filter: self.published.row_filter(listed.oid).into(),
            columns: names
                .map(|name| (name.clone(), options.field_names.of_field(name)))
                .collect(),
            key_columns,
            connection: self.server.connection,
        })
    }
}

/// Whether a source with these offsets has written all that has happened to a table before this position.
pub fn has_passed(
    settings: &Settings,
    offsets: &SourceOffsets,
    table: &(String, String),
    lsn: u64,
) -> Result<bool> {
    let options = Options::new(settings)?;
    let own = offsets
        .iter()
        .find(|(partition, _)| *partition == options.partition());
    match own.map(|(_, offset)| Stored::parse(offset)).transpose()? {
        Some(Stored::Resumable(offset)) if offset.cursor.is_none() => {
            let is_idle = offset.lsn >= Lsn(lsn) && offset.backlog.current().is_none();
            Ok(!options.streams()
                || is_idle && Migrations::has_settled(&options, offsets, table, Lsn(lsn))?)
        }
        _ => Ok(false),
    }
}
