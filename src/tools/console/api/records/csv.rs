//! Records as rows of CSV (RFC 4180) in which a spreadsheet finds no formula.

use std::collections::HashMap;

use serde_json::value::RawValue;

const COLUMNS: [&str; 6] = [
    "partition",
    "offset",
    "timestamp",
    "key",
    "value",
    "headers",
];
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
/// A spreadsheet that splits at semicolons or tabs ignores the quotes, so a cell may begin after each of these.
const CELL_ENDS: [char; 4] = [';', '\t', '\r', '\n'];

/// Converts a line of the JSON export. Strings become their text, null nothing, and other values stay JSON.
pub fn row(line: &str) -> serde_json::Result<String> {
    let fields: HashMap<&str, &RawValue> = serde_json::from_str(line)?;
    let cells = COLUMNS.map(|name| {
        let json = fields.get(name).map_or("null", |it| it.get());
        match serde_json::from_str::<Option<String>>(json) {
            Ok(text) => text.as_deref().map(cell).unwrap_or_default(),
            Err(_) => cell(json),
        }
    });
    Ok(cells.join(","))
}

fn cell(text: &str) -> String {
    if is_number(text) {
        return text.to_owned();
    }
    let is_skipped =
        |it: char| it.is_whitespace() || it.is_control() || "\"\u{200b}\u{feff}".contains(it);
    let mut safe = String::from(if text.starts_with(['\t', '\r']) {
        "'"
    } else {
        ""
    });
    for part in text.split_inclusive(CELL_ENDS) {
        if part
            .trim_start_matches(is_skipped)
            .starts_with(FORMULA_STARTS)
        {
            safe.push('\'');
        }
        safe.push_str(part);
    }
    format!("\"{}\"", safe.replace('"', "\"\""))
}

/// A JSON number such as `-0.25` or `-1e3`, whose sign starts no formula.
fn is_number(text: &str) -> bool {
    text.trim() == text && text.parse::<serde_json::Number>().is_ok()
}
