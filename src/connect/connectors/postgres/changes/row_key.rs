//! Finds the key that a table had when a change was made.
//!
//! The log marks the columns of the replica identity, which by default are the primary key. Any other key has to come from the
//! offset's history of what the catalog has shown.

use klamm_connect::Result;

use super::events::Events;
use super::pgoutput::{Change, Identity, Relation};
use super::server::Server;
use super::table::{Definition, Table};

/// Why changes may not get the keys that their rows have in the topic.
pub enum Doubt {
    /// The log lacks this column of the key.
    Missing(String),
    /// The key may be newer than the changes, so rows may have shared one.
    Added,
    /// The key may have been dropped before the changes, so rows may come to share one.
    Dropped,
    /// The table was dropped before its key had been seen.
    Unknown,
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
    // Only the catalog has the order of the key's columns.
    let is_identity = |key: &[String]| {
        !key.is_empty() && key.len() == identity.len() && identity.iter().all(|it| key.contains(it))
    };
    if is_identity(&current.key) {
        return Ok(None);
    }
    let has_primary_key = relation.identity == Identity::PrimaryKey && !identity.is_empty();
    let doubt = match has_primary_key {
        true => None,
        false => recall(server, events, relation, logged).await?,
    };
    let key = logged.key.clone();
    let (present, missing): (Vec<_>, Vec<_>) =
        key.iter().partition(|it| logged.position(it).is_some());
    let mut generated = current.columns.iter().filter(|it| it.is_generated);
    if let Some(column) = generated.find(|it| missing.contains(&&it.name)) {
        return Ok(Some(Doubt::Missing(column.name.clone())));
    }
    if is_identity(&key) {
        return Ok(None);
    } else if !identity.is_empty() && (has_primary_key || present.is_empty() || !missing.is_empty())
    {
        logged.key = identity;
        return Ok(None);
    }
    let names = relation.columns.iter().map(|it| &it.name);
    let vanished: Vec<_> = names.filter(|it| current.position(it).is_none()).collect();
    let is_current = key == current.key;
    match (&missing[..], &vanished[..]) {
        ([], _) => {}
        // The key's column existed then, so it has been renamed.
        (&[new], &[old]) if is_current && doubt.is_none() => logged
            .key
            .iter_mut()
            .filter(|it| *it == new)
            .for_each(|it| it.clone_from(old)),
        // The key's columns have been added since, or aren't published.
        (_, []) if is_current && (present.is_empty() || !is_full) => logged.key.clear(),
        (&[name, ..], _) => return Ok(Some(Doubt::Missing(name.clone()))),
    }
    Ok(doubt)
}

/// Gives `logged` the key that the history has for the transaction that is being read.
async fn recall(
    server: &mut Server,
    events: &mut Events,
    relation: &Relation,
    logged: &mut Definition,
) -> Result<Option<Doubt>> {
    let commit = events.position.commit_lsn();
    let history = &mut events.position.offset.row_keys;
    history.look_at(server, relation.oid).await?;
    let Some((earlier, later)) = history.at(relation.oid, commit) else {
        return Ok((relation.identity == Identity::Full).then_some(Doubt::Unknown));
    };
    let fits =
        |key: &[String]| !key.is_empty() && key.iter().all(|it| logged.position(it).is_some());
    let (key, doubt) = match later {
        None => (earlier, None),
        Some(later) if earlier.columns.is_empty() || fits(&later.columns) => {
            (later, Some(Doubt::Added))
        }
        Some(_) => (earlier, Some(Doubt::Dropped)),
    };
    logged.key.clone_from(&key.columns);
    Ok(doubt)
}

impl Doubt {
    /// Whether the change is to be written. Fails if its key may be wrong, unless that is tolerated.
    pub fn admits(&self, events: &mut Events, table: &Table, change: &Change) -> Result<bool> {
        // An update of the key is both a delete and an insert.
        let operation = match change.rows() {
            (Some(old), Some(new)) if table.key_differs(&old.cells, new) => None,
            (_, None) => Some("d"),
            _ if matches!(change, Change::Insert(_)) => Some("c"),
            _ => Some("u"),
        };
        let name = &table.full_name;
        let alternative = match events.migrations.is_copied(&table.definition) {
            true => ", or set klamm.exact=true to copy the table again",
            false => "",
        };
        match self {
            _ if operation.is_some_and(|it| events.options.skips(it)) => Ok(false),
            Doubt::Missing(column) => {
                let problem = format!(
                    "the log lacks the key column {column} of {name}, which is generated or newer than a change: name \
                     other columns in message.key.columns{alternative}"
                );
                events.tolerate(&problem, "skips the row").map(|()| false)
            }
            Doubt::Added if matches!(operation, None | Some("d")) => {
                let problem = format!(
                    "a delete from {name} may be older than its key, which another row may then have: name columns that \
                     have told its rows apart all along in message.key.columns until the task has caught up{alternative}"
                );
                events
                    .tolerate(&problem, "uses the current key")
                    .map(|()| true)
            }
            Doubt::Dropped if matches!(operation, None | Some("c")) => {
                let problem = format!(
                    "a row may have been added to {name} after its key was dropped, and then share it with another: name \
                     columns that have told its rows apart all along in message.key.columns until the task has caught up{alternative}"
                );
                events
                    .tolerate(&problem, "uses the dropped key")
                    .map(|()| true)
            }
            Doubt::Unknown => {
                let problem = format!(
                    "{name} was dropped before the task saw its key: name the key's columns in message.key.columns, or \
                     exclude the table"
                );
                events
                    .tolerate(&problem, "does without the key")
                    .map(|()| true)
            }
            Doubt::Added | Doubt::Dropped => Ok(true),
        }
    }
}
