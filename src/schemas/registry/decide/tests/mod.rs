//! Requests with their answers, by subject.

mod bodies;
mod compatibility;
mod config;
mod contexts;
mod delete;
mod formats;
mod ids;
mod load;
mod look_up;
mod mode;
mod paths;
mod random;
mod records;
mod references;
mod register;
mod replay;
mod rights;
mod tags;
mod validation;

use crate::{Answer, ApiError, Record, Registry, Request};

/// A request such as `GET /subjects?deleted=true`, its body and the answer.
///
/// A body in quotation marks is the text of an Avro schema. An answer of digits is an error's code. Otherwise it is the body
/// without GUIDs.
type Step<'a> = (&'a str, &'a str, &'a str);

/// A registry with the topic that it writes to.
#[derive(Debug, Default)]
struct Topic {
    registry: Registry,
    records: Vec<Record>,
}

impl Topic {
    fn with(steps: &[Step]) -> Topic {
        let mut topic = Topic::default();
        topic.play(steps);
        topic
    }

    fn play(&mut self, steps: &[Step]) {
        for (request, body, expected) in steps {
            let (status, answer) = self.ask(request, body);
            let shown = format!("{request} {body}: {status} {answer}");
            if expected.bytes().all(|byte| byte.is_ascii_digit()) && expected.len() > 2 {
                assert!(
                    answer.starts_with(&format!("{{\"error_code\":{expected},")),
                    "{shown}"
                );
                assert!(expected.starts_with(&status.to_string()), "{shown}");
            } else {
                assert_eq!(without_guids(&answer), *expected, "{shown}");
                assert_eq!(
                    status,
                    if expected.is_empty() { 204 } else { 200 },
                    "{shown}"
                );
            }
        }
    }

    /// Decides a request and replays what is to be written, batch by batch.
    fn ask(&mut self, request: &str, body: &str) -> (u16, String) {
        let answer = self
            .try_ask(request, body)
            .unwrap_or_else(|error| Answer::from(&error));
        (answer.status, String::from_utf8(answer.body).unwrap())
    }

    fn try_ask(&mut self, request: &str, body: &str) -> Result<Answer, ApiError> {
        let request = read(request, body)?;
        let first = self.registry.decide(&request)?;
        let answer = first.answer.clone();
        let mut next = Some(first);
        while let Some(decision) = next {
            let has_more = decision.has_more;
            self.append_batch(decision.records);
            next = match has_more {
                true => Some(self.registry.decide(&request)?),
                false => None,
            };
        }
        Ok(answer)
    }

    fn append_batch(&mut self, records: Vec<Record>) {
        let bytes = |record: &Record| record.key.len() + record.value.as_ref().map_or(0, Vec::len);
        let batch: usize = records.iter().map(bytes).sum();
        assert!(
            records.len() < 2 || batch <= self.registry.settings.record_bytes_max,
            "{} records don't fit into a batch",
            records.len()
        );
        records.into_iter().for_each(|record| self.append(record));
    }

    fn append(&mut self, record: Record) {
        let offset = self.registry.next_offset();
        let replayed = self
            .registry
            .replay(offset, &record.key, record.value.as_deref());
        assert_eq!(replayed, Ok(()), "{record:?}");
        self.records.push(record);
    }

    /// Keys and values of the latest records.
    fn written(&self, count: usize) -> Vec<(String, String)> {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let latest = &self.records[self.records.len() - count..];
        let value = |record: &Record| record.value.as_deref().map_or("null".to_owned(), text);
        latest
            .iter()
            .map(|record| (text(&record.key), value(record)))
            .collect()
    }
}

fn read(request: &str, body: &str) -> Result<Request, ApiError> {
    let (method, path) = request.split_once(' ').unwrap();
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let body = match body.starts_with('"') {
        true => schema(body, ""),
        false => body.to_owned(),
    };
    Request::from_http(method, path, query, body.as_bytes())
}

/// A body with a schema and more fields.
fn schema(text: &str, more: &str) -> String {
    format!(
        "{{\"schema\":{}{more}}}",
        serde_json::to_string(text).unwrap()
    )
}

fn without_guids(answer: &str) -> String {
    let mut parts = answer.split("\"guid\":\"");
    let first = parts.next().unwrap_or_default().to_owned();
    let after = |part: &str| {
        part.split_once("\",")
            .map_or(String::new(), |(_, rest)| rest.to_owned())
    };
    first + &parts.map(after).collect::<String>()
}
