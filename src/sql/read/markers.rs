//! The names by which a continuous query's schema tells its readers what the format can't express.

/// The namespace of a table's records. It tells queries that the topic is read as its latest values.
pub const TABLE_NAMESPACE: &str = "klamm.sql.table.";
/// The namespace of a stream's records.
pub const STREAM_NAMESPACE: &str = "klamm.sql.stream.";
/// The property with a column's name, if Avro doesn't allow that.
pub const ORIGINAL_NAME: &str = "klamm.sql.name";
/// The keyword with a [`Type`](klamm_sql_data::Type) that JSON Schema or Avro lacks. A timestamp with it is a local time.
pub const SQL_TYPE: &str = "klamm.sql.type";

/// Whether a record of this name is a continuous query's result.
pub fn is_result(record_name: &str) -> bool {
    record_name.starts_with(STREAM_NAMESPACE) || record_name.starts_with(TABLE_NAMESPACE)
}
