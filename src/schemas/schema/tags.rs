//! The tags of records and fields, which Confluent's tools write into a schema's text, such as `PII`.
//!
//! Each format has a function `visit_tags`, which shows a [`Visitor`] all that can have tags, and returns the text with
//! the tags that the visitor has given.

use indexmap::{IndexMap, IndexSet};
use serde::{Deserialize, Serialize};

use crate::{Schema, SchemaError};

/// Avro and JSON Schema have the tags in this property.
pub(crate) const PROPERTY: &str = "confluent:tags";

/// Nothing inside an entity with a longer path has tags. All paths together could otherwise have gigabytes.
pub(crate) const PATH_BYTES_MAX: usize = 2048;

/// Gets the ways to name one entity, the usual one first, and its tags. Returns its new tags if they change.
pub(crate) type Visitor<'a> = &'a mut dyn FnMut(&[Entity], &[String]) -> Option<Vec<String>>;

/// What can have tags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum EntityType {
    /// An Avro record, a Protobuf message or a JSON object.
    #[serde(rename = "sr_record", alias = "SR_RECORD")]
    Record,
    /// A field of one.
    #[serde(rename = "sr_field", alias = "SR_FIELD")]
    Field,
}

/// A record or a field of a schema.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entity {
    /// Such as `shop.Order.id` in Avro, `Order.id` in Protobuf and `object.id` in JSON Schema.
    pub entity_path: String,
    /// See [`EntityType`].
    pub entity_type: EntityType,
}

/// Tags of one entity, as in Confluent's REST API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SchemaTags {
    /// What has them.
    pub schema_entity: Entity,
    /// Their names.
    pub tags: Vec<String>,
}

impl Entity {
    pub(crate) fn record(path: &str) -> Entity {
        Entity {
            entity_path: path.to_owned(),
            entity_type: EntityType::Record,
        }
    }

    pub(crate) fn field(record: &str, name: &str) -> Entity {
        Entity {
            entity_path: format!("{record}.{name}"),
            entity_type: EntityType::Field,
        }
    }

    /// A path may begin with a dot.
    fn normalized(&self) -> Entity {
        let path = &self.entity_path;
        Entity {
            entity_path: path.strip_prefix('.').unwrap_or(path).to_owned(),
            ..*self
        }
    }
}

#[derive(Default)]
struct Change<'a> {
    add: Vec<&'a String>,
    remove: IndexSet<&'a String>,
}

impl Schema {
    /// The entities of its own text that have tags.
    pub fn tags(&self) -> Vec<SchemaTags> {
        let mut found = Vec::new();
        self.visit_tags(&mut |entities, tags| {
            if !tags.is_empty() {
                found.push(SchemaTags {
                    schema_entity: entities[0].clone(),
                    tags: tags.to_vec(),
                });
            }
            None
        });
        found
    }

    /// Its text after some tags are added, and then others removed. An entity that it doesn't have is an error.
    pub fn text_with_tags(
        &self,
        add: &[SchemaTags],
        remove: &[SchemaTags],
    ) -> Result<String, SchemaError> {
        let mut changes: IndexMap<Entity, Change> = IndexMap::new();
        for it in add {
            let change = changes.entry(it.schema_entity.normalized()).or_default();
            change.add.extend(&it.tags);
        }
        for it in remove {
            let change = changes.entry(it.schema_entity.normalized()).or_default();
            change.remove.extend(&it.tags);
        }
        let text = self.visit_tags(&mut |entities, before| {
            let own = Vec::from_iter(entities.iter().filter_map(|it| changes.swap_remove(it)));
            let mut tags: IndexSet<&String> = before.iter().collect();
            tags.extend(own.iter().flat_map(|change| &change.add));
            tags.retain(|tag| !own.iter().any(|change| change.remove.contains(tag)));
            (!tags.iter().copied().eq(before)).then(|| tags.into_iter().cloned().collect())
        });
        let Some((entity, _)) = changes.first() else {
            return Ok(text);
        };
        let message = match entity.entity_type {
            EntityType::Record => "the schema has no such record",
            EntityType::Field => "the schema has no such field",
        };
        Err(SchemaError::new(message, &entity.entity_path))
    }

    fn visit_tags(&self, visitor: Visitor) -> String {
        match self {
            Schema::Avro(schema) => schema.visit_tags(visitor),
            Schema::Json(schema) => schema.visit_tags(visitor),
            Schema::Protobuf(schema) => schema.visit_tags(visitor),
        }
    }
}
