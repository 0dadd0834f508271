//! An event, and its JSON. Requests choose most of its text, so its size is limited.

use std::net::IpAddr;

use serde::Serialize;
use serde_json::{Value, json};

use klamm_model::{BrokerId, Caller, Principal, Timestamp, truncated};

/// Longer texts are cut. No valid name is longer.
const TEXT_BYTES_MAX: usize = 1024;
/// Longer lists are cut.
pub const ITEMS_MAX: usize = 100;
/// The maximum size of an event's fields.
pub(super) const FIELDS_BYTES_MAX: usize = 16 * 1024;
/// The bytes of a text and the items of a list. The first limits with which an event fits are used.
const LIMITS: [(usize, usize); 4] = [(TEXT_BYTES_MAX, ITEMS_MAX), (256, 50), (256, 8), (0, 0)];
/// Stands for what is cut.
const CUT: &str = "...";

/// What has happened, without its time and node.
#[derive(Clone, Serialize)]
pub(super) struct Event<'a> {
    pub event: &'static str,
    pub principal: Option<&'a Principal>,
    pub address: Option<IpAddr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<&'static str>,
    #[serde(skip_serializing_if = "Value::is_null")]
    pub details: Value,
    #[serde(skip_serializing_if = "Value::is_null")]
    pub before: Value,
}

/// An event as a JSON object of at most [`FIELDS_BYTES_MAX`].
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Fields(String);

impl<'a> Event<'a> {
    /// An event without a caller.
    pub fn new(name: &'static str) -> Event<'a> {
        Event {
            event: name,
            principal: None,
            address: None,
            api: None,
            outcome: None,
            details: Value::Null,
            before: Value::Null,
        }
    }

    pub fn of(caller: &'a Caller, name: &'static str) -> Event<'a> {
        Event {
            principal: Some(&caller.principal),
            address: Some(caller.address),
            ..Event::new(name)
        }
    }

    pub fn fields(&self) -> Fields {
        let is_overlong = |it: &&Principal| it.as_str().len() > TEXT_BYTES_MAX;
        let shortened: Option<Principal> = (self.principal.filter(is_overlong))
            .and_then(|it| cut(it.as_str(), TEXT_BYTES_MAX).parse().ok());
        let within = |(text_bytes, items)| {
            let event = Event {
                principal: shortened.as_ref().or(self.principal),
                details: bounded(&self.details, text_bytes, items),
                before: bounded(&self.before, text_bytes, items),
                ..*self
            };
            let json = serde_json::to_string(&event).ok();
            json.filter(|json| json.len() <= FIELDS_BYTES_MAX)
        };
        let json = LIMITS.into_iter().find_map(within);
        Fields(json.unwrap_or_else(|| json!({ "event": self.event }).to_string()))
    }
}

impl Fields {
    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    /// The record for `count` equal events, the last of which happened at `time`.
    pub fn record(&self, node: BrokerId, time: Timestamp, count: u64) -> String {
        let time = jiff::Timestamp::from_millisecond(time.0).unwrap_or_default();
        let fields = &self.0[1..];
        format!(r#"{{"time":"{time:.3}","node":{node},"count":{count},{fields}"#)
    }
}

/// The text, or both its ends with a mark between them, so that padding at one end hides nothing.
pub(super) fn cut(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    let half = bytes_max.saturating_sub(CUT.len()) / 2;
    let tail = text.ceil_char_boundary(text.len() - half);
    format!("{}{CUT}{}", truncated(text, half), &text[tail..])
}

/// A name from a request, for the details of an event.
pub fn text(text: &str) -> String {
    cut(text, TEXT_BYTES_MAX)
}

fn bounded(value: &Value, text_bytes: usize, items: usize) -> Value {
    let inner = |value| bounded(value, text_bytes, items);
    match value {
        Value::String(text) => cut(text, text_bytes).into(),
        Value::Array(all) => {
            let mark = (all.len() > items).then(|| CUT.into());
            all.iter().take(items).map(inner).chain(mark).collect()
        }
        Value::Object(all) => {
            let mark = (all.len() > items).then(|| (CUT.to_owned(), Value::from(CUT)));
            let kept = all.iter().take(items);
            let kept = kept.map(|(name, value)| (cut(name, text_bytes), inner(value)));
            kept.chain(mark).collect()
        }
        other => other.clone(),
    }
}
