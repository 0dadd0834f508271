//! [`Revision`]: shows whether a publication may have withheld changes since an offset was stored.
//!
//! The server applies the publication as it was at each change, so its current contents prove nothing. Its rows in the
//! catalog do: new options give its own row another `xmin`, and a table or schema that is added again, or gets another row
//! filter or column list, has an entry with another OID.
//!
//! An entry stays with its table or schema, whereas topics go by names. So a revision also has the names.

use std::collections::{HashMap, HashSet};

use klamm_connect::{Error, Result, Text};

use super::catalog::{self, Listed, enumerate};
use super::offset::Offset;
use super::options::PublicationMode;
use super::publication;
use super::server::Server;

const SCHEMAS_VERSION_MIN: u32 = 15;

/// The `oid` of each table and schema, with a `tag` that stands for its name: `#` and a short hash.
const TAGS: &str = "(
    SELECT oid, '#' || left(encode(sha256(textsend(name)), 'base64'), 8) AS tag FROM (
        SELECT oid, concat(relnamespace::regnamespace, '.', relname) AS name FROM pg_class WHERE relkind IN ('r', 'p')
        UNION ALL SELECT oid, oid::regnamespace::text FROM pg_namespace) names) tags";

/// Words separated by spaces. The first is the publication's `oid/xmin`. Each entry has two: the OID of its table or schema with
/// a colon and its own OID, and the tag of its name. The tags of vacant names follow, the latest first. Empty if there is no such
/// publication.
#[derive(Clone, Debug, PartialEq)]
pub struct Revision(pub Text);

impl Revision {
    pub async fn read(server: &mut Server) -> Result<Revision> {
        Revision::of_entries(server, "true").await
    }

    /// With only the entries that can publish this table.
    pub async fn of_table(server: &mut Server, oid: u32) -> Result<Revision> {
        let condition = format!(
            "prrelid = ANY (ARRAY(SELECT unnest(ARRAY[oid, relnamespace]) FROM pg_class
                 WHERE oid = ANY ({oid}::oid || ARRAY(SELECT relid::oid
                     FROM pg_partition_ancestors({oid}::oid)))))"
        );
        Revision::of_entries(server, &condition).await
    }

    /// Whether the offset's revision has all of this one.
    pub fn is_part_of(&self, offset: &Offset) -> bool {
        let Some(Revision(whole)) = &offset.publication else {
            return false;
        };
        self.0
            .split(' ')
            .all(|word| whole.split(' ').any(|it| it == word))
    }

    async fn of_entries(server: &mut Server, condition: &str) -> Result<Revision> {
        let schemas = match server.connection.version() >= SCHEMAS_VERSION_MIN {
            true => {
                "UNION ALL SELECT pnnspid, oid FROM pg_publication_namespace WHERE pnpubid = p.oid"
            }
            false => "",
        };
        let sql = format!(
            "SELECT concat_ws(' ', concat(oid, '/', xmin), (
                 SELECT string_agg(concat(prrelid, ':', entry.oid, ' ', (SELECT min(tag)
                     FROM {TAGS} WHERE oid = prrelid)),
                     ' ' ORDER BY entry.oid)
                 FROM (SELECT prrelid, oid FROM pg_publication_rel
                     WHERE prpubid = p.oid {schemas}) entry
                 WHERE {condition}))
             FROM pg_publication p WHERE pubname = $1"
        );
        let name = [Some(&*server.options.publication)];
        let rows = server.connection.query_with(&sql, &name).await?;
        Ok(Revision(rows.first().map_or("", |row| row.text(0)).into()))
    }

    /// Keeps the offset's names that nothing has at present, since another table may take one later.
    pub async fn with_vacant_names(self, offset: &Offset, server: &mut Server) -> Result<Revision> {
        let own: HashSet<_> = self.tags().collect();
        let earlier = offset.publication.iter().flat_map(Revision::tags);
        let mut vacant: Vec<_> = earlier.filter(|it| !own.contains(it)).collect();
        let taken = look_up(server, &vacant).await?;
        vacant.retain(|it| !taken.contains_key(*it));
        Ok(Revision([vec![&*self.0], vacant].concat().join(" ").into()))
    }

    fn tags(&self) -> impl Iterator<Item = &str> {
        self.0.split(' ').filter(|it| it.starts_with('#'))
    }

    pub fn oid(&self) -> &str {
        self.0.split('/').next().unwrap_or_default()
    }

    /// Describes what has changed since the offset's revision, if that matters. New entries don't, nor do those whose tables
    /// have been dropped, aren't read, or are in a schema that has been published all along. A filtered publication that has lost
    /// tables is an error, since connectors that share it would take it from each other forever.
    pub async fn gap_since(&self, offset: &Offset, server: &mut Server) -> Result<Option<String>> {
        let Some(earlier) = offset.publication.as_ref().filter(|it| *it != self) else {
            return Ok(None);
        };
        let options = server.options.clone();
        let describe = |change: &str| {
            format!(
                "the publication {} {change} (to continue anyway, remove the key publication from the offset)",
                options.publication
            )
        };
        if self.0.split(' ').next() != earlier.0.split(' ').next() {
            return Ok(Some(describe("has been altered, dropped or replaced")));
        }
        let (kept, lost) = self.entries_since(earlier);
        let named = look_up(server, &Vec::from_iter(earlier.tags())).await?;
        let tables = catalog::list(&mut server.connection).await?;
        let mut captured = publication::captured(&options, &tables)?;
        captured.retain(|it| !kept.contains(&it.schema_oid));
        let [kept, lost, named] =
            [kept, lost, named.into_values().collect()].map(|it| covered(it, &tables));

        if let Some(names) = enumerate(captured.iter().copied().filter(|it| lost.contains(&it.oid)))
        {
            let gap = describe(&format!(
                "has dropped {names}, or changed their rows or columns"
            ));
            return match options.publication_mode {
                PublicationMode::Filtered => Err(Error::fatal(format!(
                    "changes may be missing: {gap}; with publication.autocreate.mode=filtered each connector needs its own \
                     publication.name, and a reset of its offsets takes a new snapshot"
                ))),
                _ => Ok(Some(gap)),
            };
        }
        captured.retain(|it| named.contains(&it.oid) && !kept.contains(&it.oid));
        // A table that is copied again needs none of its earlier changes.
        captured.retain(|table| {
            !(server.copies
                && options
                    .snapshots(&table.schema, &table.name)
                    .unwrap_or(false))
        });
        Ok(enumerate(captured.into_iter()).map(|names| {
            describe(&format!(
                "lacked the tables that have replaced {names}, and must include them"
            ))
        }))
    }

    /// The OIDs of the tables and schemas whose entries have been kept, and of those whose entries are gone.
    fn entries_since(&self, earlier: &Revision) -> (HashSet<u32>, HashSet<u32>) {
        let entries: HashSet<_> = self.0.split(' ').collect();
        let oids = |are_kept: bool| -> HashSet<u32> {
            let chosen = earlier
                .0
                .split(' ')
                .filter(|it| entries.contains(it) == are_kept);
            chosen
                .filter_map(|it| it.split_once(':')?.0.parse().ok())
                .collect()
        };
        (oids(true), oids(false))
    }
}

/// The OIDs of the tables and schemas that have these names now.
async fn look_up(server: &mut Server, tags: &[&str]) -> Result<HashMap<String, u32>> {
    if tags.is_empty() {
        return Ok(HashMap::new());
    }
    let sql = format!(
        "SELECT tag, oid FROM {TAGS} JOIN unnest(string_to_array($1, ' ')) AS tag USING (tag)"
    );
    let rows = server
        .connection
        .query_with(&sql, &[Some(&tags.join(" "))])
        .await?;
    rows.iter()
        .map(|row| Ok((row.text(0).into(), row.parse(1)?)))
        .collect()
}

/// The tables that entries for these tables and schemas would publish, including partitions.
fn covered(mut oids: HashSet<u32>, tables: &[Listed]) -> HashSet<u32> {
    for table in tables {
        if oids.contains(&table.schema_oid) {
            oids.insert(table.oid);
        }
    }
    let is_covered = |table: &&Listed| table.lineage().any(|it| oids.contains(it));
    tables.iter().filter(is_covered).map(|it| it.oid).collect()
}
