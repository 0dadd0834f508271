//! How large values and schemas are, for the limits of converters and caches.

use super::{Schema, Type, Value};

/// What a schema, and each of its fields and parameters, takes besides its texts.
const SCHEMA_BYTES: usize = 200;
const MEMBER_BYTES: usize = 64;

impl Value {
    /// Roughly the bytes that it takes in memory or, if that is more, as text with the names of its fields.
    pub fn footprint(&self) -> usize {
        let content = match self {
            Value::String(text) => text.len(),
            Value::Bytes(bytes) => bytes.len(),
            Value::Decimal(it) => {
                it.unscaled().bits() as usize / 3 + it.scale().unsigned_abs() as usize
            }
            Value::Array(items) => items.iter().map(Value::footprint).sum(),
            Value::Map(entries) => {
                let entry = |(key, value): &(Value, Value)| key.footprint() + value.footprint();
                entries.iter().map(entry).sum()
            }
            Value::Struct(it) => it
                .fields()
                .map(|(field, value)| field.name.len() + value.footprint())
                .sum(),
            _ => 0,
        };
        size_of::<Value>() + content
    }
}

impl Schema {
    /// Roughly the bytes that it takes in memory.
    pub fn footprint(&self) -> usize {
        let parts = match self.kind() {
            Type::Array(items) => items.footprint(),
            Type::Map(keys, values) => keys.footprint() + values.footprint(),
            _ => self.fields().iter().map(|it| it.schema.footprint()).sum(),
        };
        self.own_footprint() + parts
    }

    /// Like [`Schema::footprint`], without the schemas within it.
    pub fn own_footprint(&self) -> usize {
        let fields = self.fields().iter().map(|field| field.name.len());
        let parameters = self
            .parameters()
            .map(|(name, value)| name.len() + value.len());
        let members = fields.chain(parameters).map(|bytes| MEMBER_BYTES + bytes);
        let texts = self.name().into_iter().chain(self.doc()).map(str::len);
        SCHEMA_BYTES
            + members.chain(texts).sum::<usize>()
            + self.default().map_or(0, Value::footprint)
    }
}
