//! Turns records into rows, whatever their format.

mod avro;
mod bounds;
mod connect;
mod decoder;
mod drift;
mod infer;
mod json;
mod json_schema;
mod latest;
mod layout;
mod logical;
mod markers;
mod plain;
mod protobuf;
mod schemas;
mod shape;
mod source;
#[cfg(test)]
mod tests;
mod writers;

use klamm_sql_data::Type;

pub use bounds::Bounds;
pub use connect::{PAYLOAD, SCHEMA};
pub use decoder::{Decoder, unframe};
pub use drift::{Drift, NewFields, Proposal};
pub use infer::Sample;
pub use json::without_quotes;
pub use latest::{Versions, announces_deletes};
pub use layout::{AFTER, Layout};
pub use markers::{ORIGINAL_NAME, SQL_TYPE, STREAM_NAMESPACE, TABLE_NAMESPACE};
pub use plain::{Format, Formats};
pub use schemas::Schemas;
pub use source::{Envelopes, Metadata, Source, WrittenBy};

/// A type that is nested deeper is JSON text.
const DEPTH_MAX: usize = 16;
/// The most fields of a struct from a sample, and ten times as many in a whole type. A schema that uses each of its types twice
/// would otherwise grow exponentially.
const FIELDS_MAX: usize = 1000;

/// The named types around the one that is being translated.
struct Nesting<Id> {
    path: Vec<Id>,
    types: usize,
}

impl<Id: PartialEq> Nesting<Id> {
    fn new() -> Self {
        Nesting {
            path: Vec::new(),
            types: 0,
        }
    }

    /// Translates a type that has parts, unless it is recursive or beyond the limits.
    fn enter(&mut self, id: Id, translate: impl FnOnce(&mut Self) -> Type) -> Type {
        if self.path.contains(&id) || self.path.len() == DEPTH_MAX || self.types == 10 * FIELDS_MAX
        {
            return Type::Text;
        }
        self.types += 1;
        self.path.push(id);
        let kind = translate(self);
        self.path.pop();
        kind
    }
}
