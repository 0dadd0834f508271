//! [`Seen`]: reads the fingerprints of tables from the catalog.

use std::collections::HashMap;

use klamm_connect::{Error, Result};
use klamm_model::join;

use super::super::catalog::{FIRST_USER_OID, KEY_CONDITION, KEY_PREFERENCE};
use super::super::server::Server;
use super::fingerprint::Fingerprint;
use crate::postgres::connection::{Row, literal};

/// The spellings of the column `a`, from all types that its own is made of.
const SPELLINGS: &str = "
    WITH RECURSIVE parts (oid) AS (
        SELECT a.atttypid UNION
        SELECT part FROM parts JOIN pg_type USING (oid), unnest(ARRAY[typelem, typbasetype]
            || ARRAY(SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0)
            || ARRAY(SELECT rngsubtype FROM pg_range WHERE rngtypid = parts.oid)) part)
    SELECT hashtext(e.oid || enumlabel) FROM parts JOIN pg_enum e ON enumtypid = parts.oid
    UNION ALL
    SELECT hashtext(typrelid || array_agg(attnum ORDER BY attnum)::text)
    FROM parts JOIN pg_type USING (oid) JOIN pg_attribute ON attrelid = typrelid
    WHERE attnum > 0 AND NOT attisdropped GROUP BY typrelid
    ORDER BY 1";

/// A table as it is now.
pub struct Seen {
    pub fingerprint: Fingerprint,
    /// Whether the publication has had it since its creation, and no migration has changed its rows.
    pub is_pristine: bool,
}

/// Takes no locks, so that a migration that is under way doesn't hold up the other tables.
pub async fn read(server: &mut Server, oids: &[u32]) -> Result<HashMap<u32, Seen>> {
    let sql = format!(
        "SELECT json_build_object(
             'oid', t.oid::int8, 'last_column', relnatts,
             'placement', coalesce((SELECT max(xmin::text::int8) FROM pg_depend
                 WHERE classid = 'pg_class'::regclass AND objid = t.oid
                     AND refclassid = 'pg_namespace'::regclass), 0),
             'files', (SELECT coalesce(json_object_agg(oid,
                     json_build_object('number', relfilenode::int8, 'attachment', attachment)),
                     '{{}}')
                 FROM unnest(tree, attachments) tree (oid, attachment)
                     JOIN pg_class USING (oid) WHERE relkind = 'r'),
             'key', (SELECT concat((indkey::int2[])[0:indnkeyatts - 1], indimmediate)
                 FROM pg_index JOIN pg_class c ON c.oid = indexrelid
                 WHERE indrelid = t.oid AND {KEY_CONDITION} ORDER BY {KEY_PREFERENCE} LIMIT 1),
             'columns', ARRAY(SELECT json_build_object(
                     'number', attnum, 'name', attname,
                     'type_oid', CASE atttypid WHEN 1043 THEN 25 ELSE atttypid::int8 END,
                     'is_filled', EXISTS (SELECT FROM pg_attribute
                         WHERE attrelid = ANY (tree)
                             AND attname = a.attname AND atthasmissing),
                     'spellings', CASE WHEN atttypid < {FIRST_USER_OID} THEN '{{}}'
                         ELSE ARRAY({SPELLINGS}) END)
                 FROM pg_attribute a
                 WHERE attrelid = t.oid AND attnum > 0 AND NOT attisdropped
                     AND attgenerated = '' ORDER BY attnum)),
             relfilenode = t.oid
                 AND NOT EXISTS (SELECT FROM pg_attribute
                     WHERE attrelid = t.oid AND (attisdropped OR atthasmissing))
                 AND EXISTS (SELECT FROM pg_publication p
                     WHERE pubname = {} AND puballtables)
         FROM pg_class t, LATERAL (
             WITH RECURSIVE below (oid, attachment) AS (
                 SELECT t.oid, 0 UNION ALL
                 SELECT inhrelid, hashtext(concat(attachment, i.xmin))
                 FROM below JOIN pg_inherits i ON inhparent = oid WHERE t.relkind = 'p')
             SELECT array_agg(oid) AS tree, array_agg(attachment) AS attachments
             FROM below) partitions
         WHERE t.oid IN (SELECT unnest('{{{}}}'::oid[]))",
        literal(&server.options.publication),
        join(oids, ",")
    );
    let seen = |row: &Row| {
        let fingerprint: Fingerprint = serde_json::from_str(row.text(0)).map_err(Error::fatal)?;
        // An enum's label may have been renamed since.
        let is_pristine = row.flag(1)
            && fingerprint
                .columns
                .iter()
                .all(|column| column.spellings.is_empty());
        Ok((
            fingerprint.oid,
            Seen {
                fingerprint,
                is_pristine,
            },
        ))
    };
    server
        .connection
        .query(&sql)
        .await?
        .iter()
        .map(seen)
        .collect()
}
