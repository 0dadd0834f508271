//! Reads the definitions of tables from the server's catalog. It uses no parameters, so that a snapshot's session can too.

use klamm_connect::Result;

use super::offset::Version;
use super::pgoutput::Relation;
use super::table::{Column, Definition};
use super::types::DataType;
use crate::postgres::connection::{Connection, Row, identifier};

/// Smaller OIDs are those of PostgreSQL's own objects.
pub const FIRST_USER_OID: u32 = 16_384;
/// The indexes that can be a table's key. Rows may share the values of a partial or invalid one.
pub const KEY_CONDITION: &str =
    "indisunique AND indexprs IS NULL AND indpred IS NULL AND (indisvalid OR indisprimary)";
/// The first of them in this order is the key.
pub const KEY_PREFERENCE: &str = "indisprimary DESC, indisclustered DESC, relname";
/// How many tables a message names.
const NAMED_TABLES_MAX: usize = 10;

/// What is needed to decide whether a table is published and read.
#[derive(Clone)]
pub struct Listed {
    pub oid: u32,
    pub schema_oid: u32,
    pub schema: String,
    pub name: String,
    /// The tables of which it is a partition, from its parent to the root.
    pub ancestors: Vec<u32>,
    /// Whether its rows are in partitions.
    pub is_partitioned: bool,
    pub is_logged: bool,
    pub has_identity: bool,
    pub is_readable: bool,
}

impl Listed {
    pub fn sql_name(&self) -> String {
        format!("{}.{}", identifier(&self.schema), identifier(&self.name))
    }

    /// For `FROM`. The rows of a table that inherits from this one have their own topic.
    pub fn sql_source(&self) -> String {
        let only = if self.is_partitioned { "" } else { "ONLY " };
        format!("{only}{}", self.sql_name())
    }

    /// Its own OID, followed by its ancestors'.
    pub fn lineage(&self) -> impl Iterator<Item = &u32> {
        [&self.oid].into_iter().chain(&self.ancestors)
    }

    /// The OID of the topmost table of which it is a partition, or else its own.
    pub fn root(&self) -> u32 {
        *self.ancestors.last().unwrap_or(&self.oid)
    }
}

/// The names of the tables for a message, unless there are none.
pub fn enumerate<'a>(mut tables: impl Iterator<Item = &'a Listed>) -> Option<String> {
    let names: Vec<_> = tables
        .by_ref()
        .take(NAMED_TABLES_MAX)
        .map(|it| format!("{}.{}", it.schema, it.name))
        .collect();
    match (names.join(", "), tables.count()) {
        (names, _) if names.is_empty() => None,
        (names, 0) => Some(names),
        (names, more) => Some(format!("{names} and {more} more")),
    }
}

/// All tables of users, in the order of their OIDs.
pub async fn list(connection: &mut Connection) -> Result<Vec<Listed>> {
    let sql = format!(
        "SELECT c.oid, nspname, relname, relkind = 'p', relpersistence = 'p',
             (SELECT string_agg(relid::oid::text, ' ') FROM pg_partition_ancestors(c.oid)
                 WHERE relid::oid <> c.oid),
             relreplident = 'f' OR EXISTS (
                 SELECT FROM pg_index WHERE indrelid = c.oid AND indimmediate
                     AND CASE relreplident WHEN 'd' THEN indisprimary
                                           WHEN 'i' THEN indisreplident END),
             has_schema_privilege(n.oid, 'USAGE') AND has_any_column_privilege(c.oid, 'SELECT')
                 AND NOT row_security_active(c.oid),
             n.oid
         FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
         WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND c.oid >= {FIRST_USER_OID}
             ORDER BY c.oid"
    );
    let listed = |row: &Row| {
        Ok(Listed {
            oid: row.parse(0)?,
            schema: row.text(1).into(),
            name: row.text(2).into(),
            is_partitioned: row.flag(3),
            is_logged: row.flag(4),
            ancestors: row
                .text(5)
                .split(' ')
                .filter_map(|oid| oid.parse().ok())
                .collect(),
            has_identity: row.flag(6),
            is_readable: row.flag(7),
            schema_oid: row.parse(8)?,
        })
    };
    connection.query(&sql).await?.iter().map(listed).collect()
}

/// A table as it is now. One that has been dropped has no columns.
pub async fn describe(
    connection: &mut Connection,
    oid: u32,
    schema: &str,
    name: &str,
) -> Result<Definition> {
    let sql = format!(
        "SELECT attname, atttypid, atttypmod, NOT (attnotnull OR typnotnull),
             pg_get_expr(adbin, adrelid), attgenerated <> '',
             format_type(atttypid, atttypmod) || coalesce(
                 (SELECT format(' COLLATE %s.%I', collnamespace::regnamespace, collname)
                     FROM pg_collation WHERE oid = attcollation), ''),
             a.xmin, relfilenode, attnum, relreplident = 'f'
         FROM pg_attribute a JOIN pg_type t ON t.oid = atttypid JOIN pg_class c ON c.oid = attrelid
             LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
         WHERE attrelid = {oid} AND attnum > 0 AND NOT attisdropped ORDER BY attnum"
    );
    let (mut columns, mut has_full_identity) = (Vec::new(), false);
    for row in connection.query(&sql).await? {
        has_full_identity = row.flag(10);
        let data_type = data_type(connection, &columns, row.parse(1)?, row.parse(2)?).await?;
        columns.push(Column {
            number: row.parse(9)?,
            is_nullable: row.flag(3),
            default: row.get(4).map(Into::into),
            is_generated: row.flag(5),
            version: Version {
                type_oid: row.parse(1)?,
                sql_type: row.text(6).into(),
                xmin: row.parse(7)?,
                file: row.parse(8)?,
            },
            ..Column::new(row.text(0), data_type)
        });
    }
    let sql = format!(
        "SELECT indexrelid, attname, indisreplident, indisprimary, NOT indimmediate
         FROM pg_index JOIN pg_class c ON c.oid = indexrelid,
             unnest(indkey) WITH ORDINALITY AS key (number, position), pg_attribute
         WHERE indrelid = {oid} AND {KEY_CONDITION} AND position <= indnkeyatts
             AND (attrelid, attnum) = (indrelid, number)
         ORDER BY {KEY_PREFERENCE}, position"
    );
    let rows = connection.query(&sql).await?;
    let indexes: Vec<_> = rows.chunk_by(|a, b| a.text(0) == b.text(0)).collect();
    let names = |index: Option<&&[Row]>| {
        index
            .into_iter()
            .copied()
            .flatten()
            .map(|row| row.text(1).into())
            .collect()
    };
    let flagged = |column| indexes.iter().find(|index| index[0].flag(column));
    Ok(Definition {
        oid,
        schema: schema.into(),
        name: name.into(),
        columns,
        key: names(indexes.first()),
        identity: names(flagged(2).or(flagged(3))),
        has_full_identity,
        is_key_deferrable: indexes.first().is_some_and(|index| index[0].flag(4)),
    })
}

/// Changes when a table that could be published is created, renamed or dropped.
pub async fn names_digest(connection: &mut Connection) -> Result<String> {
    let sql =
        "SELECT concat(sum(hashtextextended(concat(relnamespace::regnamespace, '.', relname), 0)))
               FROM pg_class WHERE relkind IN ('r', 'p') AND relpersistence = 'p'";
    let rows = connection.query(sql).await?;
    Ok(rows.first().map_or("", |row| row.text(0)).into())
}

/// A table as it was when a change was made. The log has its columns and their types. Their constraints and defaults
/// have to be taken from the catalog, although they may have changed since. The key is still the current one.
pub async fn describe_relation(
    connection: &mut Connection,
    relation: &Relation,
    mut definition: Definition,
) -> Result<Definition> {
    let current = std::mem::take(&mut definition.columns);
    for column in &relation.columns {
        let data_type = data_type(connection, &current, column.type_oid, column.modifier).await?;
        definition
            .columns
            .push(match current.iter().find(|it| it.name == column.name) {
                Some(current) => Column {
                    data_type,
                    ..current.clone()
                },
                None => Column::new(&column.name, data_type),
            });
    }
    Ok(definition)
}

/// Asks the server unless one of the known columns has the type.
async fn data_type(
    connection: &mut Connection,
    known: &[Column],
    oid: u32,
    modifier: i32,
) -> Result<DataType> {
    if let Some(column) = known
        .iter()
        .find(|it| it.data_type.declared == (oid, modifier))
    {
        return Ok(column.data_type.clone());
    }
    // A type that has been dropped since, usually an enum that was replaced, is read as text.
    let mut data_type = DataType {
        declared: (oid, modifier),
        name: "text".into(),
        modifier,
        ..DataType::default()
    };
    let mut oid = oid;
    loop {
        let sql = format!(
            "SELECT CASE WHEN typtype = 'b' OR t.oid < {FIRST_USER_OID} THEN typname END,
                 typtype, typbasetype, typtypmod,
                 typcategory = 'A', typelem, scale(0::money::numeric), enumlabel
             FROM pg_type t LEFT JOIN pg_enum ON enumtypid = t.oid WHERE t.oid = {oid}
                 ORDER BY enumsortorder"
        );
        let rows = connection.query(&sql).await?;
        let Some(row) = rows.first() else {
            return Ok(data_type);
        };
        if row.text(1) == "d" {
            data_type.is_domain = true;
            data_type.is_array_of_domain |= data_type.is_array;
            data_type.modifier = data_type.modifier.max(row.parse(3)?);
            oid = row.parse(2)?;
        } else if row.flag(4) && row.text(0).starts_with('_') && !data_type.is_array {
            data_type.is_array = true;
            oid = row.parse(5)?;
        } else {
            data_type.name = row.text(0).into();
            data_type.is_builtin = oid < FIRST_USER_OID;
            data_type.labels = (row.text(1) == "e").then(|| {
                rows.iter()
                    .filter_map(|row| row.get(7))
                    .map(Into::into)
                    .collect()
            });
            if data_type.name == "money" {
                data_type.modifier = row.parse(6)?;
            }
            return Ok(data_type);
        }
    }
}
