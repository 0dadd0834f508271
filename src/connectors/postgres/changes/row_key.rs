//! Finds the key that a table had when a change was made.
//!
//! The log marks the columns of the replica identity, which by default are the primary key. Any other key has to come from the
//! catalog, which may be newer than the change.

use klamm_connect::Result;

use super::events::Events;
use super::pgoutput::{Change, Identity, Relation};
use super::server::Server;
use super::table::{Definition, Table};

/// Why changes may not get the keys that their rows have in the topic.
pub enum Doubt {
    /// The log lacks this column of the key.
    Missing(String),
    /// This transaction created the key, so earlier rows may have shared one.
    Since(u32),
}

/// Gives `logged`, which has the relation's columns, the key of its time.
pub async fn restore(
    server: &mut Server,
    events: &mut Events,
    relation: &Relation,
    current: &Definition,
    logged: &mut Definition,
) -> Result<Option<Doubt>> {
    let configured = current.configured_key(&server.options)?;
    let found = logged.configured_key(&server.options)?.len();
    if found < configured.len() {
        let mut names = configured.iter().map(|&index| &current.columns[index].name);
        return Ok(names
            .find(|it| logged.position(it).is_none())
            .cloned()
            .map(Doubt::Missing));
    } else if found > 0 {
        return Ok(None);
    }
    restore_own(server, events, relation, current, logged).await
}

/// For a table that `message.key.columns` doesn't name.
async fn restore_own(
    server: &mut Server,
    events: &mut Events,
    relation: &Relation,
    current: &Definition,
    logged: &mut Definition,
) -> Result<Option<Doubt>> {
    let is_full = relation.identity == Identity::Full;
    let marked = relation
        .columns
        .iter()
        .filter(|it| it.is_identity && !is_full);
    let identity: Vec<_> = marked.map(|it| it.name.clone()).collect();
    let (present, missing): (Vec<_>, Vec<_>) = current
        .key
        .iter()
        .partition(|it| logged.position(it).is_some());
    let mut generated = current.columns.iter().filter(|it| it.is_generated);
    if let Some(column) = generated.find(|it| missing.contains(&&it.name)) {
        return Ok(Some(Doubt::Missing(column.name.clone())));
    }
    if !identity.is_empty() {
        // Only the catalog has the order of the key's columns.
        if identity.len() == current.key.len() && identity.iter().all(|it| current.key.contains(it))
        {
            return Ok(None);
        } else if relation.identity == Identity::PrimaryKey
            || present.is_empty()
            || !missing.is_empty()
        {
            logged.key = identity;
            return Ok(None);
        }
    }
    if is_full && current.columns.is_empty() {
        events.warnings.push(format!(
            "{}.{} has been dropped, so its last changes have no key",
            relation.schema, relation.name
        ));
    }
    let creator = newer_creator(server, relation.oid, current.key_index, xid(events)).await?;
    let names = relation.columns.iter().map(|it| &it.name);
    let vanished: Vec<_> = names.filter(|it| current.position(it).is_none()).collect();
    match (&missing[..], &vanished[..]) {
        ([], _) => {}
        // The key's column existed then, so it has been renamed.
        (&[new], &[old]) if creator.is_none() => logged
            .key
            .iter_mut()
            .filter(|it| *it == new)
            .for_each(|it| it.clone_from(old)),
        // The key's columns have been added since, or aren't published.
        (_, []) if present.is_empty() || !is_full => logged.key.clear(),
        (&[name, ..], _) => return Ok(Some(Doubt::Missing(name.clone()))),
    }
    Ok(creator.map(Doubt::Since))
}

/// The transaction that created a key, unless it is older than `xid` or also created the table. A constraint's dependencies on
/// its columns show that, since they outlast a `REINDEX`.
async fn newer_creator(
    server: &mut Server,
    table: u32,
    index: u32,
    xid: u32,
) -> Result<Option<u32>> {
    let sql = format!(
        "WITH dependent AS (SELECT xmin AS creator, objid FROM pg_depend WHERE refclassid = 'pg_class'::regclass AND refobjid = {table})
         SELECT creator FROM dependent
         WHERE objid IN (SELECT {index}::oid UNION SELECT oid FROM pg_constraint WHERE conindid = {index} AND contype IN ('p', 'u'))
             AND age(creator) BETWEEN 0 AND age('{xid}'::xid)
             AND creator NOT IN (SELECT creator FROM dependent JOIN pg_class c ON reltype = objid WHERE c.oid = {table})"
    );
    let rows = server.connection.query(&sql).await?;
    Ok(rows.first().map(|row| row.parse(0)).transpose()?)
}

/// The transaction that is being read.
fn xid(events: &Events) -> u32 {
    events
        .position
        .offset
        .partial
        .as_ref()
        .map_or(0, |it| it.xid)
}

impl Doubt {
    /// Whether the change is to be written. Fails if its key may be wrong, unless that is tolerated.
    pub fn admits(&self, events: &mut Events, table: &Table, change: &Change) -> Result<bool> {
        let (operation, frees_key) = match change.rows() {
            (Some(old), Some(new)) if table.key_differs(&old.cells, new) => (None, true),
            (_, None) => (Some("d"), true),
            _ if matches!(change, Change::Insert(_)) => (Some("c"), false),
            _ => (Some("u"), false),
        };
        let name = &table.full_name;
        match self {
            _ if operation.is_some_and(|it| events.options.skips(it)) => Ok(false),
            Doubt::Missing(column) => {
                let problem = format!(
                    "the log lacks the key column {column} of {name}, which is generated or newer than a change: name \
                     other columns in message.key.columns"
                );
                events.tolerate(&problem, "skips the row").map(|()| false)
            }
            // The ids of transactions wrap around.
            Doubt::Since(creator) if frees_key && creator.wrapping_sub(xid(events)) as i32 >= 0 => {
                let problem = format!(
                    "a delete from {name} may be older than its key, which another row may then have: name the columns of \
                     the earlier key in message.key.columns until the task has caught up"
                );
                events
                    .tolerate(&problem, "uses the current key")
                    .map(|()| true)
            }
            Doubt::Since(_) => Ok(true),
        }
    }
}
