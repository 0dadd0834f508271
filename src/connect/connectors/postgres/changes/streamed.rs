//! [`Streamed`]: a table in the stream, and which of its changes concern the rows that are in its topic.

use std::collections::HashMap;

use klamm_connect::Result;

use super::catalog;
use super::events::Events;
use super::migration;
use super::offset::{Cursor, Lsn};
use super::order::{self, Order};
use super::pgoutput::{Cell, Change, Identity, Relation};
use super::reread::Rereader;
use super::row_key::{self, Doubt};
use super::server::Server;
use super::table::{Definition, Table};
use crate::postgres::connection::{Connection, SqlError};

/// The tables that the stream has described, by OID.
#[derive(Default)]
pub struct Tables(HashMap<u32, Entry>);

enum Entry {
    /// It hasn't had a change since. A partition never has any if they come under the name of its table.
    Announced(Relation),
    Captured(Box<Streamed>),
    Ignored(Relation),
}

impl Tables {
    pub fn announce(&mut self, relation: Relation) {
        self.0.insert(relation.oid, Entry::Announced(relation));
    }

    /// As it was last announced.
    pub fn relation(&self, oid: u32) -> Option<&Relation> {
        Some(match self.0.get(&oid)? {
            Entry::Announced(relation) | Entry::Ignored(relation) => relation,
            Entry::Captured(streamed) => &streamed.relation,
        })
    }

    /// The table of a change. `None` if it isn't captured.
    pub async fn get(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        oid: u32,
    ) -> Result<Option<&mut Streamed>> {
        let entry = self.0.get_mut(&oid);
        let entry = entry
            .ok_or_else(|| SqlError::malformed("a change of a table that it hasn't described"))?;
        if let Entry::Announced(relation) = entry {
            let streamed = Streamed::describe(server, events, relation.clone()).await?;
            *entry = match streamed {
                Some(streamed) => Entry::Captured(streamed.into()),
                None => Entry::Ignored(relation.clone()),
            };
        }
        Ok(match entry {
            Entry::Captured(streamed) => Some(streamed),
            Entry::Announced(_) | Entry::Ignored(_) => None,
        })
    }
}

pub struct Streamed {
    relation: Relation,
    pub table: Table,
    /// Unlike the table's own definition, it also has the labels of enums in the key.
    logged: Definition,
    coverage: Coverage,
    doubt: Option<Doubt>,
    /// Stands for the key with which it was described, unless that was in doubt.
    settled_key: Option<String>,
    /// Whether the table is copied again after a migration.
    is_copied: bool,
    /// Whether updates and deletes say which key their row had.
    has_old_keys: bool,
    rereader: Rereader,
}

/// Which rows of a table are in its topic. The snapshot will read the others as they are after this stream.
enum Coverage {
    All,
    None,
    UpToCursor(Order),
}

impl Streamed {
    /// `None` if the table isn't captured.
    async fn describe(
        server: &mut Server,
        events: &mut Events,
        relation: Relation,
    ) -> Result<Option<Streamed>> {
        let (oid, schema, name) = (relation.oid, &relation.schema, &relation.name);
        if !server.options.captures(schema, name)? {
            return Ok(None);
        }
        let current = catalog::describe(&mut server.connection, oid, schema, name).await?;
        let coverage = match &events.position.offset.cursor {
            _ if events.awaits_new_snapshot => Coverage::All,
            Some(cursor) if oid > cursor.table && server.options.snapshots(schema, name)? => {
                Coverage::None
            }
            Some(cursor) if oid == cursor.table && !current.columns.is_empty() => {
                Coverage::UpToCursor(Order::resume(&current, cursor)?)
            }
            _ => Coverage::All,
        };
        let mut logged =
            catalog::describe_relation(&mut server.connection, &relation, current.clone()).await?;
        let doubt = row_key::restore(server, events, &relation, &current, &mut logged).await?;
        events.check_generated_columns(&current)?;
        let table = events.table(logged.clone())?;
        let is_logged = |name: &str| {
            relation
                .columns
                .iter()
                .any(|column| column.name == name && column.is_identity)
        };
        let has_old_keys = relation.identity == Identity::Full
            || table.key_columns().all(|column| is_logged(&column.name));
        Ok(Some(Streamed {
            is_copied: events.migrations.is_copied(&table.definition),
            has_old_keys,
            rereader: Rereader::new(events),
            relation,
            table,
            logged,
            coverage,
            doubt,
            settled_key: settled_key(events, oid).map(Into::into),
        }))
    }

    pub async fn change(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        lsn: Lsn,
        change: Change,
    ) -> Result<()> {
        let key = settled_key(events, self.relation.oid);
        if key.is_some()
            && key != self.settled_key.as_deref()
            && let Some(settled) = Streamed::describe(server, events, self.relation.clone()).await?
        {
            *self = settled;
        }
        if let Some(new) = change.rows().1.filter(|new| self.logged.lacks_label(new)) {
            self.learn_labels(server, events, new).await?;
        }
        let change = match (&self.coverage, &mut events.position.offset.cursor) {
            (Coverage::None, _) => None,
            (Coverage::UpToCursor(order), Some(cursor)) => {
                self.restrict(&mut server.connection, order, cursor, change)
                    .await?
            }
            _ => Some(change),
        };
        match change {
            Some(change) => self.write(server, events, lsn, change).await,
            None => Ok(()),
        }
    }

    /// The server doesn't describe a table again when one of its enums gets another label.
    async fn learn_labels(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        row: &[Cell],
    ) -> Result<()> {
        // Only a label that a fingerprint has is missed once it is renamed.
        migration::look_at_all(server, events).await?;
        let (connection, relation) = (&mut server.connection, &self.relation);
        let current =
            catalog::describe(connection, relation.oid, &relation.schema, &relation.name).await?;
        let current = catalog::describe_relation(connection, relation, current).await?;
        if current.lacks_label(row) {
            events
                .migrations
                .miss(&current, "a label of one of its enums was renamed");
        }
        self.table.update_labels(&current)?;
        self.logged.update_labels(&current);
        self.logged.admit(row);
        Ok(())
    }

    async fn write(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        lsn: Lsn,
        mut change: Change,
    ) -> Result<()> {
        let (table, rereader) = (&self.table, &mut self.rereader);
        let lacks_old_key = !self.has_old_keys && !matches!(change, Change::Insert(_));
        if self.is_copied && events.options.is_exact() {
            let has_lost_key =
                table.key_columns().len() == 0 && events.migrations.has_keys(&table.definition);
            if self.doubt.is_some() || lacks_old_key || has_lost_key {
                events.migrations.miss(
                    &table.definition,
                    "the key of one of its changes is unknown",
                );
                return Ok(());
            }
        } else if lacks_old_key {
            events.differ_once(format!(
                "the log doesn't show when a row of {} gets another key, \
                 so its topic would keep the old one: give it REPLICA IDENTITY FULL",
                table.full_name
            ))?;
        }
        let shared_key = (table.definition.is_key_deferrable)
            .then(|| rereader.shared_key(events, table, &change));
        if self.is_copied {
            match rereader.fill_in(server, events, table, change).await? {
                Some(rest) => change = rest,
                None => return Ok(()),
            }
        }
        if let Change::Insert(cells) = &change {
            self.check_completeness(events, cells)?;
        }
        match &self.doubt {
            Some(doubt) if !doubt.admits(events, &self.table, &change)? => return Ok(()),
            _ => events.change(&mut self.table, lsn, &change)?,
        }
        match shared_key.flatten() {
            Some(key) if self.is_copied => {
                match self.rereader.row(server, events, &self.table, key).await? {
                    Some(cells) => events.read(&mut self.table, &cells, "incremental", None),
                    None => Ok(()),
                }
            }
            Some(_) => {
                events.migrations.miss(
                    &self.table.definition,
                    "its rows may have taken each other's deferrable keys",
                );
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// An update is an insert if it moves its row before the cursor or into the publication's row filter. A large value that it
    /// left unchanged is then in neither the log nor the topic.
    fn check_completeness(&self, events: &mut Events, cells: &[Cell]) -> Result<()> {
        let is_lost =
            |&index: &usize| matches!(cells[index], Cell::Unchanged) && self.table.uses(index);
        match (0..cells.len()).find(is_lost) {
            Some(index) if !events.options.skips("c") => events.tolerate(
                &format!(
                    "the log lacks the large value of {}.{} in a row whose new key has brought \
                     it into the topic: give the table REPLICA IDENTITY FULL, \
                     and reset the connector's offsets to take a new snapshot",
                    self.table.full_name, self.table.definition.columns[index].name
                ),
                "writes a placeholder",
            ),
            _ => Ok(()),
        }
    }

    /// What a change means for the rows up to the cursor. An update that crosses it is a delete or an insert for them.
    async fn restrict(
        &self,
        connection: &mut Connection,
        order: &Order,
        cursor: &mut Cursor,
        change: Change,
    ) -> Result<Option<Change>> {
        let (definition, (old, new)) = (&self.table.definition, change.rows());
        let is_insert = matches!(change, Change::Insert(_));
        if !is_insert && !order.is_by_key() && !old.is_some_and(|old| old.is_full) {
            return Err(order::changed(definition, "its replica identity"));
        }
        let new = match new {
            Some(new) => Some(order.locate(connection, cursor, definition, new).await?),
            None => None,
        };
        let old = match old {
            Some(old) => Some(
                order
                    .locate(connection, cursor, definition, &old.cells)
                    .await?,
            ),
            None => new.filter(|_| !is_insert),
        };
        let was_covered = old.is_some_and(|old| cursor.covers_removal(old));
        let is_covered = new.is_some_and(|new| cursor.covers_addition(new));
        Ok(match (change, was_covered, is_covered) {
            (_, false, false) => None,
            (Change::Update(_, new), false, true) => Some(Change::Insert(new)),
            (Change::Update(old, _), true, false) => old.map(Change::Delete),
            (change, ..) => Some(change),
        })
    }

    pub fn truncate(&mut self, events: &mut Events, lsn: Lsn) -> Result<()> {
        match (&self.coverage, &mut events.position.offset.cursor) {
            (Coverage::None, _) => return Ok(()),
            (Coverage::UpToCursor(_), Some(cursor)) => cursor.count = 0,
            _ => {}
        }
        events.truncate(&mut self.table, lsn)
    }
}

fn settled_key(events: &Events, table: u32) -> Option<&str> {
    let position = &events.position;
    position
        .offset
        .row_keys
        .settled(table, position.commit_lsn())
}
