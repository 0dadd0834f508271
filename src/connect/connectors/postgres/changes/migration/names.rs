//! [`Names`]: what the catalog calls each table.
//!
//! The server doesn't describe a table again when its schema is renamed, nor a partitioned table when that is. The stream would
//! keep the former name, and so send the changes to the wrong topic or to none.

use std::collections::HashMap;

use super::super::catalog::Listed;
use super::super::offset::Lsn;
use super::super::pgoutput::Relation;

/// By OID.
#[derive(Default)]
pub struct Names(HashMap<u32, Name>);

struct Name {
    schema: String,
    table: String,
    /// Where the log ended at the first look that showed the name. Earlier changes may have had another.
    since: Lsn,
}

impl Names {
    pub fn update(&mut self, tables: &[Listed], looked_at: Lsn) {
        let mut earlier = std::mem::take(&mut self.0);
        for table in tables {
            let is_current = |name: &Name| name.is(&table.schema, &table.name);
            let name = earlier.remove(&table.oid).filter(is_current);
            let name = name.unwrap_or_else(|| Name {
                schema: table.schema.clone(),
                table: table.name.clone(),
                since: looked_at,
            });
            self.0.insert(table.oid, name);
        }
    }

    /// Whether the last look has shown the table under another name.
    pub fn contradict(&self, relation: &Relation) -> bool {
        self.other_name(relation).is_some()
    }

    /// The relation under the catalog's name, for a transaction that commits at `commit`. `None` if the stream's name stands.
    pub fn correct(&self, relation: &Relation, commit: Lsn) -> Option<Relation> {
        let name = self.other_name(relation)?;
        (name.since <= commit).then(|| Relation {
            schema: name.schema.clone(),
            name: name.table.clone(),
            ..relation.clone()
        })
    }

    fn other_name(&self, relation: &Relation) -> Option<&Name> {
        let name = self.0.get(&relation.oid);
        name.filter(|name| !name.is(&relation.schema, &relation.name))
    }
}

impl Name {
    fn is(&self, schema: &str, table: &str) -> bool {
        self.schema == schema && self.table == table
    }
}
