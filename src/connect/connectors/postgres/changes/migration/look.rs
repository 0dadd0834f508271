//! Compares the catalog with the tables' fingerprints.
//!
//! The catalog is ahead of the stream, and shows only the sum of the migrations since the last look. What they have undone again
//! matters only if rows have changed in between, and then the stream describes the table as it was.

use std::collections::HashSet;

use klamm_connect::Result;
use klamm_model::join;

use super::super::catalog::{self, FIRST_USER_OID, Listed};
use super::super::events::Events;
use super::super::offset::Lsn;
use super::super::pgoutput::Relation;
use super::super::published::Published;
use super::super::server::{LOG_END, Server};
use super::fingerprint::{Evidence, Fingerprint};
use super::plan::{Plan, Rows};
use super::seen::{Seen, read};
use super::tracked::Presence;
use crate::postgres::connection::Row;

/// The catalogs whose changes may be migrations, besides that of columns.
const CATALOGS: [&str; 7] = [
    "pg_class",
    "pg_index",
    "pg_inherits",
    "pg_enum",
    "pg_namespace",
    "pg_publication",
    "pg_publication_rel",
];
/// The stream waits for these queries, so they don't wait long for a lock.
const WITHOUT_WAITING: &str = "SET LOCAL lock_timeout = '100ms'";
/// If none of so many rows is old, the table counts as rewritten.
const SAMPLE_ROWS: usize = 10_000;
const SCHEMAS_VERSION_MIN: u32 = 15;

/// The stream describes a table before its first change, and again after a migration. `previous` is the table that it has
/// described just before, as it does with the table of a partition.
pub async fn look_at_relation(
    server: &mut Server,
    events: &mut Events,
    relation: &Relation,
    previous: Option<u32>,
) -> Result<()> {
    let (oid, name) = (
        relation.oid,
        (relation.schema.clone(), relation.name.clone()),
    );
    let migrations = &events.migrations;
    let named = migrations
        .indices
        .get(&name)
        .map(|&index| &migrations.tables[index].fingerprint);
    let is_known = match named.filter(|known| known.oid == oid) {
        Some(known) => {
            let mut seen = read(server, &[oid])
                .await?
                .remove(&oid)
                .map(|seen| seen.fingerprint);
            if let Some(fingerprint) = &mut seen {
                narrow(server, &name, fingerprint, known)?;
            }
            seen.as_ref() == Some(known)
        }
        None => {
            oid <= migrations.catalog.newest_table && !server.options.captures(&name.0, &name.1)?
        }
    };
    if !is_known || events.migrations.names.contradict(relation) {
        look_at_all(server, events).await?;
    }
    let migrations = &mut events.migrations;
    let named = migrations.indices.get(&name).copied();
    let mut fingerprints = migrations.tables.iter().map(|tracked| &tracked.fingerprint);
    let lacks_partition = |known: &Fingerprint| {
        !known.files.contains_key(&known.oid) && !known.files.contains_key(&oid)
    };
    let parent = previous.and_then(|previous| {
        fingerprints
            .clone()
            .position(|known| known.oid == previous && lacks_partition(known))
    });
    if parent.is_none()
        && named.is_some_and(|index| migrations.tables[index].fingerprint.oid == oid)
    {
        return Ok(());
    }
    // These changes go to the topic of another table, or don't go to their own.
    let own = fingerprints.position(|known| known.oid == oid);
    for index in named.into_iter().chain(own) {
        migrations.request_in_stream(index, Plan::full("it was renamed or replaced for a time"));
    }
    if let Some(index) = parent {
        migrations.request_in_stream(index, Plan::sweep("a partition was dropped or detached"));
    }
    Ok(())
}

/// Compares all tables with their fingerprints, if the catalog has changed.
pub async fn look_at_all(server: &mut Server, events: &mut Events) -> Result<()> {
    let (horizon, Lsn(looked_at), digest) = digest(server).await?;
    if digest != events.migrations.digest {
        let tables = catalog::list(&mut server.connection).await?;
        compare(server, events, &tables).await?;
        let newest = tables.last().map_or(0, |table| table.oid);
        let migrations = &mut events.migrations;
        migrations.catalog.newest_table = migrations.catalog.newest_table.max(newest).max(1);
        migrations.digest = digest;
        migrations.names.update(&tables, Lsn(looked_at));
    }
    let catalog = &mut events.migrations.catalog;
    (catalog.horizon, catalog.looked_at) = (horizon, looked_at);
    Ok(())
}

/// The oldest running transaction, the end of the log, and a text that changes with the catalog.
async fn digest(server: &mut Server) -> Result<(u32, Lsn, String)> {
    let has_schemas = server.connection.version() >= SCHEMAS_VERSION_MIN;
    let columns = format!("pg_attribute WHERE attrelid >= {FIRST_USER_OID}");
    let catalogs = CATALOGS
        .into_iter()
        .chain([&*columns])
        .chain(has_schemas.then_some("pg_publication_namespace"));
    let sums = catalogs.map(|catalog| format!("(SELECT sum(hashtext(xmin::text)) FROM {catalog})"));
    let sql = format!(
        "SELECT txid_snapshot_xmin(txid_current_snapshot()) & 4294967295, {LOG_END}, concat_ws(' ', {})",
        join(sums, ", ")
    );
    let row = server
        .connection
        .query(&sql)
        .await?
        .pop()
        .unwrap_or(Row(Vec::new()));
    Ok((row.parse(0)?, row.parse(1)?, row.text(2).into()))
}

async fn compare(server: &mut Server, events: &mut Events, tables: &[Listed]) -> Result<()> {
    let options = server.options.clone();
    let published = Published::read(&mut server.connection, &options).await?;
    let mut captured = Vec::new();
    for table in tables.iter().filter(|table| published.has(table.oid)) {
        let is_signal_table = options.is_signal_table(&format!("{}.{}", table.schema, table.name));
        captured.extend(
            (options.captures(&table.schema, &table.name)? && !is_signal_table).then_some(table),
        );
    }
    check_partitions(events, &captured, tables)?;
    let mut all_seen = read(
        server,
        &Vec::from_iter(captured.iter().map(|table| table.oid)),
    )
    .await?;
    let mut present = HashSet::new();
    for table in captured {
        if let Some(seen) = all_seen.remove(&table.oid) {
            let index = events.migrations.index_or_new(&table.schema, &table.name)?;
            compare_table(server, events, index, seen, tables).await?;
            present.insert(index);
        }
    }
    let migrations = &mut events.migrations;
    for index in (0..migrations.tables.len()).filter(|index| !present.contains(index)) {
        let tracked = &mut migrations.tables[index];
        if matches!(tracked.presence, Presence::Present | Presence::Unreadable) {
            tracked.presence = Presence::JustGone;
            migrations.table_mut(index).request(Plan::full(
                "another table has its name, or its changes weren't read for a time",
            ));
        } else if tracked.presence == Presence::Reported
            && tables.iter().any(|table| tracked.is_name_of(table))
        {
            tracked.presence = Presence::JustGone;
        }
    }
    Ok(())
}

/// The log lacks the changes of an unlogged partition, while those of the others keep coming.
fn check_partitions(events: &mut Events, captured: &[&Listed], tables: &[Listed]) -> Result<()> {
    for partition in tables
        .iter()
        .filter(|table| !table.is_logged && !table.is_partitioned)
    {
        let mut carriers = captured.iter();
        if let Some(Listed { schema, name, .. }) =
            carriers.find(|table| partition.ancestors.contains(&table.oid))
        {
            events.differ_once(format!(
                "a partition of {schema}.{name} is unlogged, so its changes aren't read: \
                 run ALTER TABLE {} SET LOGGED",
                partition.sql_name()
            ))?;
        }
    }
    Ok(())
}

async fn compare_table(
    server: &mut Server,
    events: &mut Events,
    index: usize,
    mut seen: Seen,
    tables: &[Listed],
) -> Result<()> {
    let migrations = &mut events.migrations;
    let (tracked, catalog) = (&mut migrations.tables[index], migrations.catalog);
    let (earlier, fingerprint) = (&tracked.fingerprint, &mut seen.fingerprint);
    narrow(server, &tracked.name, fingerprint, earlier)?;
    tracked.presence = Presence::Present;
    if fingerprint == earlier {
        migrations.enqueue(index);
        return Ok(());
    }
    // All rows of a new table are in the stream, and a connector that only warns needs no more.
    let is_newborn = seen.is_pristine && fingerprint.oid > catalog.newest_table;
    let plan = match earlier.oid {
        0 if catalog.newest_table == 0 || is_newborn || !catalog.copies => None,
        oid if oid != fingerprint.oid => fingerprint.plan_since(earlier, Evidence::default()),
        _ => {
            let evidence = gather(server, fingerprint, earlier, catalog.horizon, tables).await?;
            fingerprint.plan_since(earlier, evidence)
        }
    };
    let tracked = migrations.table_mut(index);
    if tracked.fingerprint.oid != fingerprint.oid {
        tracked.interrupt();
    }
    tracked.fingerprint = seen.fingerprint;
    plan.into_iter().for_each(|plan| tracked.request(plan));
    migrations.enqueue(index);
    Ok(())
}

/// Leaves out the excluded columns. A key that was dropped may come back, and is no reason for a copy until then.
fn narrow(
    server: &Server,
    (schema, name): &(String, String),
    fingerprint: &mut Fingerprint,
    earlier: &Fingerprint,
) -> Result<()> {
    for column in std::mem::take(&mut fingerprint.columns) {
        let is_included = server
            .options
            .columns
            .includes(&format!("{schema}.{name}.{}", column.name))?;
        fingerprint.columns.extend(is_included.then_some(column));
    }
    if fingerprint.key.is_none() {
        fingerprint.key.clone_from(&earlier.key);
    }
    Ok(())
}

async fn gather(
    server: &mut Server,
    fingerprint: &Fingerprint,
    earlier: &Fingerprint,
    horizon: u32,
    tables: &[Listed],
) -> Result<Evidence> {
    let mut has_kept_rows = true;
    for oid in fingerprint.moved(earlier) {
        let table = tables.iter().find(|table| table.oid == oid);
        // A frozen row keeps its id, which may since have become one of the future.
        let sql = format!(
            "SELECT 1 FROM (SELECT xmin FROM {} LIMIT {SAMPLE_ROWS}) sample (id) WHERE age(id) > age('{horizon}'::xid) LIMIT 1",
            table.map(Listed::sql_source).unwrap_or_default()
        );
        has_kept_rows = has_kept_rows && try_to_ask(server, &sql).await?.is_some();
    }
    let mut conditions = Vec::new();
    for oid in fingerprint.partitions_beyond(earlier) {
        let bounds = try_to_ask(
            server,
            &format!("SELECT pg_get_partition_constraintdef({oid})"),
        )
        .await?;
        conditions.push(bounds.unwrap_or("true".into()));
    }
    Ok(Evidence {
        has_kept_rows,
        attached: (!conditions.is_empty()).then(|| Rows::matching(&conditions)),
    })
}

/// The query's first value. `None` if it has none, or if a lock, a right or another migration is in the way.
async fn try_to_ask(server: &mut Server, sql: &str) -> Result<Option<String>> {
    let rows = server
        .connection
        .query(&format!("{WITHOUT_WAITING}; {sql}"))
        .await;
    if rows.is_err() {
        // Fails if the connection is to blame.
        server.connection.query("SELECT").await?;
    }
    Ok(rows
        .ok()
        .and_then(|rows| Some(rows.first()?.get(0)?.into())))
}
