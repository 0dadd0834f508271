//! Describes the changes of the registry for the audit.

use klamm_registry::{Answer, Deleted, Page, Registry, Request, SubjectVersion, VersionId};
use klamm_security::audit::ChangeEvent;
use serde_json::{Map, Value, json};

/// `answer` is the one that the request gets if the change succeeds, and `registry` the state before it.
pub fn describe(registry: &Registry, request: &Request, answer: &Answer) -> ChangeEvent {
    let read = |request| {
        registry
            .decide(&request)
            .map_or(Value::Null, |it| body(&it.answer))
    };
    let versions = |subject: &str| json!({ "versions": read(list_versions(subject)) });
    let config = |subject: &String| {
        let (subject, or_default) = (subject.clone(), false);
        let config = read(Request::GetConfig {
            subject,
            or_default,
        });
        config.as_object().map(settings)
    };
    let mode = |subject: &String| {
        let (subject, or_default) = (subject.clone(), false);
        read(Request::GetMode {
            subject,
            or_default,
        })
    };
    let event = ChangeEvent::new;
    match request {
        Request::Register { subject, .. }
        | Request::ChangeTags {
            version: SubjectVersion { subject, .. },
            ..
        } => {
            let details = json!({ "subject": subject, "id": body(answer)["id"] });
            event("register_schema", details).replacing(versions(subject))
        }
        Request::DeleteSubject { subject, permanent } => {
            let details = json!({ "subject": subject, "permanent": permanent });
            event("delete_subject", details).replacing(versions(subject))
        }
        Request::DeleteVersion { version, permanent } => {
            let (subject, number) = match version.version {
                VersionId::Number(number) => (&version.subject, number.into()),
                VersionId::Latest => (&version.subject, body(answer)),
            };
            let details = json!({ "subject": subject, "version": number, "permanent": permanent });
            event("delete_schema", details).replacing(versions(subject))
        }
        Request::DeleteContext { context } => {
            event("delete_schema_context", json!({ "context": context }))
        }
        Request::SetConfig { subject, changes } => {
            let details = json!({ "subject": subject, "set": settings(changes) });
            event("set_schema_config", details).replacing(config(subject))
        }
        Request::DeleteConfig { subject } => {
            event("delete_schema_config", json!({ "subject": subject })).replacing(config(subject))
        }
        Request::SetMode {
            subject, mode: new, ..
        } => {
            let details = json!({ "subject": subject, "mode": new });
            event("set_schema_mode", details).replacing(mode(subject))
        }
        Request::DeleteMode { subject, recursive } => {
            let details = json!({ "subject": subject, "recursive": recursive });
            event("delete_schema_mode", details).replacing(mode(subject))
        }
        _ => event("change_schemas", Value::Null),
    }
}

fn list_versions(subject: &str) -> Request {
    Request::ListVersions {
        subject: subject.to_owned(),
        deleted: Deleted::Without,
        deleted_as_negative: false,
        page: Page {
            offset: 0,
            limit: usize::MAX,
        },
    }
}

fn body(answer: &Answer) -> Value {
    serde_json::from_slice(&answer.body).unwrap_or_default()
}

/// Rules and metadata are only named, since their parameters may be secrets.
fn settings(config: &Map<String, Value>) -> Value {
    let shown = |value: &Value| match value {
        Value::Array(_) | Value::Object(_) => "(hidden)".into(),
        plain => plain.clone(),
    };
    let settings = config.iter();
    settings
        .map(|(name, value)| (name.clone(), shown(value)))
        .collect()
}
