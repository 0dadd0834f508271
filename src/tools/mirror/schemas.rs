//! Copies schemas with their ids from a registry's REST API, for sources whose topic `_schemas` can't be read.
//!
//! The target's registry accepts given ids only in the mode IMPORT, in which it assigns none of its own.

use std::collections::{BTreeMap, BTreeSet};

use klamm_rest::{Endpoint, Method, Request, RestError};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::{Error, Side};

/// How many schemas, with their texts, are requested at once.
const PAGE: usize = 500;
/// The prefix `:*:`, which selects the subjects of all contexts.
const ALL_CONTEXTS: &str = "subjectPrefix=%3A*%3A";

/// The schema registries of the two sides.
#[derive(Clone)]
pub struct Registries {
    /// Any registry with Confluent's API.
    pub source: Endpoint,
    /// Klamm's registry.
    pub target: Endpoint,
}

/// A version of a subject, as it is listed and as it is imported.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    #[serde(skip_serializing)]
    subject: String,
    version: u32,
    id: u32,
    schema: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    references: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<Value>,
    /// Whether it is deleted softly, so that its records can still be read.
    #[serde(skip)]
    is_deleted: bool,
}

/// By subject and number.
type Versions = BTreeMap<(String, u32), Version>;

impl Registries {
    /// Imports the versions that the target lacks, and repeats the source's soft deletions. Returns the subjects.
    ///
    /// After a first cut-over, clients register schemas at the target. Then only one subject at a time is in the mode IMPORT.
    pub(crate) async fn sync(&self, has_cut_over_topics: bool) -> Result<BTreeSet<String>, Error> {
        let source = versions(&self.source).await.map_err(at(Side::Source))?;
        let target = versions(&self.target).await.map_err(at(Side::Target))?;
        check_same_ids(&source, &target)?;
        // A schema has a higher id than those that it refers to.
        let mut by_age = Vec::from_iter(source.iter().map(|(key, it)| (it, target.get(key))));
        by_age.sort_by_key(|(version, _)| version.id);
        let missing = Vec::from_iter(by_age.iter().filter(|(_, there)| there.is_none()));
        let is_writable = !missing.is_empty() && !self.is_importing(&["mode"]).await?;
        // A writable registry that has copies shows an earlier cut-over, maybe of topics that aren't selected now.
        let is_in_use = has_cut_over_topics || missing.len() < source.len();
        if is_writable && !is_in_use {
            self.set_mode(&["mode"], "IMPORT").await?;
        }
        let mut imported = Ok(());
        for (version, _) in missing {
            // A failure doesn't stop the later imports, since the failed version may refer to one of them.
            imported = imported.and(match is_writable && is_in_use {
                true => self.import_alone(version).await,
                false => self.import(version).await,
            });
        }
        imported?;
        for (version, there) in by_age.iter().rev() {
            if version.is_deleted && there.is_none_or(|it| !it.is_deleted) {
                let number = version.version.to_string();
                let path = ["subjects", &version.subject, "versions", &number];
                self.change(&version.subject, Request::delete(&path, ""))
                    .await?;
            }
        }
        Ok(source.into_keys().map(|(subject, _)| subject).collect())
    }

    async fn import(&self, version: &Version) -> Result<(), Error> {
        let path = ["subjects", &version.subject, "versions"];
        let request = Request::post(&path, "", json!(version).to_string());
        self.change(&version.subject, request).await
    }

    /// Imports into a writable registry.
    async fn import_alone(&self, version: &Version) -> Result<(), Error> {
        self.set_mode(&["mode", &version.subject], "IMPORT").await?;
        let imported = self.import(version).await;
        imported.and(self.end_import(&version.subject).await)
    }

    /// Cleans up after a mirror that was killed during [`Registries::import_alone`].
    pub(crate) async fn end_imports(&self, subjects: &BTreeSet<String>) -> Result<(), Error> {
        for subject in subjects {
            self.end_import(subject).await?;
        }
        Ok(())
    }

    async fn end_import(&self, subject: &str) -> Result<(), Error> {
        let path = ["mode", subject];
        match self.is_importing(&path).await? {
            true => self.change(subject, Request::delete(&path, "")).await,
            false => Ok(()),
        }
    }

    /// Whether the target's mode at this path, the global one or a subject's own, is IMPORT.
    async fn is_importing(&self, path: &[&str]) -> Result<bool, Error> {
        let response = self.target.send(Request::get(path, "")).await;
        let found = response.and_then(|it| it.found::<Value>());
        Ok((found.map_err(at(Side::Target))?).is_some_and(|it| it["mode"] == "IMPORT"))
    }

    /// Copies the global config and those of the subjects, which decide about new schemas.
    pub(crate) async fn copy_configs(&self, subjects: &BTreeSet<String>) -> Result<(), Error> {
        let of_subjects = subjects.iter().map(|subject| vec!["config", subject]);
        for path in [vec!["config"]].into_iter().chain(of_subjects) {
            let response = self.source.send(Request::get(&path, "")).await;
            let config = response.and_then(|it| it.found::<Map<String, Value>>());
            let Some(mut config) = config.map_err(at(Side::Source))? else {
                continue;
            };
            let level = config.remove("compatibilityLevel");
            config.extend(level.map(|level| ("compatibility".to_owned(), level)));
            let request = Request::new(Method::PUT, &path, "").with_body(Value::from(config));
            self.change(&path.join(" of "), request).await?;
        }
        Ok(())
    }

    pub(crate) async fn set_mode(&self, path: &[&str], mode: &str) -> Result<(), Error> {
        let request = Request::new(Method::PUT, path, "force=true");
        self.change("mode", request.with_body(json!({ "mode": mode })))
            .await
    }

    async fn change(&self, what: &str, request: Request) -> Result<(), Error> {
        let changed = self.target.send(request).await.and_then(|it| it.success());
        changed.map_err(|error| Error::Failed(format!("{what}: {}", at(Side::Target)(error))))
    }
}

fn check_same_ids(source: &Versions, target: &Versions) -> Result<(), Error> {
    for (key @ (subject, number), version) in source {
        if let Some(there) = target.get(key).filter(|there| there.id != version.id) {
            return Err(Error::Failed(format!(
                "version {number} of {subject} has the id {} at the source, and {} at the target. Delete it there permanently",
                version.id, there.id
            )));
        }
    }
    Ok(())
}

fn at(side: Side) -> impl Fn(RestError) -> Error {
    move |error| Error::Registry(side, error)
}

async fn versions(registry: &Endpoint) -> Result<Versions, RestError> {
    // In this order, a version that is registered meanwhile isn't taken for deleted.
    let mut all = list(registry, "deleted=true").await?;
    let live = list(registry, "deleted=false").await?;
    (all.iter_mut()).for_each(|(key, version)| version.is_deleted = !live.contains_key(key));
    Ok(all)
}

/// Lists all versions. The pages overlap, since a deletion between two of them would otherwise hide a version.
async fn list(registry: &Endpoint, filter: &str) -> Result<Versions, RestError> {
    let mut all = Versions::new();
    // A registry without contexts takes the prefix literally.
    for prefix in [ALL_CONTEXTS, "subjectPrefix="] {
        let mut offset = 0;
        loop {
            let query = format!("{filter}&{prefix}&offset={offset}&limit={PAGE}");
            let response = registry.send(Request::get(&["schemas"], &query)).await?;
            let (page, known): (Vec<Version>, _) = (response.json()?, all.len());
            offset += page.len() - page.len() / 10;
            all.extend(
                page.into_iter()
                    .map(|it| ((it.subject.clone(), it.version), it)),
            );
            if all.len() == known {
                break;
            }
        }
        if !all.is_empty() {
            break;
        }
    }
    Ok(all)
}
