//! The values that have a special meaning in Debezium's records. The source writes them, and the sink recognises them.

use klamm_connect::{ConfigError, Settings};
use md5::{Digest, Md5};

/// `infinity` and `-infinity` as dates.
pub const INFINITE_DAYS: [i64; 2] = [2_146_033_979, -2_147_472_691];
/// `infinity` and `-infinity` as timestamps.
pub const INFINITE_MILLIS: [i64; 2] = [9_223_372_036_825_200_000, -9_223_372_036_832_400_000];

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
