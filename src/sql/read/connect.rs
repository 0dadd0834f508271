//! Kafka Connect's schemas as columns. They say what the numbers and the base64 in a connector's JSON mean.

use klamm_connect::{Schema, Type as Stored};
use klamm_converters::is_special;
use klamm_sql_data::{Field, Type};

use super::{DEPTH_MAX, logical};

/// The member of JsonConverter's envelope that describes the data.
pub const SCHEMA: &str = "schema";
/// The member of JsonConverter's envelope that has the data.
pub const PAYLOAD: &str = "payload";

pub fn field_of(name: &str, schema: &Schema) -> Field {
    translate(name, schema, 0)
}

fn translate(name: &str, schema: &Schema, depth: usize) -> Field {
    let inner = |name, schema| translate(name, schema, depth + 1);
    let stored = match schema.kind() {
        Stored::Boolean => Type::Boolean,
        Stored::Int8 | Stored::Int16 | Stored::Int32 | Stored::Int64 => Type::Bigint,
        Stored::Float32 | Stored::Float64 => Type::Double,
        Stored::Bytes => Type::Bytes,
        Stored::String => Type::Text,
        _ if depth == DEPTH_MAX || is_special(schema) => Type::Text,
        Stored::Array(items) => Type::List(inner("", items).kind.into()),
        Stored::Map(_, values) => Type::Map(inner("", values).kind.into()),
        Stored::Struct(fields) => {
            Type::of_fields(fields.iter().map(|it| inner(&it.name, &it.schema)))
        }
    };
    logical::field(name, stored, schema.meaning())
}

/// The schema of a whole envelope.
pub fn envelope_of(payload: Schema) -> Schema {
    Schema::of_struct([klamm_connect::Field::new(PAYLOAD, payload)])
}
