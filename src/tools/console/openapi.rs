//! The API's description in OpenAPI 3.1, made from its endpoints.

use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use crate::endpoint::{Endpoint, Kind};
use crate::error::ApiError;
use klamm_web::{API, END_SESSION, START_SESSION};

pub const PATH: &str = "/openapi.json";

const DESCRIPTION: &str = "The API of Klamm's web console. Callers log in as the broker's users, and can do what their ACLs \
    allow. Numbers that can exceed 2^53, such as offsets, are strings. Later releases may add fields.";

pub fn document(endpoints: &[Endpoint]) -> Value {
    let settings = SchemaSettings::draft2020_12()
        .with(|it| it.definitions_path = "/components/schemas".into());
    let mut inputs = settings.clone().for_deserialize().into_generator();
    let mut outputs = settings.for_serialize().into_generator();
    let error = json!({ "description": "An error.", "content": content(outputs.subschema_for::<ApiError>()) });
    let mut paths = Map::new();
    for endpoint in endpoints {
        let method = if endpoint.kind == Kind::Read {
            "get"
        } else {
            "post"
        };
        let mut operation = input_of(endpoint, &mut inputs);
        let answer = json!({ "description": "The answer.", "content": content((endpoint.output)(&mut outputs)) });
        operation["summary"] = endpoint.summary.into();
        operation["responses"] = json!({ "200": answer, "default": error });
        paths.insert(endpoint.path.into(), json!({ method: operation }));
    }
    for (method, path, status, summary) in [
        (
            "post",
            START_SESSION,
            "204",
            "Exchanges the header Authorization for a cookie, which lasts eight hours at most.",
        ),
        ("post", END_SESSION, "204", "Ends the cookie's session."),
        ("get", PATH, "200", "This description."),
    ] {
        let responses = json!({ status: { "description": "Done." }, "default": error });
        paths.insert(
            path.into(),
            json!({ method: { "summary": summary, "responses": responses } }),
        );
    }
    let mut schemas = inputs.take_definitions(true);
    schemas.extend(outputs.take_definitions(true));
    json!({
        "openapi": "3.1.0",
        "info": { "title": "Klamm", "version": "1", "description": DESCRIPTION },
        "servers": [{ "url": API }],
        "security": [{}, { "password": [] }, { "token": [] }, { "certificate": [] }],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": {
                "password": { "type": "http", "scheme": "basic" },
                "token": { "type": "http", "scheme": "bearer" },
                "certificate": { "type": "mutualTLS" },
            },
        },
    })
}

fn input_of(endpoint: &Endpoint, generator: &mut SchemaGenerator) -> Value {
    let schema = Value::from((endpoint.input)(generator));
    let body = json!({ "required": true, "content": content(schema.clone()) });
    match endpoint.kind {
        Kind::Search => json!({ "requestBody": body }),
        Kind::Change => {
            let dry_run = json!({ "type": "boolean", "description": "Change nothing, and only return the command." });
            json!({ "requestBody": body, "parameters": [parameter("dry_run", &dry_run, false)] })
        }
        Kind::Read => {
            let is_required = |name: &str| {
                schema["required"]
                    .as_array()
                    .is_some_and(|all| all.contains(&name.into()))
            };
            let properties = schema["properties"].as_object().into_iter().flatten();
            let parameters = properties.map(|(name, it)| parameter(name, it, is_required(name)));
            json!({ "parameters": Vec::from_iter(parameters) })
        }
    }
}

fn parameter(name: &str, schema: &Value, is_required: bool) -> Value {
    json!({ "name": name, "in": "query", "required": is_required, "schema": schema })
}

fn content(schema: impl Into<Value>) -> Value {
    json!({ "application/json": { "schema": schema.into() } })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The page's type checker and the tests of the API read that file.
    #[test]
    fn the_published_description_is_that_of_the_endpoints() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../docs/reference/openapi.json"
        );
        let current = format!("{:#}\n", document(&crate::api::endpoints()));
        if std::env::var_os("KLAMM_UPDATE_DOCS").is_some() {
            std::fs::write(path, &current).unwrap();
        }
        let is_current = std::fs::read_to_string(path).unwrap() == current;
        assert!(
            is_current,
            "run KLAMM_UPDATE_DOCS=1 cargo test --package klamm-console"
        );
    }
}
