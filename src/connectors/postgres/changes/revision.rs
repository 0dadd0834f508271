//! [`Revision`]: shows whether a publication may have withheld changes since an offset was stored.
//!
//! The server applies the publication as it was at each change, so its current contents prove nothing. Its rows in the
//! catalog do: new options give its own row another `xmin`, and a table or schema that is added again, or gets another row
//! filter or column list, has an entry with another OID.

use std::collections::HashSet;

use klamm_connect::{Error, Result, Text};

use super::catalog::{self, Listed};
use super::offset::Offset;
use super::options::PublicationMode;
use super::publication;
use super::server::Server;

const SCHEMAS_VERSION_MIN: u32 = 15;

/// Words separated by spaces: the publication's `oid/xmin`, and for each entry the OID of its table or schema, a colon, and its
/// own OID. Empty if there is no such publication.
#[derive(Clone, Debug, PartialEq)]
pub struct Revision(pub Text);

impl Revision {
    pub async fn read(server: &mut Server) -> Result<Revision> {
        let schemas = match server.connection.version() >= SCHEMAS_VERSION_MIN {
            true => {
                "UNION ALL SELECT pnnspid, oid FROM pg_publication_namespace WHERE pnpubid = p.oid"
            }
            false => "",
        };
        let sql = format!(
            "SELECT concat_ws(' ', concat(oid, '/', xmin), (
                 SELECT string_agg(concat(prrelid, ':', entry.oid), ' ' ORDER BY entry.oid)
                 FROM (SELECT prrelid, oid FROM pg_publication_rel WHERE prpubid = p.oid {schemas}) entry))
             FROM pg_publication p WHERE pubname = $1"
        );
        let name = [Some(&*server.options.publication)];
        let rows = server.connection.query_with(&sql, &name).await?;
        Ok(Revision(rows.first().map_or("", |row| row.text(0)).into()))
    }

    pub fn oid(&self) -> &str {
        self.0.split('/').next().unwrap_or_default()
    }

    /// Describes what has changed since the offset's revision, if that matters. New entries don't, nor do those whose tables
    /// have been dropped or aren't read. A filtered publication that has lost tables is an error, since connectors that share
    /// it would take it from each other forever.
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
        let gap = (self.tables_lost_since(earlier, server).await?).map(|names| {
            describe(&format!(
                "has dropped {names}, or changed their rows or columns"
            ))
        });
        match (gap, options.publication_mode) {
            (Some(gap), PublicationMode::Filtered) => Err(Error::fatal(format!(
                "changes may be missing: {gap}; with publication.autocreate.mode=filtered each connector needs its own \
                 publication.name, and a reset of its offsets takes a new snapshot"
            ))),
            (gap, _) => Ok(gap),
        }
    }

    /// The names of the captured tables whose entries are gone, unless their schema has been published all along.
    async fn tables_lost_since(
        &self,
        earlier: &Revision,
        server: &mut Server,
    ) -> Result<Option<String>> {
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
        let (kept, mut lost) = (oids(true), oids(false));
        let tables = catalog::list(&mut server.connection).await?;
        for table in &tables {
            if lost.contains(&table.schema_oid) {
                lost.insert(table.oid);
            }
        }
        let is_lost = |table: &&Listed| {
            !kept.contains(&table.schema_oid) && table.lineage().any(|it| lost.contains(it))
        };
        let captured = publication::captured(&server.options, &tables)?;
        Ok(catalog::enumerate(captured.into_iter().filter(is_lost)))
    }
}
