//! The publication, which names the tables whose changes the server sends.

use std::collections::BTreeSet;

use klamm_connect::{Error, Result};
use klamm_model::Collect;

use super::catalog::{self, Listed, enumerate};
use super::options::{Options, PublicationMode, SnapshotMode};
use super::published::Published;
use super::revision::Revision;
use super::server::Server;
use crate::postgres::connection::{Row, identifier, literal};

/// By their codes in `skipped.operations`, in the order of the columns of `pg_publication`.
const OPERATIONS: [(&str, &str); 4] = [
    ("c", "insert"),
    ("u", "update"),
    ("d", "delete"),
    ("t", "truncate"),
];

/// Creates or changes the publication as `publication.autocreate.mode` says. One that is refused isn't left behind.
pub async fn prepare(server: &mut Server) -> Result<Revision> {
    server.connection.query("BEGIN").await?;
    let revision = set_up(server).await?;
    server.connection.query("COMMIT").await?;
    Ok(revision)
}

/// Does that in the caller's transaction.
pub async fn set_up(server: &mut Server) -> Result<Revision> {
    // Connectors that start together would each create it. The number spells "klammp".
    server
        .connection
        .query("SELECT pg_advisory_xact_lock(118113235201392)")
        .await?;
    if let Some(statement) = plan(server).await? {
        let outcome = server.connection.query(&statement).await;
        outcome.map_err(|error| Error::from(error).context("can't set up the publication"))?;
    }
    // Before the check, so that no change can slip in between.
    let revision = Revision::read(server).await?;
    check(server, &revision).await?;
    Ok(revision)
}

/// Fails if the publication would lose changes of its tables, and warns of the tables that it lacks.
/// Does nothing if neither it nor the tables' names have changed since the last time.
pub async fn check(server: &mut Server, revision: &Revision) -> Result<()> {
    // A new table that the publication lacks shows neither in the log nor in the revision.
    let state = Some((
        revision.clone(),
        catalog::names_digest(&mut server.connection).await?,
    ));
    if state == server.checked {
        return Ok(());
    }
    let options = server.options.clone();
    let tables = catalog::list(&mut server.connection).await?;
    check_operations(server).await?;
    let published = Published::read(&mut server.connection, &options).await?;
    let captured = captured(&options, &tables)?;
    let mut missing = Vec::new();
    for &table in &captured {
        let carriers = published.carriers(table, &tables);
        check_carriers(&options, table, &carriers)?;
        if carriers.is_empty() {
            missing.push(table);
        }
    }
    if let Some(names) = enumerate(missing.into_iter()) {
        server.context.warn(&format!(
            "the publication {} doesn't have {names}, whose changes are not read",
            options.publication
        ));
    } else if captured.is_empty() {
        server
            .context
            .warn("no table matches the connector's include and exclude lists");
    }
    let exists = |name: &&String| {
        tables
            .iter()
            .any(|it| format!("{}.{}", it.schema, it.name) == **name)
    };
    if let Some(name) = options.signal_table.as_ref().filter(|it| !exists(it)) {
        server.context.warn(&format!(
            "signal.data.collection must be a schema.table, and there is no {name}"
        ));
    }
    server.checked = state;
    Ok(())
}

/// The server silently leaves out the operations that a publication lacks.
async fn check_operations(server: &mut Server) -> Result<()> {
    let options = &server.options;
    let sql = "SELECT pubinsert, pubupdate, pubdelete, pubtruncate FROM pg_publication WHERE pubname = $1";
    let (mut lacking, mut wanted) = (Vec::new(), Vec::new());
    for row in server
        .connection
        .query_with(sql, &[Some(&options.publication)])
        .await?
    {
        for (column, (code, name)) in OPERATIONS.into_iter().enumerate() {
            let (is_published, is_needed) = (row.flag(column), !options.skips(code));
            lacking.extend((is_needed && !is_published).then_some(code));
            wanted.extend((is_needed || is_published).then_some(name));
        }
    }
    if lacking.is_empty() {
        return Ok(());
    }
    Err(Error::fatal(format!(
        "the publication lacks operations that aren't skipped: run ALTER PUBLICATION {} SET (publish = '{}'), \
         or add {} to skipped.operations",
        identifier(&options.publication),
        wanted.join(","),
        lacking.join(",")
    )))
}

/// The tables under whose names a table's changes come must be read if it is.
fn check_carriers(options: &Options, table: &Listed, carriers: &[&Listed]) -> Result<()> {
    let has_snapshot = options.snapshot_mode != SnapshotMode::Never
        && options.snapshots(&table.schema, &table.name)?;
    let mut unread = Vec::new();
    for &carrier in carriers {
        let is_read = match has_snapshot {
            true => options.snapshots(&carrier.schema, &carrier.name)?,
            false => options.captures(&carrier.schema, &carrier.name)?,
        };
        unread.extend((!is_read).then_some(carrier));
    }
    let Some(names) = enumerate(unread.iter().copied()) else {
        return Ok(());
    };
    let via_root = !table.ancestors.contains(&unread[0].oid);
    Err(Error::fatal(format!(
        "the server sends the changes of {}.{} as those of {names}, which the connector's lists leave out: change the lists, \
         or set publish.via.partition.root={via_root} and, if the publication exists, run ALTER PUBLICATION {} SET \
         (publish_via_partition_root = {via_root})",
        table.schema,
        table.name,
        identifier(&options.publication)
    )))
}

/// The statement that sets up the publication, if one is needed.
async fn plan(server: &mut Server) -> Result<Option<String>> {
    let tables = &catalog::list(&mut server.connection).await?;
    let (options, name) = (&server.options, identifier(&server.options.publication));
    let sql = format!(
        "SELECT puballtables, prrelid FROM pg_publication p LEFT JOIN pg_publication_rel ON prpubid = p.oid WHERE pubname = {}",
        literal(&options.publication)
    );
    let existing = server.connection.query(&sql).await?;
    let with = with_clause(options);
    match (options.publication_mode, existing.first()) {
        (PublicationMode::Filtered, Some(row)) if row.flag(0) => Err(Error::fatal(format!(
            "the publication {name} is for all tables, so it can't be filtered: choose another publication.name"
        ))),
        (PublicationMode::Filtered, _) => plan_filtered(server, tables, &existing),
        (_, Some(_)) => Ok(None),
        (PublicationMode::AllTables, None) => {
            check_identities(options, tables.iter())?;
            Ok(Some(format!(
                "CREATE PUBLICATION {name} FOR ALL TABLES {with}"
            )))
        }
        (PublicationMode::NoTables, None) => Ok(Some(format!("CREATE PUBLICATION {name} {with}"))),
        (PublicationMode::Disabled, None) => Err(Error::fatal(format!(
            "the publication {name} doesn't exist, and publication.autocreate.mode is disabled"
        ))),
    }
}

/// The statement that makes the publication equal to the captured tables. `existing` has the OIDs of its tables.
fn plan_filtered(server: &Server, tables: &[Listed], existing: &[Row]) -> Result<Option<String>> {
    let (options, name) = (&server.options, identifier(&server.options.publication));
    let mut wanted = captured(options, tables)?;
    wanted.retain(|it| it.is_logged);
    let oids = wanted.iter().map(|it| it.oid).collect_set();
    let published: BTreeSet<u32> = existing.iter().flat_map(|row| row.parse(1)).collect_set();
    if wanted.is_empty() {
        return Err(Error::fatal(
            "no table matches the include and exclude lists",
        ));
    } else if oids == published {
        return Ok(None);
    }
    check_identities(
        options,
        tables
            .iter()
            .filter(|it| it.lineage().any(|oid| oids.contains(oid))),
    )?;
    let list = Vec::from_iter(wanted.iter().map(|it| format!("ONLY {}", it.sql_name()))).join(", ");
    if existing.is_empty() {
        let with = with_clause(options);
        return Ok(Some(format!(
            "CREATE PUBLICATION {name} FOR TABLE {list} {with}"
        )));
    }
    if let Some(names) = enumerate(wanted.into_iter().filter(|it| !published.contains(&it.oid))) {
        server.context.warn(&format!(
            "adding {names} to the publication {name}; only a new snapshot reads their earlier rows"
        ));
    }
    Ok(Some(format!("ALTER PUBLICATION {name} SET TABLE {list}")))
}

/// The tables whose changes are read.
pub fn captured<'a>(options: &Options, tables: &'a [Listed]) -> Result<Vec<&'a Listed>> {
    let mut captured = Vec::new();
    for table in tables {
        captured.extend(
            options
                .captures(&table.schema, &table.name)?
                .then_some(table),
        );
    }
    Ok(captured)
}

/// Truncates are always published, so that `skipped.operations` can be changed from its default later.
fn with_clause(options: &Options) -> String {
    let operations = OPERATIONS
        .into_iter()
        .filter(|&(code, _)| code == "t" || !options.skips(code));
    let operations: Vec<_> = operations.map(|(_, name)| name).collect();
    let via_root = if options.publishes_via_root {
        ", publish_via_partition_root = true"
    } else {
        ""
    };
    format!("WITH (publish = '{}'{via_root})", operations.join(","))
}

/// The server refuses to update or delete the rows of a published table that has no replica identity.
fn check_identities<'a>(
    options: &Options,
    published: impl Iterator<Item = &'a Listed>,
) -> Result<()> {
    match enumerate(published.filter(|it| it.is_logged && !it.is_partitioned && !it.has_identity)) {
        Some(names) if !(options.skips("u") && options.skips("d")) => Err(Error::fatal(format!(
            "publishing {names} would make the application's UPDATE and DELETE fail for lack of a replica identity: add a \
             primary key, run ALTER TABLE … REPLICA IDENTITY FULL, leave the table out with \
             publication.autocreate.mode=filtered, or create the publication yourself"
        ))),
        _ => Ok(()),
    }
}
