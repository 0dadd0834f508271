//! [`Rereader`]: asks a table for what one of its changes doesn't say.
//!
//! The answer is the row as it is now, which may be later than the stream. But then the stream has later changes of that row
//! too, so a copy ends up equal.

use klamm_connect::{ErrorKind, Result, Text};

use super::events::Events;
use super::incremental::{Reader, Reread};
use super::pgoutput::{Cell, Change};
use super::server::Server;
use super::table::Table;

/// It serves one table.
pub struct Rereader {
    reader: Option<Reader>,
    /// The last transaction that the reader has waited for.
    awaited: Option<u32>,
    /// The last transaction that may have given a row a new key.
    creator: Option<u32>,
}

impl Rereader {
    pub fn new(events: &Events) -> Rereader {
        Rereader {
            reader: None,
            awaited: None,
            // The transaction's earlier changes may have been read by an earlier task.
            creator: events
                .position
                .offset
                .partial
                .as_ref()
                .filter(|partial| partial.kind != "BEGIN")
                .map(|partial| partial.xid),
        }
    }

    /// Fills in the large values that an update didn't change, if consumers may not have them. Returns what is left to write.
    pub async fn fill_in(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        table: &Table,
        mut change: Change,
    ) -> Result<Option<Change>> {
        let is_lost = |index: usize, cell: &Cell| *cell == Cell::Unchanged && table.uses(index);
        let is_new_key = creates_key(table, &change);
        let (Change::Insert(cells) | Change::Update(_, cells)) = &mut change else {
            return Ok(Some(change));
        };
        let lacks_values = cells
            .iter()
            .enumerate()
            .any(|(index, cell)| is_lost(index, cell));
        let is_needed = lacks_values
            && (is_new_key
                || events.options.is_exact()
                || events.migrations.is_incomplete(&table.definition));
        let Some(key) = is_needed.then(|| table.key_texts(cells)).flatten() else {
            return Ok(Some(change));
        };
        let Some(current) = self.row(server, events, table, key).await? else {
            return Ok(match change {
                Change::Update(old, _) if is_new_key => old.map(Change::Delete),
                _ => None,
            });
        };
        for (cell, current) in cells
            .iter_mut()
            .zip(current)
            .filter(|(cell, _)| **cell == Cell::Unchanged)
        {
            *cell = current;
        }
        Ok(Some(change))
    }

    /// With a deferrable key, a row may take the key of another one, whose delete then follows and would remove both. Returns the
    /// key that the change removes if that may be so.
    pub fn shared_key(
        &mut self,
        events: &Events,
        table: &Table,
        change: &Change,
    ) -> Option<Vec<Text>> {
        let xid = events.position.offset.partial.as_ref()?.xid;
        let (follows_creation, creates) = (self.creator == Some(xid), creates_key(table, change));
        if creates {
            self.creator = Some(xid);
        }
        let (old, new) = change.rows();
        let removed = old.filter(|_| follows_creation && (creates || new.is_none()))?;
        table.key_texts(&removed.cells)
    }

    /// The row with this key. `None` if there is none, or if the whole table is going to be copied instead.
    pub async fn row(
        &mut self,
        server: &mut Server,
        events: &mut Events,
        table: &Table,
        key: Vec<Text>,
    ) -> Result<Option<Vec<Cell>>> {
        if events.migrations.awaits_copy(&table.definition) {
            return Ok(None);
        }
        if self.reader.is_none() {
            match Reader::open(server, table.definition.oid).await {
                Err(error) if error.kind() == ErrorKind::Retriable => return Err(error),
                opened => self.reader = opened.ok(),
            }
        }
        let xid = events
            .position
            .offset
            .partial
            .as_ref()
            .map(|partial| partial.xid);
        let found = match &mut self.reader {
            Some(reader) => {
                if std::mem::replace(&mut self.awaited, xid) != xid {
                    xid.into_iter().for_each(|xid| reader.note_streamed(xid));
                }
                reader.reread(&mut server.connection, table, key).await?
            }
            None => Reread::Unknown,
        };
        Ok(match found {
            Reread::Found(cells) if table.can_hold(&cells) => Some(cells),
            Reread::Gone => None,
            _ => {
                (self.reader, self.awaited) = (None, None);
                events
                    .migrations
                    .miss(&table.definition, "one of its rows couldn't be read again");
                None
            }
        })
    }
}

fn creates_key(table: &Table, change: &Change) -> bool {
    match change {
        Change::Insert(_) => true,
        Change::Update(Some(old), new) => table.key_differs(&old.cells, new),
        _ => false,
    }
}
