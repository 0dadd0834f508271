//! The schemas that all tables share.

use klamm_connect::{Field, Schema, Type};

use super::super::options::Options;
use super::super::types::enumeration;

const SNAPSHOT_MARKERS: &str =
    "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental";

pub struct Schemas {
    pub source: Schema,
    /// The field `transaction` of an event.
    pub block: Schema,
    /// An element of a transaction's `data_collections`.
    pub collection: Schema,
    pub transaction_key: Schema,
    pub transaction: Schema,
    pub heartbeat_key: Schema,
    pub heartbeat: Schema,
    pub message_key: Schema,
    pub message: Schema,
    pub message_envelope: Schema,
}

fn required(name: &'static str, kind: Type) -> Field {
    Field::new(name, Schema::of(kind))
}

fn optional(name: &'static str, kind: Type) -> Field {
    Field::new(name, Schema::of(kind).optional())
}

fn named(name: &str, fields: Vec<Field>) -> Schema {
    Schema::of_struct(fields).with_name(name).with_version(1)
}

impl Schemas {
    pub fn new(options: &Options) -> Schemas {
        use Type::{Int64, String};
        let source = source();
        let block = vec![
            required("id", String),
            required("total_order", Int64),
            required("data_collection_order", Int64),
        ];
        let block = named("event.block", block).optional();
        let collection = vec![
            required("data_collection", String),
            required("event_count", Int64),
        ];
        let collection = named("event.collection", collection).optional();
        let transaction = vec![
            required("status", String),
            required("id", String),
            optional("event_count", Int64),
            optional("data_collections", Type::Array(collection.clone())),
            required("ts_ms", Int64),
        ];
        let content = Field::new("content", options.modes.binary.schema().optional());
        let message = named(
            "io.debezium.connector.postgresql.Message",
            vec![optional("prefix", String), content],
        );
        let message_envelope = vec![
            required("op", String),
            optional("ts_ms", Int64),
            Field::new("source", source.clone()),
            Field::new("transaction", block.clone()),
            Field::new("message", message.clone()),
        ];
        Schemas {
            transaction_key: named(
                "io.debezium.connector.common.TransactionMetadataKey",
                vec![required("id", String)],
            ),
            transaction: named(
                "io.debezium.connector.common.TransactionMetadataValue",
                transaction,
            ),
            heartbeat_key: named(
                "io.debezium.connector.common.ServerNameKey",
                vec![required("serverName", String)],
            ),
            heartbeat: named(
                "io.debezium.connector.common.Heartbeat",
                vec![required("ts_ms", Int64)],
            ),
            message_key: named(
                "io.debezium.connector.postgresql.MessageKey",
                vec![optional("prefix", String)],
            ),
            message_envelope: named(
                "io.debezium.connector.postgresql.MessageValue",
                message_envelope,
            ),
            source,
            block,
            collection,
            message,
        }
    }

    /// The schema of a table's events.
    pub fn envelope(&self, name: String, row: &Schema) -> Schema {
        let fields = vec![
            Field::new("before", row.clone()),
            Field::new("after", row.clone()),
            Field::new("source", self.source.clone()),
            Field::new("transaction", self.block.clone()),
            required("op", Type::String),
            optional("ts_ms", Type::Int64),
            optional("ts_us", Type::Int64),
            optional("ts_ns", Type::Int64),
        ];
        named(&name, fields).with_version(2)
    }
}

fn source() -> Schema {
    use Type::{Int64, String};
    let fields = vec![
        required("version", String),
        required("connector", String),
        required("name", String),
        required("ts_ms", Int64),
        Field::new(
            "snapshot",
            enumeration(SNAPSHOT_MARKERS)
                .optional()
                .with_default("false"),
        ),
        required("db", String),
        optional("sequence", String),
        optional("ts_us", Int64),
        optional("ts_ns", Int64),
        required("schema", String),
        required("table", String),
        optional("txId", Int64),
        optional("lsn", Int64),
        optional("xmin", Int64),
        optional("origin", String),
        optional("origin_lsn", Int64),
    ];
    named("io.debezium.connector.postgresql.Source", fields)
}
