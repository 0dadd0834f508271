//! [`KeyHistory`]: the keys of the tables whose changes don't say what their key is, from an offset on.
//!
//! Nothing shows where in the log a key was changed. The ids of transactions don't, since they aren't in the order of the commits.
//! All that is known is that it happened between two looks at the catalog.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, OnceLock};

use klamm_connect::{Error, Result};
use klamm_model::join;
use serde::{Deserialize, Serialize};

use super::catalog::{FIRST_USER_OID, KEY_CONDITION, KEY_PREFERENCE};
use super::offset::Lsn;
use super::server::Server;
use crate::postgres::connection::{Row, literal};

/// Includes the asynchronous commits that have yet to be written.
const INSERT_POSITION: &str = "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END";

#[derive(Clone, Debug, Default)]
pub struct KeyHistory {
    /// Where the log ended before the last look at all tables. 0 if there has been none.
    seen: u64,
    /// That look saw all transactions with lower ids.
    horizon: u32,
    /// By OID.
    tables: BTreeMap<u32, Entry>,
    /// As it is stored with each batch.
    text: OnceLock<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Entry {
    /// The oldest first.
    keys: Vec<Key>,
    /// No change needs the entry from here on.
    #[serde(skip_serializing_if = "Option::is_none")]
    end: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Key {
    /// Empty while the table has no key.
    pub columns: Vec<String>,
    /// The columns' numbers, which outlast their names.
    numbers: String,
    /// The transaction that added it to the table, until that is older than the horizon.
    #[serde(skip_serializing_if = "Option::is_none")]
    creator: Option<u32>,
    /// It replaced the previous key somewhere between these positions.
    #[serde(skip_serializing_if = "Option::is_none")]
    between: Option<(u64, u64)>,
}

impl KeyHistory {
    pub fn parse(text: &str) -> Option<KeyHistory> {
        let (seen, horizon, groups): (_, _, Vec<(Entry, Vec<u32>)>) =
            serde_json::from_str(text).ok()?;
        let mut tables = BTreeMap::new();
        for (entry, oids) in groups {
            tables.extend(oids.into_iter().map(|oid| (oid, entry.clone())));
        }
        Some(KeyHistory {
            seen,
            horizon,
            tables,
            text: OnceLock::new(),
        })
    }

    /// Tables with equal keys share an entry. `None` before the first look.
    pub fn text(&self) -> Option<&str> {
        let text = self.text.get_or_init(|| {
            let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
            for (oid, entry) in &self.tables {
                groups.entry(entry).or_default().push(oid);
            }
            serde_json::to_string(&(self.seen, self.horizon, Vec::from_iter(groups)))
                .expect("it has no maps")
        });
        (self.seen > 0).then_some(text)
    }

    /// The last key that the table is known to have had before this commit, and the one that may have replaced it by then.
    pub fn at(&self, table: u32, commit: Lsn) -> Option<(&Key, Option<&Key>)> {
        let entry = self.tables.get(&table)?;
        let (key, later) = entry.keys[entry.replaced_before(commit)..].split_first()?;
        let may_apply = |it: &&Key| it.between.is_some_and(|(start, _)| start <= commit.0);
        Some((key, later.first().filter(may_apply)))
    }

    /// Stands for the table's key at this commit, unless that is in doubt.
    pub fn settled(&self, table: u32, commit: Lsn) -> Option<&str> {
        match self.at(table, commit) {
            Some((key, next)) => next.is_none().then_some(&key.numbers),
            None => Some(""),
        }
    }

    /// Notes the current keys, and forgets those that no commit from `read` on can have.
    pub async fn look_at_all(self: &mut Arc<Self>, server: &mut Server, read: Lsn) -> Result<()> {
        let history = Arc::make_mut(self);
        let sql = format!(
            "SELECT {INSERT_POSITION}, txid_snapshot_xmin(txid_current_snapshot()) & 4294967295,
                 (SELECT catalog_xmin FROM pg_replication_slots WHERE slot_name = {})",
            literal(&server.options.slot)
        );
        let before = only_row(server, &sql).await?;
        let (Lsn(seen), horizon) = (before.parse(0)?, before.parse(1)?);
        if history.seen == 0 {
            // Older transactions were committed before any change that the slot has.
            history.horizon = before.parse(2).unwrap_or(horizon);
        }
        let known = join(history.tables.keys(), ",");
        let condition = format!("is_needed OR t.oid IN (SELECT unnest('{{{known}}}'::oid[]))");
        let (rows, now) = history.query(server, &condition).await?;
        let mut needed = HashSet::new();
        for row in rows {
            let oid = row.parse(0)?;
            if row.flag(4) && server.options.captures(row.text(5), row.text(6))? {
                needed.insert(oid);
            }
            if needed.contains(&oid) || history.tables.contains_key(&oid) {
                history.note(&row, now)?;
            }
        }
        history.tables.retain(|oid, entry| {
            entry.keys.drain(..entry.replaced_before(read));
            if let Some(oldest) = entry.keys.first_mut() {
                oldest.between = None;
            }
            entry.end = (!needed.contains(oid)).then(|| entry.end.unwrap_or(now.0));
            entry.end.is_none_or(|end| end > read.0)
        });
        (history.seen, history.horizon, history.text) = (seen, horizon, OnceLock::new());
        Ok(())
    }

    /// Notes the current key of one table, unless that has been dropped.
    pub async fn look_at(self: &mut Arc<Self>, server: &mut Server, table: u32) -> Result<()> {
        let (rows, now) = self.query(server, &format!("t.oid = {table}")).await?;
        rows.iter()
            .try_for_each(|row| Arc::make_mut(self).note(row, now))
    }

    /// The tables with their keys, and where the log ends afterwards.
    ///
    /// A key's creator has written the dependencies of its constraint or index on the table. It doesn't count if it has also
    /// created the table, or has only swapped in an index that `REINDEX CONCURRENTLY` had built.
    async fn query(&self, server: &mut Server, condition: &str) -> Result<(Vec<Row>, Lsn)> {
        let sql = format!(
            "SELECT t.oid, numbers,
                 to_json(ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = t.oid
                     AND attnum = ANY (numbers)
                     ORDER BY array_position(numbers, attnum))),
                 (SELECT d.xmin FROM pg_depend d
                  WHERE refclassid = 'pg_class'::regclass AND refobjid = t.oid
                      AND age(d.xmin) BETWEEN 0 AND age('{}'::xid)
                      AND (objid IN (SELECT oid FROM pg_constraint WHERE conrelid = t.oid
                          AND conindid = indexrelid AND contype <> 'f')
                          OR objid = indexrelid AND d.xmin IN (SELECT xmin FROM pg_attribute
                              WHERE attrelid = indexrelid))
                      AND d.xmin NOT IN (SELECT xmin FROM pg_depend
                          WHERE classid = 'pg_type'::regclass AND objid = reltype)
                  LIMIT 1),
                 is_needed, nspname, relname
             FROM pg_class t JOIN pg_namespace n ON n.oid = relnamespace
                 LEFT JOIN LATERAL (
                     SELECT indexrelid, (indkey::int2[])[0:indnkeyatts - 1] AS numbers,
                         indisreplident OR indisprimary AND indimmediate
                             AND t.relreplident = 'd' AS is_identity
                     FROM pg_index JOIN pg_class c ON c.oid = indexrelid
                     WHERE indrelid = t.oid AND {KEY_CONDITION}
                         ORDER BY {KEY_PREFERENCE} LIMIT 1) key ON true,
                 LATERAL (SELECT relreplident = 'f' OR NOT is_identity AS is_needed) need
             WHERE relkind IN ('r', 'p') AND t.oid >= {FIRST_USER_OID} AND ({condition})",
            self.horizon
        );
        let rows = server.connection.query(&sql).await?;
        let after = only_row(server, &format!("SELECT {INSERT_POSITION}")).await?;
        Ok((rows, after.parse(0)?))
    }

    fn note(&mut self, row: &Row, now: Lsn) -> Result<()> {
        let mut key = Key {
            numbers: row.text(1).into(),
            columns: serde_json::from_str(row.text(2)).map_err(Error::fatal)?,
            creator: row.parse(3).ok(),
            between: None,
        };
        let keys = &mut self.tables.entry(row.parse(0)?).or_default().keys;
        match keys.last() {
            Some(last)
                if last.numbers == key.numbers && key.creator.or(last.creator) == last.creator =>
            {
                key.between = last.between;
                keys.pop();
            }
            Some(_) => key.between = Some((self.seen, now.0)),
            None if key.creator.is_some() => {
                keys.push(Key::default());
                key.between = Some((0, now.0));
            }
            None => {}
        }
        keys.push(key);
        self.text.take();
        Ok(())
    }
}

impl PartialEq for KeyHistory {
    fn eq(&self, other: &KeyHistory) -> bool {
        self.text() == other.text()
    }
}

impl Entry {
    /// How many of the keys had certainly been replaced before this position.
    fn replaced_before(&self, lsn: Lsn) -> usize {
        let has_begun = |it: &Key| it.between.is_some_and(|(_, end)| end <= lsn.0);
        self.keys.iter().rposition(has_begun).unwrap_or(0)
    }
}

async fn only_row(server: &mut Server, sql: &str) -> Result<Row> {
    let row = server.connection.query(sql).await?.pop();
    Ok(row.unwrap_or(Row(Vec::new())))
}
