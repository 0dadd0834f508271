//! [`Reports`]: what the reporter's topics get, with the headers of Confluent's sink.

use http::StatusCode;
use klamm_connect::{Data, Error, Record, Report, Result, Settings, Value};
use klamm_converters::write_json;

/// How much of a request or an answer an error has. It must fit its topic, even if the record was refused for its size.
const QUOTED_CHARS_MAX: usize = 16 * 1024;

/// A request for one record, and the answer that has refused it. Credentials are hidden.
pub struct Refusal {
    pub url: String,
    pub payload: String,
    pub status: StatusCode,
    pub body: String,
}

pub struct Reports {
    results: Option<Formats>,
    errors: Option<Formats>,
    has_answers_as_errors: bool,
}

/// Whether the keys and the values of a topic are JSON.
struct Formats {
    has_json_keys: bool,
    has_json_values: bool,
}

impl Reports {
    pub fn new(settings: &Settings) -> Reports {
        let formats = |topic: &str| {
            let get = |key: &str| settings.get(&format!("reporter.{topic}.topic.{key}"));
            get("name").map(|_| Formats {
                has_json_keys: get("key.format") == Some("json"),
                has_json_values: get("value.format") == Some("json"),
            })
        };
        Reports {
            results: formats("result"),
            errors: formats("error"),
            has_answers_as_errors: settings.text("report.errors.as") == "http_response",
        }
    }

    pub fn result(&self, record: &Record, answer: &[u8]) -> Result<Option<Report>> {
        self.results
            .as_ref()
            .map(|it| it.report(&record.key, answer))
            .transpose()
    }

    /// Without a refusal, the record wasn't sent.
    pub fn error(
        &self,
        record: &Record,
        error: &Error,
        refusal: Option<&Refusal>,
    ) -> Result<Option<Report>> {
        let Some(formats) = &self.errors else {
            return Ok(None);
        };
        let quote = |text: &str| String::from_iter(text.chars().take(QUOTED_CHARS_MAX));
        let body = refusal.map(|it| quote(&it.body));
        let value = body
            .clone()
            .filter(|_| self.has_answers_as_errors)
            .unwrap_or_else(|| error.to_string());
        let mut report = formats.report(&record.key, value.as_bytes())?;
        report.is_error = true;
        report.headers = vec![
            ("error_message", Some(error.to_string())),
            ("exception", None),
            ("response_content", body),
            ("status_code", refusal.map(|it| it.status.as_str().into())),
            ("payload", refusal.map(|it| quote(&it.payload))),
            (
                "reason_phrase",
                refusal
                    .and_then(|it| it.status.canonical_reason())
                    .map(Into::into),
            ),
            ("url", refusal.map(|it| quote(&it.url))),
        ];
        Ok(Some(report))
    }
}

impl Formats {
    fn report(&self, key: &Data, value: &[u8]) -> Result<Report> {
        let mut report = Report::default();
        match &key.value {
            Value::Null => {}
            Value::String(text) if !self.has_json_keys => {
                report.key = Some(text.as_bytes().to_vec())
            }
            Value::Bytes(bytes) if !self.has_json_keys => report.key = Some(bytes.to_vec()),
            _ => write_json(key, report.key.insert(Vec::new()))?,
        }
        report.value = match self.has_json_values {
            true => serde_json::Value::from(String::from_utf8_lossy(value))
                .to_string()
                .into(),
            false => value.into(),
        };
        Ok(report)
    }
}
