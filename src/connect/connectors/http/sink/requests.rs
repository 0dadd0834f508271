//! [`Requests`]: what is sent for records.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::header::{
    ACCEPT, AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HOST, TRANSFER_ENCODING, USER_AGENT,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Uri};
use klamm_connect::{ConfigError, Error, Record, Result, Settings, TopicPartition, Value};
use klamm_converters::write_json;
use klamm_transforms::Substitution;
use sha2::{Digest, Sha256};

use super::secrets::Secrets;
use super::template::Template;

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
const JSON: &str = "application/json";
/// By how much `regex.replacements` may lengthen a record.
const GROWTH_BYTES_MAX: usize = 1 << 20;

pub struct Requests {
    method: Method,
    url: Template,
    headers: Vec<(HeaderName, Template)>,
    is_json: bool,
    records_max: usize,
    batch_key: Template,
    substitutions: Vec<Substitution>,
    /// What precedes, separates and follows the records.
    framing: [String; 3],
    pub secrets: Secrets,
    connector: Arc<str>,
}

/// One record's part of a request.
pub struct Item<'a> {
    pub record: &'a Record,
    pub url: Uri,
    headers: HeaderMap,
    /// `None` for a tombstone, which is a DELETE.
    pub body: Option<Bytes>,
}

impl Item<'_> {
    fn place(&self) -> Option<(&TopicPartition, i64)> {
        self.record
            .origin
            .as_ref()
            .map(|origin| (&origin.partition, origin.offset))
    }
}

impl Requests {
    pub fn new(settings: &Settings, connector: Arc<str>) -> Result<Requests, ConfigError> {
        let is_json = settings.text("request.body.format") == "json";
        let framing = match is_json && settings.boolean("batch.json.as.array") {
            true => ["[", ",", "]"],
            // Spaces and line breaks around a value are dropped when a config is read.
            false => [
                settings.text("batch.prefix"),
                settings.get("batch.separator").unwrap_or("\n"),
                settings.text("batch.suffix"),
            ],
        };
        let mut requests = Requests {
            method: settings
                .text("request.method")
                .parse()
                .map_err(|error| ConfigError::new("request.method", error))?,
            url: Template::of_url(settings.text("http.api.url"))
                .map_err(|cause| ConfigError::new("http.api.url", cause))?,
            headers: Vec::new(),
            is_json,
            records_max: settings.integer("batch.max.size"),
            batch_key: Template::new(settings.text("batch.key.pattern"))
                .map_err(|cause| ConfigError::new("batch.key.pattern", cause))?,
            substitutions: substitutions(settings)?,
            framing: framing.map(String::from),
            secrets: Secrets::default(),
            connector,
        };
        if let Some((_, query)) = settings.text("http.api.url").split_once('?') {
            let values = form_urlencoded::parse(query.as_bytes()).map(|(_, value)| value);
            values.for_each(|value| requests.secrets.add_words(&value));
        }
        let separator = settings.get("header.separator").unwrap_or("\n");
        for key in ["headers", "sensitive.headers"] {
            for header in settings
                .text(key)
                .split(separator)
                .filter(|header| !header.trim().is_empty())
            {
                requests
                    .add_header(header)
                    .map_err(|cause| ConfigError::new(key, cause))?;
            }
        }
        requests.add_credentials(settings)?;
        Ok(requests)
    }

    fn add_header(&mut self, header: &str) -> Result<(), &'static str> {
        let parsed = header.split_once(':').and_then(|(name, value)| {
            Some((name.trim().parse::<HeaderName>().ok()?, value.trim()))
        });
        let (name, value) = parsed.ok_or("each header must have the form Name:value")?;
        if [HOST, CONTENT_LENGTH, TRANSFER_ENCODING].contains(&name) {
            return Err("Host, Content-Length and Transfer-Encoding can't be set");
        }
        match value.split_once(' ') {
            _ if [ACCEPT, CONTENT_TYPE].contains(&name) => {}
            Some((_scheme, credentials)) if name == AUTHORIZATION => self.secrets.add(credentials),
            _ => self.secrets.add_words(value),
        }
        self.headers.push((name, Template::of_header(value)?));
        Ok(())
    }

    fn add_credentials(&mut self, settings: &Settings) -> Result<(), ConfigError> {
        if settings.text("auth.type") != "NONE"
            && self.headers.iter().any(|(name, _)| name == AUTHORIZATION)
        {
            return Err(ConfigError::new(
                "auth.type",
                "must be NONE if the headers include Authorization",
            ));
        }
        let (user, password) = (
            settings.get("connection.user"),
            settings.get("connection.password"),
        );
        let token = Some(settings.text("bearer.token").trim()).filter(|token| !token.is_empty());
        let (scheme, credentials) = match (settings.text("auth.type"), user, token) {
            ("NONE" | "OAUTH2", None, None) if password.is_none() => return Ok(()),
            ("BASIC", Some(user), None) if !user.contains(':') => (
                "Basic",
                BASE64_STANDARD.encode(format!("{user}:{}", password.unwrap_or_default())),
            ),
            ("BEARER", None, Some(token)) if token.bytes().all(|byte| byte.is_ascii_graphic()) => {
                ("Bearer", token.into())
            }
            ("NONE" | "OAUTH2", ..) => {
                return Err(ConfigError::new(
                    "auth.type",
                    "must be BASIC for connection.user, or BEARER for bearer.token",
                ));
            }
            ("BASIC", ..) => {
                return Err(ConfigError::new(
                    "connection.user",
                    "BASIC requires a user without a colon, and no bearer.token",
                ));
            }
            _ => {
                return Err(ConfigError::new(
                    "bearer.token",
                    "BEARER requires an ASCII token without spaces or control characters, and no connection.user",
                ));
            }
        };
        self.headers.push((
            AUTHORIZATION,
            Template::literal(format!("{scheme} {credentials}")),
        ));
        self.secrets.add(&credentials);
        self.secrets.add(password.unwrap_or_default());
        Ok(())
    }

    /// Whether each record has its own URL.
    pub fn has_record_urls(&self) -> bool {
        self.url.depends_on_record()
    }

    /// Whether a request without a body says which record it is for.
    pub fn names_records(&self) -> bool {
        self.has_record_urls() || self.headers.iter().any(|(_, it)| it.depends_on_record())
    }

    /// Fails with a data error if the record doesn't fit the URL, a header or the format.
    pub fn item<'a>(&self, record: &'a Record) -> Result<Item<'a>> {
        let mut headers = HeaderMap::new();
        for (name, template) in &self.headers {
            headers.append(name, template.header(record)?);
        }
        let body = match &record.value.value {
            Value::Null => None,
            Value::String(text) if !self.is_json => {
                Some((text.as_bytes().clone(), "text/plain; charset=utf-8"))
            }
            Value::Bytes(bytes) if !self.is_json => {
                Some((bytes.clone(), "application/octet-stream"))
            }
            _ => {
                let mut json = Vec::new();
                write_json(&record.value, &mut json)?;
                Some((json.into(), JSON))
            }
        };
        if let Some((_, content_type)) = body {
            headers
                .entry(CONTENT_TYPE)
                .or_insert(HeaderValue::from_static(content_type));
        }
        Ok(Item {
            record,
            url: self.url.url(record)?,
            headers,
            body: body.map(|(bytes, _)| self.substitute(bytes)).transpose()?,
        })
    }

    fn substitute(&self, body: Bytes) -> Result<Bytes> {
        let bytes_max = body.len() + GROWTH_BYTES_MAX;
        self.substitutions
            .iter()
            .try_fold(body, |body, substitution| {
                let text = std::str::from_utf8(&body).map_err(|_| {
                    Error::data("regex.patterns needs text, but the value isn't UTF-8")
                })?;
                Ok(substitution.replace_all(text, bytes_max)?.into())
            })
    }

    /// A batch has consecutive records of one partition with the same URL and headers. A tombstone is always alone.
    pub fn may_join(&self, batch: &[Item], item: &Item) -> bool {
        batch.last().is_none_or(|last| {
            batch.len() < self.records_max
                && self.batch_key.agrees(last.record, item.record)
                && last.body.is_some()
                && item.body.is_some()
                && last.place().map(|(partition, _)| partition)
                    == item.place().map(|(partition, _)| partition)
                && (&last.url, &last.headers) == (&item.url, &item.headers)
        })
    }

    /// The batch must not be empty.
    pub fn request(&self, batch: &[Item]) -> Request<Bytes> {
        let first = &batch[0];
        let mut request = Request::new(Bytes::new());
        *request.method_mut() = Method::DELETE;
        *request.uri_mut() = first.url.clone();
        *request.headers_mut() = first.headers.clone();
        if first.body.is_some() {
            let [prefix, separator, suffix] = self.framing.each_ref().map(String::as_bytes);
            let bodies: Vec<&[u8]> = batch
                .iter()
                .filter_map(|item| item.body.as_deref())
                .collect();
            *request.method_mut() = self.method.clone();
            *request.body_mut() = [prefix, &bodies.join(separator), suffix].concat().into();
        }
        let headers = request.headers_mut();
        headers
            .entry(USER_AGENT)
            .or_insert(HeaderValue::from_static("klamm"));
        if let Some(key) = self.idempotency_key(batch) {
            headers.entry(IDEMPOTENCY_KEY).or_insert(key);
        }
        request
    }

    /// `topic:partition:offsets:digest`. The digest tells apart the same offsets of a topic that was created again, or of
    /// another connector. A server would otherwise take those records for repetitions, and drop them.
    fn idempotency_key(&self, batch: &[Item]) -> Option<HeaderValue> {
        let ((place, first), (_, last)) = (batch.first()?.place()?, batch.last()?.place()?);
        let TopicPartition {
            topic,
            partition,
            topic_id,
        } = place;
        let offsets = if first == last {
            first.to_string()
        } else {
            format!("{first}-{last}")
        };
        let digest = Sha256::new()
            .chain_update(topic_id.to_be_bytes())
            .chain_update(&*self.connector)
            .finalize();
        format!(
            "{topic}:{partition}:{offsets}:{}",
            hex::encode(&digest[..8])
        )
        .try_into()
        .ok()
    }
}

fn substitutions(settings: &Settings) -> Result<Vec<Substitution>, ConfigError> {
    if settings.get("regex.patterns").is_none() {
        return Ok(Vec::new());
    }
    let separator = settings.get("regex.separator").unwrap_or("\n");
    let [patterns, replacements] = ["regex.patterns", "regex.replacements"]
        .map(|key| Vec::from_iter(settings.text(key).split(separator).map(|text| (key, text))));
    if patterns.len() != replacements.len() {
        return Err(ConfigError::new(
            "regex.replacements",
            "must have one replacement for each of regex.patterns",
        ));
    }
    patterns
        .into_iter()
        .zip(replacements)
        .map(|(pattern, replacement)| Substitution::new(pattern, replacement))
        .collect()
}
