//! The values that have a special meaning in Debezium's records. The source writes them, and the sink recognises them.

use klamm_connect::{ConfigError, Data, Header, Record, Schema, Settings, Text, Type, Value};
use klamm_value::LAYOUT;
use md5::{Digest, Md5};

/// `infinity` and `-infinity` as dates.
pub const INFINITE_DAYS: [i64; 2] = [2_146_033_979, -2_147_472_691];
/// `infinity` and `-infinity` as timestamps.
pub const INFINITE_MILLIS: [i64; 2] = [9_223_372_036_825_200_000, -9_223_372_036_832_400_000];

/// The header of a delete whose row follows at once, with the same key in another form. Only consumers that compare keys as
/// bytes need the delete.
pub const ROW_FOLLOWS: &str = "__klamm.row.follows";

/// What stands for a large value that an update didn't change.
pub fn placeholder(settings: &Settings) -> Result<Vec<u8>, ConfigError> {
    const KEY: &str = "unavailable.value.placeholder";
    let text = settings.text(KEY);
    let bytes = text
        .strip_prefix("hex:")
        .map_or(Ok(text.into()), hex::decode);
    bytes.map_err(|_| ConfigError::new(KEY, "hex: must be followed by pairs of hexadecimal digits"))
}

/// The placeholder in a field that holds UUIDs.
pub fn placeholder_uuid(placeholder: &[u8]) -> String {
    let uuid = uuid::Builder::from_md5_bytes(Md5::digest(placeholder).into());
    uuid.into_uuid().to_string()
}

/// The header by which a source that copies tables again says which layout a record has. With a new version, all rows follow
/// again, so a sink may change its table and skip the rows of earlier versions.
#[derive(Clone, Debug, PartialEq)]
pub struct LayoutMark {
    pub version: u64,
    /// The table's topic before any transform, which also tells the tables of two sources apart.
    pub table: String,
    /// The old and new names of fields.
    pub renamed: Vec<(String, String)>,
}

impl LayoutMark {
    /// Such as `v1767225600000 ["shop.public.orders",[]]`. The letter keeps a header converter from reading it as a number or a list.
    pub fn header(&self) -> Header {
        let text = format!(
            "v{} {}",
            self.version,
            serde_json::json!([self.table, self.renamed])
        );
        Header {
            name: Text::from_static(LAYOUT),
            data: Data::new(&Schema::of(Type::String), text),
        }
    }

    /// The header's text, if the record has it.
    pub fn text_in(record: &Record) -> Option<Text> {
        let header = record
            .headers
            .iter()
            .rfind(|header| header.name == LAYOUT)?;
        match &header.data.value {
            Value::String(text) => Some(text.clone()),
            Value::Bytes(bytes) => bytes.clone().try_into().ok(),
            _ => None,
        }
    }

    pub fn parse(text: &str) -> Option<LayoutMark> {
        let (version, rest) = text.strip_prefix('v')?.split_once(' ')?;
        let (table, renamed) = serde_json::from_str(rest).ok()?;
        Some(LayoutMark {
            version: version.parse().ok()?,
            table,
            renamed,
        })
    }
}
