//! Lists the registry's subjects and their versions, and registers and deletes schemas.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::values::{Listing, Named, Page, containing};
use crate::call::{Call, Changed};
use crate::error::{ApiError, Result};
use klamm_inspect::commands::Command;
use klamm_model::plural;
use klamm_rest::{Request, Transport};
use klamm_serdes::{NewSchema, SchemaReference, SchemaType, SerdesError};

const VERSIONS_MAX: usize = 50;
const REFERRERS_MAX: usize = 5;
/// The registry's error code for the deletion of a schema that another one references.
const REFERENCED: u32 = 42206;

/// A subject with its latest version.
#[derive(Serialize, JsonSchema)]
pub struct SubjectSummary {
    name: String,
    /// `AVRO`, `JSON` or `PROTOBUF`.
    format: String,
    version: u32,
    id: u32,
}

pub async fn list(call: &Call, input: Listing) -> Result<Page<SubjectSummary>> {
    let (mut subjects, is_found) = (call.registry().list().await?, containing(&input.search));
    subjects.retain(|it| is_found(&it.subject));
    let page = Page::of(subjects, input.offset, input.limit);
    Ok(page.map(Default::default(), |latest| SubjectSummary {
        name: latest.subject,
        format: latest.schema_type,
        version: latest.version,
        id: latest.id,
    }))
}

#[derive(Serialize, JsonSchema)]
pub struct SubjectDetails {
    /// What a new version must be compatible with, such as `BACKWARD`. Null for a caller who may not know.
    compatibility: Option<String>,
    /// The last 50, the oldest first.
    versions: Vec<Version>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Version {
    version: u32,
    id: u32,
    #[serde(rename(deserialize = "schemaType"), default = "avro")]
    format: String,
    schema: String,
    #[serde(default)]
    references: Vec<Reference>,
}

fn avro() -> String {
    SchemaType::Avro.name().to_owned()
}

/// A registered schema that another one uses.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
struct Reference {
    name: String,
    subject: String,
    version: i32,
}

pub async fn describe(call: &Call, Named { name }: Named) -> Result<SubjectDetails> {
    let registry = call.registry_api();
    let numbers: Vec<u32> = registry
        .send(Request::get(&["subjects", &name, "versions"], ""))
        .await?
        .json()?;
    let mut versions = Vec::new();
    for number in &numbers[numbers.len().saturating_sub(VERSIONS_MAX)..] {
        let request = Request::get(&["subjects", &name, "versions", &number.to_string()], "");
        versions.extend(registry.send(request).await?.found::<Version>()?);
    }
    let config = registry
        .send(Request::get(&["config", &name], "defaultToGlobal=true"))
        .await?;
    let config = config.found::<serde_json::Value>()?.unwrap_or_default();
    Ok(SubjectDetails {
        compatibility: config["compatibilityLevel"].as_str().map(str::to_owned),
        versions,
    })
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RegisterSchema {
    /// The subject's.
    name: String,
    /// `AVRO`, `JSON` or `PROTOBUF`.
    format: String,
    schema: String,
    #[serde(default)]
    references: Vec<Reference>,
}

pub async fn register(call: &Call, input: RegisterSchema) -> Result<Changed> {
    let formats = [SchemaType::Avro, SchemaType::Json, SchemaType::Protobuf];
    let format = formats
        .into_iter()
        .find(|it| it.name().eq_ignore_ascii_case(&input.format));
    let format =
        format.ok_or_else(|| ApiError::invalid("The format must be AVRO, JSON or PROTOBUF"))?;
    let references = input
        .references
        .iter()
        .map(|it| format!("{}={}:{}", it.name, it.subject, it.version));
    let command = (Command::new("schema register")
        .operand(&input.name)
        .operand("/dev/stdin"))
    .options("--type", [format.name().to_lowercase()])
    .options("--reference", references)
    .input(&input.schema);
    let mut schema = NewSchema::new(format, input.schema);
    let references = input.references.into_iter().map(|it| SchemaReference {
        name: it.name,
        subject: it.subject,
        version: it.version,
    });
    schema.references = references.collect();
    let registry = call.registry();
    if call.is_dry_run {
        match registry.check(&input.name, &schema).await {
            Ok(checked) if !checked.is_compatible => {
                let reasons = checked.reasons().join("; ");
                return Err(ApiError::conflict(format!(
                    "The subject doesn't accept it: {reasons}"
                )));
            }
            // A subject's first version has nothing to be compatible with.
            Ok(_) | Err(SerdesError::UnknownSubject(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let register = async {
        let id = match registry.register(&input.name, &schema).await {
            Err(error @ SerdesError::Refused(409, _)) => {
                return Err(ApiError::conflict(error.to_string()));
            }
            registered => registered?,
        };
        Ok(vec![format!("Registered the schema with id {id}.")])
    };
    call.change(command, register).await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetCompatibility {
    /// The subject's.
    name: String,
    /// Such as `BACKWARD` or `NONE`.
    level: String,
}

pub async fn set_compatibility(
    call: &Call,
    SetCompatibility { name, level }: SetCompatibility,
) -> Result<Changed> {
    let command = Command::new("schema compatibility")
        .operand(&name)
        .operand(&level);
    let set = async {
        call.registry().set_compatibility(&name, &level).await?;
        Ok(vec![format!("The compatibility of {name} is {level}.")])
    };
    call.change(command, set).await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteSchema {
    /// The subject's.
    name: String,
    /// By default all.
    version: Option<u32>,
}

pub async fn delete(call: &Call, DeleteSchema { name, version }: DeleteSchema) -> Result<Changed> {
    let command = Command::new("schema delete").operand(&name);
    let command = version.iter().fold(command, Command::operand);
    let delete = async {
        match call.registry().delete(&name, version).await {
            Err(SerdesError::Refused(REFERENCED, refusal)) => {
                let explained = with_referrers(call, &name, &refusal).await;
                Err(ApiError::conflict(explained.unwrap_or(refusal)))
            }
            deleted => {
                let versions = plural(deleted?.len(), "version");
                Ok(vec![format!("Deleted {versions} of {name}.")])
            }
        }
    };
    call.change(command, delete).await
}

/// The registry's refusal names only the referenced version. `None` if the caller may not see what references it.
async fn with_referrers(call: &Call, subject: &str, refusal: &str) -> Option<String> {
    let version = refusal.rsplit_once("version=")?.1.strip_suffix("}.")?;
    let list = async |path: &[&str]| {
        let answer = call.registry_api().send(Request::get(path, "")).await;
        answer.ok()?.json::<Vec<serde_json::Value>>().ok()
    };
    let ids = list(&["subjects", subject, "versions", version, "referencedby"]).await?;
    let mut referrers = Vec::new();
    for id in ids.iter().take(REFERRERS_MAX) {
        for it in list(&["schemas", "ids", &id.to_string(), "versions"]).await? {
            referrers.push(format!(
                "version {} of {}",
                it["version"],
                it["subject"].as_str()?
            ));
        }
    }
    let referrers = (!referrers.is_empty()).then(|| referrers.join(", "))?;
    Some(format!(
        "Nothing was deleted. First delete the schemas that reference version {version}, such as {referrers}"
    ))
}
