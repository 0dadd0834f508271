//! A result's values as text, JSON and CSV.

use anyhow::Result;
use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Fields};
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};

const OPTIONS: FormatOptions<'_> =
    FormatOptions::new().with_timestamp_format(Some("%Y-%m-%dT%H:%M:%S%.fZ"));
/// With these, also in their full-width forms, a spreadsheet's formula can begin.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// `None` for null. Nested values are JSON.
pub fn text(array: &ArrayRef, row: usize) -> Result<Option<String>> {
    let formatted = || {
        ArrayFormatter::try_new(array, &OPTIONS)?
            .value(row)
            .try_to_string()
    };
    Ok(Some(match array.data_type() {
        kind if kind.is_null() || array.is_null(row) => return Ok(None),
        DataType::Struct(fields) => json_object(fields, array.as_struct().columns(), row)?,
        DataType::List(_) => {
            let items = array.as_list::<i32>().value(row);
            format!(
                "[{}]",
                joined((0..items.len()).map(|index| json(&items, index)))?
            )
        }
        DataType::Map(..) => {
            let pairs = array.as_map().value(row);
            let pair = |index| {
                member(
                    &text(pairs.column(0), index)?.unwrap_or_default(),
                    pairs.column(1),
                    index,
                )
            };
            format!("{{{}}}", joined((0..pairs.len()).map(pair))?)
        }
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView => {
            format!("\\x{}", formatted()?)
        }
        _ => formatted()?,
    }))
}

/// One row of these columns as a JSON object.
pub fn json_object(fields: &Fields, columns: &[ArrayRef], row: usize) -> Result<String> {
    Ok(format!(
        "{{{}}}",
        joined(
            fields
                .iter()
                .zip(columns)
                .map(|(field, it)| member(field.name(), it, row))
        )?
    ))
}

fn member(name: &str, array: &ArrayRef, row: usize) -> Result<String> {
    Ok(format!(
        "{}:{}",
        serde_json::to_string(name)?,
        json(array, row)?
    ))
}

/// NaN and the infinities are strings.
fn json(array: &ArrayRef, row: usize) -> Result<String> {
    Ok(match (text(array, row)?, array.data_type()) {
        (None, _) => "null".into(),
        (
            Some(json),
            DataType::Boolean | DataType::Struct(_) | DataType::List(_) | DataType::Map(..),
        ) => json,
        (Some(number), kind) if is_finite_number(&number, kind) => number,
        (Some(text), _) => serde_json::to_string(&text)?,
    })
}

/// Null is empty, and empty text has quotes.
pub fn csv(array: &ArrayRef, row: usize) -> Result<String> {
    Ok(match text(array, row)? {
        None => String::new(),
        Some(number) if is_finite_number(&number, array.data_type()) => number,
        Some(text) => csv_text(&text),
    })
}

/// The sign of a change is no formula.
pub fn csv_or_sign(array: &ArrayRef, row: usize) -> Result<String> {
    match text(array, row)? {
        Some(sign) if sign == "+" || sign == "-" => Ok(sign),
        _ => csv(array, row),
    }
}

pub fn csv_text(text: &str) -> String {
    let is_formula =
        text.trim_start().starts_with(FORMULA_STARTS) || text.starts_with(['\t', '\r']);
    let guard = if is_formula { "'" } else { "" };
    // Some spreadsheets also split at semicolons and tabs.
    match text.is_empty() || text.contains([',', ';', '\t', '"', '\r', '\n']) {
        true => format!("\"{guard}{}\"", text.replace('"', "\"\"")),
        false => format!("{guard}{text}"),
    }
}

fn is_finite_number(text: &str, kind: &DataType) -> bool {
    kind.is_numeric() && text.ends_with(|it: char| it.is_ascii_digit())
}

fn joined(parts: impl Iterator<Item = Result<String>>) -> Result<String> {
    Ok(parts.collect::<Result<Vec<_>>>()?.join(","))
}
