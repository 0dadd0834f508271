//! What the inputs and answers of several endpoints have in common.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use klamm_inspect::brokers::Missing;
use klamm_inspect::usage::Rates;
use klamm_model::{BrokerId, Offset};

const PAGE_ITEMS: usize = 100;
const PAGE_ITEMS_MAX: usize = 1000;

/// The input of an endpoint that needs none.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Nothing {}

/// The input of an endpoint that is about one thing.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Named {
    pub name: String,
}

/// The input of a list that has one order.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Listing {
    /// Only items that contain this text, in any letter case.
    pub search: String,
    /// The number of items to skip.
    pub offset: usize,
    /// At most 1,000; by default 100.
    pub limit: Option<usize>,
}

/// A part of a list.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "PageOf{T}")]
pub struct Page<T> {
    pub items: Vec<T>,
    /// The length of the whole list.
    pub total: usize,
    pub missing: Vec<MissingNode>,
}

impl<T> Page<T> {
    pub fn of(all: Vec<T>, offset: usize, limit: Option<usize>) -> Page<T> {
        Page {
            total: all.len(),
            items: (all.into_iter().skip(offset))
                .take(limit.unwrap_or(PAGE_ITEMS).min(PAGE_ITEMS_MAX))
                .collect(),
            missing: Vec::new(),
        }
    }

    pub fn map<U>(self, missing: Missing, item: impl FnMut(T) -> U) -> Page<U> {
        Page {
            items: self.items.into_iter().map(item).collect(),
            total: self.total,
            missing: missing_nodes(missing),
        }
    }
}

/// Returns whether a text contains this one, in any letter case.
pub fn containing(search: &str) -> impl Fn(&str) -> bool + use<> {
    let search = search.trim().to_lowercase();
    move |text| search.is_empty() || text.to_lowercase().contains(&search)
}

/// A node whose part of the answer is missing.
#[derive(Serialize, JsonSchema)]
pub struct MissingNode {
    node: i32,
    reason: String,
}

pub fn missing_nodes(missing: Missing) -> Vec<MissingNode> {
    (missing.into_iter().map(|(node, reason)| MissingNode {
        node: node.0,
        reason,
    }))
    .collect()
}

pub fn ids(nodes: &[BrokerId]) -> Vec<i32> {
    nodes.iter().map(|it| it.0).collect()
}

/// Per second, as the mean of the last five.
#[derive(Serialize, JsonSchema)]
pub struct Traffic {
    records_in: f64,
    bytes_in: f64,
    bytes_out: f64,
}

impl From<Rates> for Traffic {
    fn from(
        Rates {
            records_in,
            bytes_in,
            bytes_out,
        }: Rates,
    ) -> Traffic {
        Traffic {
            records_in,
            bytes_in,
            bytes_out,
        }
    }
}

/// A 64-bit integer. It is a string in JSON, since JavaScript would round it.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Int64(pub i64);

impl From<Int64> for String {
    fn from(number: Int64) -> String {
        number.0.to_string()
    }
}

impl TryFrom<String> for Int64 {
    type Error = String;

    fn try_from(text: String) -> Result<Int64, String> {
        text.parse()
            .map(Int64)
            .map_err(|_| format!("{text:?} isn't a 64-bit integer"))
    }
}

impl From<Offset> for Int64 {
    fn from(offset: Offset) -> Int64 {
        Int64(offset.0)
    }
}

impl From<u64> for Int64 {
    fn from(count: u64) -> Int64 {
        Int64(count.try_into().unwrap_or(i64::MAX))
    }
}

impl JsonSchema for Int64 {
    fn schema_name() -> Cow<'static, str> {
        "Int64".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": "string", "pattern": "^-?[0-9]+$", "description": "A 64-bit integer." })
    }
}
