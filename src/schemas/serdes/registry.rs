//! A client of a schema registry: lists, registers, checks and deletes schemas.

mod source;

use std::sync::Arc;

use klamm_rest::{Endpoint, Login, Request, Response, RestError, Transport};
use klamm_schema::SchemaType;
use klamm_transport::ClientTls;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::SerdesError;

/// How many schemas, with their texts, are requested at once.
const PAGE: usize = 100;

/// A client of any registry with Confluent's REST API. It connects for each request, on one of tokio's blocking
/// threads, and never repeats one.
#[derive(Clone)]
pub struct RegistryClient {
    endpoint: Endpoint,
    /// Replaces the endpoint.
    transport: Option<Arc<dyn Transport>>,
    normalizes: bool,
}

/// A schema to register or check.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewSchema {
    /// Its format.
    pub schema_type: SchemaType,
    /// Its source text.
    pub text: String,
    /// The registered schemas that it uses.
    pub references: Vec<SchemaReference>,
}

impl NewSchema {
    /// A schema without references.
    pub fn new(schema_type: SchemaType, text: impl Into<String>) -> NewSchema {
        NewSchema {
            schema_type,
            text: text.into(),
            references: Vec::new(),
        }
    }

    fn body(&self) -> String {
        let (text, references) = (&self.text, &self.references);
        let schema_type = self.schema_type.name();
        json!({ "schema": text, "schemaType": schema_type, "references": references }).to_string()
    }
}

/// A registered schema that another one uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaReference {
    /// The path of the import, the full name of the Avro type, or the URL in `$ref`.
    pub name: String,
    /// The subject under which it is registered.
    pub subject: String,
    /// Its version there, or [`SchemaReference::LATEST`].
    pub version: i32,
}

impl SchemaReference {
    /// The registry replaces this version with the number of the latest.
    pub const LATEST: i32 = -1;
}

/// A version of a subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct SubjectVersion {
    /// The subject's name.
    pub subject: String,
    /// Versions count from 1.
    pub version: u32,
    /// The id by which records name the schema.
    pub id: u32,
    /// `AVRO`, `JSON` or `PROTOBUF`. Other registries may have more.
    #[serde(default = "avro")]
    pub schema_type: String,
    /// The schema's text.
    pub schema: String,
    /// The registered schemas that it uses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<SchemaReference>,
    #[serde(default, skip_serializing)]
    rule_set: Option<serde_json::Value>,
    #[serde(default, skip_serializing)]
    metadata: Option<serde_json::Value>,
}

impl SubjectVersion {
    /// Whether it is part of a data contract, which has more than the schema's text.
    pub fn has_rules_or_metadata(&self) -> bool {
        self.rule_set.is_some() || self.metadata.is_some()
    }
}

fn avro() -> String {
    SchemaType::Avro.name().into()
}

/// The result of [`RegistryClient::check`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Compatibility {
    /// Whether the schema can be registered as the next version.
    pub is_compatible: bool,
    /// The registry's reasons.
    #[serde(default)]
    pub messages: Vec<String>,
}

impl Compatibility {
    /// The messages as sentences, without those that only repeat the context.
    pub fn reasons(&self) -> Vec<&str> {
        let reasons = self
            .messages
            .iter()
            .map(|message| crate::incompatibility::reasons(message));
        reasons.flatten().collect()
    }
}

impl From<Endpoint> for RegistryClient {
    fn from(endpoint: Endpoint) -> RegistryClient {
        RegistryClient {
            endpoint,
            transport: None,
            normalizes: false,
        }
    }
}

impl RegistryClient {
    /// Takes one or more URLs, separated by commas. Each request goes to the first that answers.
    pub fn new(addresses: &str) -> RegistryClient {
        let endpoint = Endpoint {
            addresses: addresses.to_owned(),
            ..Endpoint::default()
        };
        endpoint.into()
    }

    /// Sends its requests through the transport, which is also responsible for TLS and the login.
    pub fn over(transport: Arc<dyn Transport>) -> RegistryClient {
        RegistryClient {
            transport: Some(transport),
            ..Endpoint::default().into()
        }
    }

    /// Has the registry normalise the schemas that are registered or looked up.
    pub fn with_normalization(mut self) -> RegistryClient {
        self.normalizes = true;
        self
    }

    /// Uses these certificates instead of the system's, and `https://` for addresses without a scheme.
    pub fn with_tls(mut self, tls: ClientTls) -> RegistryClient {
        self.endpoint.tls = Some(tls);
        self
    }

    /// Authenticates each request.
    pub fn with_login(mut self, login: Login) -> RegistryClient {
        self.endpoint.login = Some(login);
        self
    }

    /// Also sends a password to `http://`, where anyone who can read the traffic can read it. A token is never sent there.
    pub fn with_plain_without_tls(mut self) -> RegistryClient {
        self.endpoint.plain_without_tls = true;
        self
    }

    /// The latest version of each subject.
    pub async fn list(&self) -> Result<Vec<SubjectVersion>, SerdesError> {
        self.list_with("").await
    }

    /// Like [`RegistryClient::list`], with the subjects of other contexts than the default.
    pub async fn list_all_contexts(&self) -> Result<Vec<SubjectVersion>, SerdesError> {
        self.list_with("&subjectPrefix=:*:").await
    }

    async fn list_with(&self, filter: &str) -> Result<Vec<SubjectVersion>, SerdesError> {
        let mut all = Vec::new();
        loop {
            let query = format!("latestOnly=true&offset={}&limit={PAGE}{filter}", all.len());
            let request = Request::get(&["schemas"], &query);
            let page: Vec<SubjectVersion> = self.send(request).await?.json()?;
            if page.is_empty() {
                return Ok(all);
            }
            all.extend(page);
        }
    }

    /// The numbers of a subject's versions, in ascending order. An unknown subject has none.
    pub async fn versions(&self, subject: &str) -> Result<Vec<u32>, SerdesError> {
        let request = Request::get(&["subjects", subject, "versions"], "");
        Ok(self.send(request).await?.found()?.unwrap_or_default())
    }

    /// The id of the cluster in which the registry keeps its schemas, if it tells that.
    pub async fn cluster_id(&self) -> Result<Option<String>, SerdesError> {
        let request = Request::get(&["v1", "metadata", "id"], "");
        let answer: Option<serde_json::Value> = self.send(request).await?.found()?;
        let id = |answer: serde_json::Value| {
            Some(
                answer["scope"]["clusters"]["kafka-cluster"]
                    .as_str()?
                    .to_owned(),
            )
        };
        Ok(answer.and_then(id))
    }

    /// A version of a subject, or its latest.
    pub async fn get(
        &self,
        subject: &str,
        version: Option<u32>,
    ) -> Result<SubjectVersion, SerdesError> {
        let request = get_version(subject, version, "");
        Ok(self.send(request).await?.json()?)
    }

    /// Registers the schema as the subject's next version, unless the subject has it already. Returns its id.
    pub async fn register(&self, subject: &str, schema: &NewSchema) -> Result<u32, SerdesError> {
        self.post_for_id(&["subjects", subject, "versions"], schema)
            .await
    }

    /// The id of a schema that the subject has. Fails if it doesn't have it.
    pub async fn look_up(&self, subject: &str, schema: &NewSchema) -> Result<u32, SerdesError> {
        self.post_for_id(&["subjects", subject], schema).await
    }

    async fn post_for_id(&self, path: &[&str], schema: &NewSchema) -> Result<u32, SerdesError> {
        #[derive(Deserialize)]
        struct Registered {
            id: u32,
        }
        let query = if self.normalizes {
            "normalize=true"
        } else {
            ""
        };
        let request = Request::post(path, query, schema.body());
        Ok(self.send(request).await?.json::<Registered>()?.id)
    }

    /// The version under which the subject has the schema with this id, even if it was deleted.
    pub async fn version_of(&self, subject: &str, id: u32) -> Result<Option<u32>, SerdesError> {
        #[derive(Deserialize)]
        struct Use {
            subject: String,
            version: u32,
        }
        let request = Request::get(
            &["schemas", "ids", &id.to_string(), "versions"],
            "deleted=true",
        );
        let uses: Option<Vec<Use>> = self.send(request).await?.found()?;
        let in_subject = uses
            .into_iter()
            .flatten()
            .filter(|it| it.subject == subject);
        Ok(in_subject.map(|it| it.version).max())
    }

    /// Compares the schema with the subject's versions. Fails if there is no such subject, which the registry itself
    /// would report as compatible.
    pub async fn check(
        &self,
        subject: &str,
        schema: &NewSchema,
    ) -> Result<Compatibility, SerdesError> {
        let path = ["compatibility", "subjects", subject, "versions"];
        let request = Request::post(&path, "verbose=true", schema.body());
        let verdict: Compatibility = self.send(request).await?.json()?;
        match verdict.is_compatible && !self.has_versions(subject, "").await? {
            true => Err(SerdesError::UnknownSubject(subject.to_owned())),
            false => Ok(verdict),
        }
    }

    /// What a new version of the subject must be compatible with, such as `BACKWARD`.
    pub async fn compatibility(&self, subject: &str) -> Result<String, SerdesError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Config {
            compatibility_level: String,
        }
        let request = Request::get(&["config", subject], "defaultToGlobal=true");
        Ok(self
            .send(request)
            .await?
            .json::<Config>()?
            .compatibility_level)
    }

    /// Sets the subject's compatibility level. The subject needn't exist yet.
    pub async fn set_compatibility(&self, subject: &str, level: &str) -> Result<(), SerdesError> {
        let body = serde_json::json!({ "compatibility": level });
        let request =
            Request::new(klamm_rest::Method::PUT, &["config", subject], "").with_body(body);
        Ok(self.send(request).await?.success()?)
    }

    /// Deletes a version, or all, and returns their numbers. Records can still be decoded with them.
    pub async fn delete(
        &self,
        subject: &str,
        version: Option<u32>,
    ) -> Result<Vec<u32>, SerdesError> {
        self.delete_with(subject, version, "").await
    }

    /// Permanently removes what [`RegistryClient::delete`] has deleted.
    pub async fn purge(
        &self,
        subject: &str,
        version: Option<u32>,
    ) -> Result<Vec<u32>, SerdesError> {
        self.delete_with(subject, version, "permanent=true").await
    }

    async fn delete_with(
        &self,
        subject: &str,
        version: Option<u32>,
        query: &str,
    ) -> Result<Vec<u32>, SerdesError> {
        let Some(version) = version else {
            let request = Request::delete(&["subjects", subject], query);
            return Ok(self.send(request).await?.json()?);
        };
        let path = ["subjects", subject, "versions", &version.to_string()];
        Ok(vec![
            self.send(Request::delete(&path, query)).await?.json()?,
        ])
    }

    async fn send(&self, request: Request) -> Result<Response, RestError> {
        match &self.transport {
            Some(transport) => transport.send(request).await,
            None => self.endpoint.send(request).await,
        }
    }

    async fn has_versions(&self, subject: &str, query: &str) -> Result<bool, SerdesError> {
        let request = Request::get(&["subjects", subject, "versions"], query);
        Ok(self.send(request).await?.found::<Vec<u32>>()?.is_some())
    }
}

fn get_version(subject: &str, version: Option<u32>, query: &str) -> Request {
    let version = version.map_or("latest".to_owned(), |version| version.to_string());
    Request::get(&["subjects", subject, "versions", &version], query)
}
