//! Fields that a subject keeps free, in the property `confluent:reserved` of its metadata.

use klamm_schema::Schema;
use serde_json::Value;

use super::draft::Draft;
use crate::content::Content;
use crate::state::Version;

/// The conflicts of a new schema: it uses a reserved field, or no longer reserves one that the latest version does.
pub(super) fn conflicts(draft: &Draft, latest: Option<&Version>) -> Vec<String> {
    let new = reserved(&draft.content);
    let old = latest
        .map(|latest| reserved(&latest.content))
        .unwrap_or_default();
    let removed = old.iter().filter(|name| !new.contains(name));
    let removed = removed.map(|name| {
        let message = format!("The field {name} is no longer reserved");
        describe("RESERVED_FIELD_REMOVED", &message)
    });
    let fields = match new.is_empty() {
        true => Vec::new(),
        false => fields(draft),
    };
    let used = new
        .iter()
        .filter(|name| fields.iter().any(|field| field == *name));
    let used = used.map(|name| {
        let message = format!("The schema has the field {name}, which is reserved");
        describe("FIELD_CONFLICTS_WITH_RESERVED_FIELD", &message)
    });
    removed.chain(used).collect()
}

fn describe(kind: &str, message: &str) -> String {
    format!("{{errorType:'{kind}', description:'{message}'}}")
}

fn reserved(content: &Content) -> Vec<&str> {
    let metadata = content.metadata.as_ref();
    let names = metadata.and_then(|metadata| metadata.properties.get("confluent:reserved"));
    let names = names.into_iter().flat_map(|names| names.split(','));
    names
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .collect()
}

/// The names of the outermost fields.
fn fields(draft: &Draft) -> Vec<String> {
    let read = || serde_json::from_str::<Value>(&draft.content.text).unwrap_or_default();
    match &*draft.schema {
        Schema::Avro(_) => {
            let schema = read();
            let fields = schema["fields"].as_array().into_iter().flatten();
            let names = fields.filter_map(|field| field["name"].as_str());
            names.map(str::to_owned).collect()
        }
        Schema::Json(_) => {
            let schema = read();
            let properties = schema["properties"].as_object().into_iter().flatten();
            properties.map(|(name, _)| name.clone()).collect()
        }
        Schema::Protobuf(schema) => {
            let first = schema.file().messages().next();
            let fields = first.iter().flat_map(|message| message.fields());
            fields.map(|field| field.name().to_owned()).collect()
        }
    }
}
