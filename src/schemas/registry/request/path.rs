//! Paths and methods.

use std::iter::zip;

use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::query::Query;
use super::{Deleted, Filter, Request, SchemaId, SubjectVersion, VersionId, body};
use crate::ApiError;
use crate::names::{self, DEFAULT_CONTEXT};

/// Of lists whose items have a schema each, as in Confluent's registry. Other lists have no limit.
const SCHEMAS_MAX: usize = 1000;

/// The parts of an HTTP request that a registry request is parsed from.
struct Http<'a> {
    method: &'a str,
    /// From the path's prefix `/contexts/{context}`, with its dot.
    context: Option<String>,
    query: Query,
    body: &'a [u8],
}

impl Request {
    /// The first segments of all paths that [`Request::from_http`] knows. The empty one is that of `/`.
    pub const FIRST_SEGMENTS: &[&str] = &[
        "",
        "compatibility",
        "config",
        "contexts",
        "mode",
        "schemas",
        "subjects",
        "v1",
    ];

    /// Reads a request of HTTP. `path` and `query` are as the client sent them, percent-encoded and without the `?`.
    pub fn from_http(
        method: &str,
        path: &str,
        query: &str,
        body: &[u8],
    ) -> Result<Request, ApiError> {
        let decode = |part: &str| percent_decode_str(part).decode_utf8_lossy().into_owned();
        let parts = path.split('/').filter(|part| !part.is_empty());
        let parts: Vec<String> = parts.map(decode).collect();
        let mut parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let mut http = Http {
            // The server leaves out the answer's body.
            method: if method == "HEAD" { "GET" } else { method },
            context: None,
            query: Query::parse(query),
            body,
        };
        if let ["contexts", context, rest @ ..] = &parts[..] {
            let context = names::context_from_path(context)?;
            if rest.is_empty() {
                return http.only("DELETE", Request::DeleteContext { context });
            }
            http.context = Some(context);
            parts = rest.to_vec();
        }
        match parts[..] {
            [] if method == "POST" => Ok(Request::Root),
            [] => http.only("GET", Request::Root),
            ["subjects", ref rest @ ..] => http.subjects(rest),
            ["schemas", ref rest @ ..] => http.schemas(rest),
            ["contexts"] => http.contexts(),
            ["config"] => http.config(""),
            ["config", subject] => http.config(subject),
            ["mode"] => http.mode(""),
            ["mode", subject] => http.mode(subject),
            [
                "compatibility",
                "subjects",
                subject,
                "versions",
                ref rest @ ..,
            ] if rest.len() < 2 => http.compatibility(subject, rest.first().copied()),
            ["v1", "metadata", "id"] => http.only("GET", Request::GetClusterId),
            ["v1", "metadata", "version"] => http.only("GET", Request::GetServerVersion),
            _ => Err(not_found()),
        }
    }

    /// The methods that a path has, for the header `Allow`. None if there is no such path.
    pub fn methods_of(path: &str) -> Vec<&'static str> {
        let is_allowed = |method: &&str| {
            let request = Request::from_http(method, path, "", b"{}");
            !request.is_err_and(|error| matches!(error.code, 404 | 405))
        };
        let methods = ["GET", "HEAD", "POST", "PUT", "DELETE"];
        methods.into_iter().filter(is_allowed).collect()
    }
}

fn not_found() -> ApiError {
    ApiError::new(404, "HTTP 404 Not Found")
}

impl Http<'_> {
    fn subjects(&self, parts: &[&str]) -> Result<Request, ApiError> {
        let query = &self.query;
        match (self.method, parts) {
            (_, []) => {
                let (filter, page) = (self.filter(names::ANY_CONTEXT), query.page(usize::MAX)?);
                self.only("GET", Request::ListSubjects { filter, page })
            }
            ("POST", [subject]) => Ok(Request::LookUp {
                subject: self.subject(subject),
                schema: self.json()?,
                normalize: query.flag("normalize"),
                deleted: query.flag("deleted"),
                format: query.text("format"),
            }),
            ("DELETE", [subject]) => Ok(Request::DeleteSubject {
                subject: self.subject(subject),
                permanent: query.flag("permanent"),
            }),
            ("GET", [subject, "metadata"]) => Ok(Request::FindByMetadata {
                subject: self.subject(subject),
                properties: zip(query.all("key"), query.all("value"))
                    .map(|(key, value)| (key.to_owned(), value.to_owned()))
                    .collect(),
                deleted: query.flag("deleted"),
                format: query.text("format"),
            }),
            (_, [_] | [_, "metadata"]) => Err(self.not_allowed()),
            (_, [subject, "versions"]) => self.versions(subject),
            (_, [subject, "versions", version, rest @ ..]) => {
                let (subject, version) = (self.subject(subject), VersionId::parse(version)?);
                self.version(SubjectVersion { subject, version }, rest)
            }
            _ => Err(not_found()),
        }
    }

    fn versions(&self, subject: &str) -> Result<Request, ApiError> {
        let query = &self.query;
        let subject = self.subject(subject);
        match self.method {
            "GET" => Ok(Request::ListVersions {
                subject,
                deleted: query.deleted(),
                deleted_as_negative: query.flag("deletedAsNegative"),
                page: query.page(usize::MAX)?,
            }),
            "POST" => Ok(Request::Register {
                subject,
                schema: self.json()?,
                normalize: query.flag("normalize"),
                force: query.flag("force"),
                format: query.text("format"),
            }),
            _ => Err(self.not_allowed()),
        }
    }

    fn version(&self, version: SubjectVersion, parts: &[&str]) -> Result<Request, ApiError> {
        let query = &self.query;
        match *parts {
            [] if self.method == "DELETE" => Ok(Request::DeleteVersion {
                version,
                permanent: query.flag("permanent"),
            }),
            [] | ["schema"] if self.method == "GET" => Ok(Request::GetVersion {
                version,
                deleted: query.flag("deleted"),
                presentation: query.presentation(!parts.is_empty()),
            }),
            ["tags"] if self.method == "POST" => Ok(Request::ChangeTags {
                version,
                changes: self.json()?,
            }),
            [] | ["schema" | "tags"] => Err(self.not_allowed()),
            ["referencedby"] => self.only(
                "GET",
                Request::ListReferrers {
                    version,
                    deleted: query.flag("deleted"),
                    page: query.page(SCHEMAS_MAX)?,
                },
            ),
            _ => Err(not_found()),
        }
    }

    fn schemas(&self, parts: &[&str]) -> Result<Request, ApiError> {
        let query = &self.query;
        let request = match *parts {
            [] => Request::ListSchemas {
                filter: Filter {
                    deleted: if query.flag("deleted") {
                        Deleted::With
                    } else {
                        Deleted::Without
                    },
                    ..self.filter("")
                },
                latest_only: query.flag("latestOnly"),
                aliases: query.flag("aliases"),
                rule_type: query.text("ruleType"),
                page: query.page(SCHEMAS_MAX)?,
            },
            ["types"] => Request::ListTypes,
            ["guids", guid] => Request::GetByGuid {
                guid: guid.to_owned(),
                format: query.text("format"),
            },
            ["guids", guid, "ids"] => Request::ListIds {
                guid: guid.to_owned(),
            },
            ["ids", id] | ["ids", id, "schema"] => Request::GetById {
                id: self.id(id)?,
                presentation: query.presentation(parts.len() == 3),
                with_id_max: query.flag("fetchMaxId"),
            },
            ["ids", id, "subjects" | "versions"] => Request::ListUses {
                id: self.id(id)?,
                with_versions: parts.ends_with(&["versions"]),
                deleted: query.flag("deleted"),
                page: query.page(usize::MAX)?,
            },
            _ => return Err(not_found()),
        };
        self.only("GET", request)
    }

    fn config(&self, subject: &str) -> Result<Request, ApiError> {
        let subject = self.subject(subject);
        match self.method {
            "GET" => Ok(Request::GetConfig {
                subject,
                or_default: self.query.flag("defaultToGlobal"),
            }),
            "PUT" => Ok(Request::SetConfig {
                subject,
                changes: self.json()?,
            }),
            "DELETE" => Ok(Request::DeleteConfig { subject }),
            _ => Err(self.not_allowed()),
        }
    }

    fn mode(&self, subject: &str) -> Result<Request, ApiError> {
        let subject = self.subject(subject);
        match self.method {
            "GET" => Ok(Request::GetMode {
                subject,
                or_default: self.query.flag("defaultToGlobal"),
            }),
            "PUT" => {
                let body: Map<String, Value> = self.json()?;
                let mode = match body.get("mode") {
                    Some(Value::Null) => None,
                    Some(Value::String(mode)) => Some(mode.clone()),
                    _ => return Err(ApiError::new(400, "The request body has no mode")),
                };
                Ok(Request::SetMode {
                    subject,
                    mode,
                    force: self.query.flag("force"),
                })
            }
            "DELETE" => Ok(Request::DeleteMode {
                subject,
                recursive: self.query.flag("recursive"),
            }),
            _ => Err(self.not_allowed()),
        }
    }

    fn compatibility(&self, subject: &str, version: Option<&str>) -> Result<Request, ApiError> {
        if self.method != "POST" {
            return Err(self.not_allowed());
        }
        Ok(Request::TestCompatibility {
            subject: self.subject(subject),
            version: version.map(VersionId::parse).transpose()?,
            schema: self.json()?,
            normalize: self.query.flag("normalize"),
            verbose: self.query.flag("verbose"),
        })
    }

    fn contexts(&self) -> Result<Request, ApiError> {
        let prefix = self.query.text("contextPrefix");
        let page = self.query.page(usize::MAX)?;
        self.only("GET", Request::ListContexts { prefix, page })
    }

    /// A subject's name with the context of the path, unless it has one.
    fn subject(&self, name: &str) -> String {
        if name.starts_with(":.") {
            names::normalize(name)
        } else {
            names::join(self.context(), name)
        }
    }

    fn context(&self) -> &str {
        self.context.as_deref().unwrap_or(DEFAULT_CONTEXT)
    }

    /// `default` is the prefix without a context in the path.
    fn filter(&self, default: &str) -> Filter {
        let given = self.query.get("subjectPrefix");
        let prefix = match given {
            Some(prefix) if prefix.starts_with(":.") || prefix.starts_with(names::ANY_CONTEXT) => {
                prefix.to_owned()
            }
            None if self.context.is_none() => default.to_owned(),
            _ => names::join(self.context(), given.unwrap_or_default()),
        };
        Filter {
            prefix,
            deleted: self.query.deleted(),
        }
    }

    fn id(&self, id: &str) -> Result<SchemaId, ApiError> {
        let subject = self.subject(self.query.get("subject").unwrap_or_default());
        Ok(SchemaId {
            id: id.parse().map_err(|_| not_found())?,
            subject: Some(subject).filter(|subject| !subject.is_empty()),
        })
    }

    fn json<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        body::read(self.body)
    }

    fn only(&self, method: &str, request: Request) -> Result<Request, ApiError> {
        if self.method == method {
            Ok(request)
        } else {
            Err(self.not_allowed())
        }
    }

    fn not_allowed(&self) -> ApiError {
        ApiError::new(405, "HTTP 405 Method Not Allowed")
    }
}
