//! [`Policy`]: what follows from a server's answer.

use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::header::{RETRY_AFTER, WWW_AUTHENTICATE};
use http::{Method, Response};
use klamm_connect::{ConfigError, ErrorKind, Result, Settings};
use klamm_model::Backoff;

use super::requests::Requests;

/// The pause stops growing here.
const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// A server can't make the task wait longer.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);
/// The client errors that say nothing about the request: a timeout, too early, and too many requests.
const TRANSIENT: [u16; 3] = [408, 425, 429];

pub struct Policy {
    retried: Statuses,
    refused: Statuses,
    /// Otherwise a URL that isn't found is the fault of the config.
    has_record_urls: bool,
    retries_max: u32,
    backoff: Duration,
    is_exponential: bool,
    /// Keeps tasks from repeating their requests at the same moments.
    jitter: RandomState,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    Delivered,
    RetryAfter(Duration),
    /// The server will never accept these records.
    Refused,
    /// The server will accept no record, so skipping this one would mean skipping all.
    Misconfigured,
    /// The task has to restart.
    Unavailable,
}

impl Policy {
    pub fn new(settings: &Settings, requests: &Requests) -> Result<Policy, ConfigError> {
        Ok(Policy {
            retried: Statuses::new(settings, "retry.on.status.codes")?,
            refused: Statuses::new(settings, "refuse.on.status.codes")?,
            has_record_urls: requests.has_record_urls(),
            retries_max: settings.integer("max.retries"),
            backoff: settings.duration_ms("retry.backoff.ms"),
            is_exponential: settings.text("retry.backoff.policy") != "CONSTANT_VALUE",
            jitter: RandomState::new(),
        })
    }

    /// `retries` says how often the request has been repeated so far.
    pub fn judge(
        &self,
        method: &Method,
        answer: &Result<Response<Bytes>>,
        retries: u32,
        now: SystemTime,
    ) -> Outcome {
        let may_retry = retries < self.retries_max;
        let response = match answer {
            Ok(response) => response,
            Err(error) if error.kind() != ErrorKind::Retriable => return Outcome::Misconfigured,
            Err(_) if may_retry => return Outcome::RetryAfter(self.backoff(retries)),
            Err(_) => return Outcome::Unavailable,
        };
        match response.status().as_u16() {
            200..300 => Outcome::Delivered,
            // An earlier attempt may have deleted it.
            404 | 410 if method == Method::DELETE => Outcome::Delivered,
            status if may_retry && self.retried.contains(status) => Outcome::RetryAfter(
                self.backoff(retries)
                    .max(retry_after(response, now).unwrap_or_default()),
            ),
            // A task that starts again reads a renewed token from its placeholder.
            401 if mentions(response, b"expired") && !self.refused.contains(401) => {
                Outcome::Unavailable
            }
            status if self.refused.contains(status) => Outcome::Refused,
            // The server may still be working on an earlier attempt with this Idempotency-Key.
            409 if may_retry && (retries > 0 || mentions(response, b"idempoten")) => {
                Outcome::RetryAfter(self.backoff(retries))
            }
            409 if mentions(response, b"idempoten") => Outcome::Unavailable,
            ..400 | 401 | 403 | 405 | 407 => Outcome::Misconfigured,
            404 | 410 if !self.has_record_urls => Outcome::Misconfigured,
            status @ 400..500 if !TRANSIENT.contains(&status) => Outcome::Refused,
            _ => Outcome::Unavailable,
        }
    }

    fn backoff(&self, retries: u32) -> Duration {
        if !self.is_exponential {
            return self.backoff;
        }
        let grown = Backoff::new(self.backoff, BACKOFF_MAX.max(self.backoff)).delay(retries);
        grown + grown * (self.jitter.hash_one(retries) % 25) as u32 / 100
    }
}

struct Statuses(Vec<RangeInclusive<u16>>);

impl Statuses {
    fn new(settings: &Settings, key: &str) -> Result<Statuses, ConfigError> {
        let ranges = settings.list(key).map(parse_range).collect::<Option<_>>();
        let message = "must be statuses and ranges, such as 408,429,500-504 or 500-";
        ranges
            .map(Statuses)
            .ok_or_else(|| ConfigError::new(key, message))
    }

    fn contains(&self, status: u16) -> bool {
        self.0.iter().any(|range| range.contains(&status))
    }
}

fn parse_range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let status = |text: &str| {
        text.trim()
            .parse()
            .ok()
            .filter(|status| (100..1000).contains(status))
    };
    let range = status(first)?..=if last.is_empty() { 999 } else { status(last)? };
    (!range.is_empty()).then_some(range)
}

fn mentions(response: &Response<Bytes>, word: &[u8]) -> bool {
    let challenge = response
        .headers()
        .get(WWW_AUTHENTICATE)
        .map(|it| it.as_bytes());
    let mut texts = challenge.into_iter().chain([&response.body()[..]]);
    texts.any(|text| memchr::memmem::find(&text.to_ascii_lowercase(), word).is_some())
}

/// The header has seconds or a date.
fn retry_after(response: &Response<Bytes>, now: SystemTime) -> Option<Duration> {
    let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?;
    let delay = match text.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => httpdate::parse_http_date(text)
            .ok()?
            .duration_since(now)
            .ok()?,
    };
    Some(delay.min(RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::Outcome::*;
    use super::*;
    use crate::http::tests::settings;

    fn judge(keys: &str, status: u16, retry_after: &str, retries: u32) -> Outcome {
        let keys = format!("http.api.url=http://localhost/${{key}}\n{keys}");
        let settings = settings(&crate::http::SINK, &keys);
        let requests = Requests::new(&settings, "c".into()).unwrap();
        let policy = Policy::new(&settings, &requests).unwrap();
        let response = Response::builder()
            .status(status)
            .header(RETRY_AFTER, retry_after)
            .body(Bytes::new());
        policy.judge(
            &Method::POST,
            &Ok(response.unwrap()),
            retries,
            SystemTime::UNIX_EPOCH,
        )
    }

    #[test]
    fn only_a_permanent_client_error_refuses_a_record() {
        let cases = [
            (204, Delivered),
            (302, Misconfigured),
            (401, Misconfigured),
            (404, Refused),
            (422, Refused),
            (429, Unavailable),
            (500, Unavailable),
        ];
        for (status, outcome) in cases {
            assert_eq!(judge("", status, "", 10), outcome, "{status}");
        }
        assert_matches!(
            judge("retry.on.status.codes=400-", 400, "", 9),
            RetryAfter(_)
        );
        assert_eq!(judge("retry.on.status.codes=400-", 400, "", 10), Refused);
        assert_eq!(
            judge("retry.on.status.codes=502-504", 500, "", 0),
            Unavailable
        );
    }

    #[test]
    fn a_conflict_with_an_earlier_attempt_is_retried() {
        assert_eq!(judge("", 409, "", 0), Refused);
        assert_matches!(judge("", 409, "", 1), RetryAfter(_));
        assert_eq!(judge("", 409, "", 10), Refused);
        assert_eq!(judge("refuse.on.status.codes=409", 409, "", 1), Refused);
    }

    #[test]
    fn the_pause_doubles_up_to_a_limit() {
        for (retries, seconds) in [(0, 3), (1, 6), (4, 48), (5, 60), (1000, 60)] {
            let least = Duration::from_secs(seconds);
            let outcome = judge("max.retries=5000", 503, "", retries);
            assert_matches!(outcome, RetryAfter(pause) if (least..least * 5 / 4).contains(&pause));
        }
    }

    #[test]
    fn retry_after_lengthens_the_pause() {
        for (header, seconds) in [
            ("20", 20),
            ("1", 3),
            ("Thu, 01 Jan 1970 00:02:00 GMT", 120),
            ("99999999999", 3600),
            ("soon", 3),
        ] {
            assert_eq!(
                judge("retry.backoff.policy=constant_value", 429, header, 4),
                RetryAfter(Duration::from_secs(seconds))
            );
        }
    }
}
