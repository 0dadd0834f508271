//! Casts to text and from text.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringArray};
use datafusion::arrow::datatypes::DataType::{self, Binary, Float64, Int64, Utf8};
use datafusion::arrow::datatypes::{Float64Type, Int64Type};
use datafusion::common::{
    DataFusionError, Result, ScalarValue, exec_datafusion_err, exec_err, internal_err,
};
use datafusion::logical_expr::ScalarUDF;
use klamm_sql_postgres_values::{PgType, cell_text, prepare_cells, read_bytes, split_array};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::Precision;
use super::kernel::{ANY, Row, by_column, by_row};
use super::lists::list_of_texts;

/// Stands for a cast to `NUMERIC` without a precision, whose type depends on its argument.
pub const AS_DECIMAL: &str = "as_decimal";
/// Marks an integer that is a `double precision` in PostgreSQL.
pub const AS_FLOAT: &str = "as_float";
const JSON_DEPTH_MAX: usize = 128;

/// The text in which PostgreSQL's protocol sends a value. `is_local` says whether a timestamp is a local time.
pub fn as_text(is_local: bool) -> ScalarUDF {
    let name = if is_local { "as_local_text" } else { "as_text" };
    by_column(name, &[ANY], Utf8, move |arguments| {
        let kind = PgType::of(arguments[0].data_type(), is_local);
        let values = prepare_cells(&arguments[0], kind).map_err(failure)?;
        texts_of(&values, |row| {
            cell_text(&values, row, kind).map_err(failure)
        })
    })
}

/// A struct, a map or a list as JSON.
pub fn as_json() -> ScalarUDF {
    by_column("as_json", &[ANY], Utf8, |arguments| {
        texts_of(&arguments[0], |row| json_at(&arguments[0], row))
    })
}

/// A double as the text of a `numeric`. Only 15 digits of a `double precision` count.
pub fn in_digits(precision: Precision) -> ScalarUDF {
    by_row(
        format!("as_{precision:?}_digits").to_lowercase(),
        &[Float64],
        Utf8,
        move |row| {
            let number = match (row.get::<Float64Type>(0), precision) {
                (number, Precision::Float) => format!("{number:.14e}").parse().unwrap_or(number),
                (number, Precision::Numeric) => number,
            };
            Ok((number + 0.0).to_string().replace("inf", "Infinity"))
        },
    )
}

/// Reads a `bytea`.
pub fn as_bytes() -> ScalarUDF {
    by_row("as_bytes", &[Utf8], Binary, |row| {
        Ok(ScalarValue::Binary(Some(
            read_bytes(row.text(0)).map_err(failure)?,
        )))
    })
}

/// Reads an array such as `{a,b}`.
pub fn as_items() -> ScalarUDF {
    by_row("as_items", &[Utf8], DataType::new_list(Utf8, true), |row| {
        Ok(list_of_texts(split_array(row.text(0)).map_err(failure)?))
    })
}

pub fn as_decimal() -> ScalarUDF {
    by_column(AS_DECIMAL, &[ANY], DataType::Decimal128(38, 10), |_| {
        internal_err!("the dialect replaces it")
    })
}

pub fn as_float() -> ScalarUDF {
    by_column(AS_FLOAT, &[ANY], ANY, |arguments| Ok(arguments[0].clone()))
}

pub fn as_varchar() -> ScalarUDF {
    by_row("as_varchar", &[Utf8, Int64], Utf8, |row| {
        Ok(String::from_iter(
            row.text(0).chars().take(row.get::<Int64Type>(1) as usize),
        ))
    })
}

pub fn as_uuid() -> ScalarUDF {
    by_row("as_uuid", &[Utf8], Utf8, |row| {
        let uuid = Uuid::try_parse(row.text(0))
            .map_err(|_| exec_datafusion_err!("'{}' isn't a UUID", row.text(0)))?;
        Ok(uuid.to_string())
    })
}

/// A cast to `json`, which leaves a text as it is.
pub fn checked_json() -> ScalarUDF {
    by_row("as_checked_json", &[ANY], Utf8, |row| {
        let json = json_at(&row.arrays[0], row.index)?;
        parse_json::<&RawValue>(&json)?;
        Ok(json)
    })
}

pub fn as_jsonb() -> ScalarUDF {
    by_row("as_jsonb", &[ANY], Utf8, |row| {
        normalized_json(parse_json(&json_at(&row.arrays[0], row.index)?)?, 0)
    })
}

pub fn convert_from() -> ScalarUDF {
    by_row("convert_from", &[Binary, Utf8], Utf8, |row| {
        check_encoding(row)?;
        let bytes = row.arrays[0].as_binary::<i32>().value(row.index);
        String::from_utf8(bytes.into()).map_err(|_| exec_datafusion_err!("the bytes aren't UTF-8"))
    })
}

pub fn convert_to() -> ScalarUDF {
    by_row("convert_to", &[Utf8, Utf8], Binary, |row| {
        check_encoding(row).map(|()| ScalarValue::Binary(Some(row.text(0).into())))
    })
}

fn check_encoding(row: Row<'_>) -> Result<()> {
    match row.text(1).replace('-', "").eq_ignore_ascii_case("utf8") {
        true => Ok(()),
        false => exec_err!("the only encoding is UTF8, not '{}'", row.text(1)),
    }
}

fn failure(error: anyhow::Error) -> DataFusionError {
    exec_datafusion_err!("{error}")
}

fn texts_of(values: &ArrayRef, text_at: impl Fn(usize) -> Result<String>) -> Result<ArrayRef> {
    let texts = (0..values.len()).map(|row| values.is_valid(row).then(|| text_at(row)).transpose());
    Ok(Arc::new(texts.collect::<Result<StringArray>>()?))
}

fn json_at(values: &ArrayRef, row: usize) -> Result<String> {
    Ok(klamm_sql_output::text(values, row)
        .map_err(failure)?
        .unwrap_or_default())
}

fn parse_json<'a, T: serde::Deserialize<'a>>(json: &'a str) -> Result<T> {
    serde_json::from_str(json).map_err(|error| exec_datafusion_err!("a text isn't JSON: {error}"))
}

/// With PostgreSQL's spaces and its order of members. Of members with the same name, the last one counts.
fn normalized_json(json: &RawValue, depth: usize) -> Result<String> {
    let (json, inner) = (json.get(), |part: &RawValue| {
        normalized_json(part, depth + 1)
    });
    let quoted = |text: String| serde_json::Value::from(text).to_string();
    Ok(match json.as_bytes()[0] {
        _ if depth > JSON_DEPTH_MAX => return exec_err!("JSON may have {JSON_DEPTH_MAX} levels"),
        b'{' => {
            let mut members = Vec::from_iter(parse_json::<BTreeMap<String, &RawValue>>(json)?);
            members.sort_by_key(|(name, _)| name.len());
            let members = members
                .into_iter()
                .map(|(name, value)| Ok(format!("{}: {}", quoted(name), inner(value)?)));
            format!("{{{}}}", members.collect::<Result<Vec<_>>>()?.join(", "))
        }
        b'[' => {
            let items = parse_json::<Vec<&RawValue>>(json)?.into_iter().map(inner);
            format!("[{}]", items.collect::<Result<Vec<_>>>()?.join(", "))
        }
        b'"' => quoted(parse_json(json)?),
        b'-' | b'0'..=b'9' if json.contains(['e', 'E']) => parse_json::<f64>(json)?.to_string(),
        b'-' if json[1..].trim_matches(['0', '.']).is_empty() => json[1..].into(),
        _ => json.into(),
    })
}
