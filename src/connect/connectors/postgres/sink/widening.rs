//! The changes of a column that keep all its values: a wider type, and no `NOT NULL`.

use super::table::{Column, Precision};

const INTEGERS: [&str; 3] = ["smallint", "integer", "bigint"];

/// Whether the second type holds all values of the first, and more. The names are those of [`Meaning::column_type`].
///
/// [`Meaning::column_type`]: super::types::Meaning::column_type
pub fn widens(narrow: &str, wide: &str) -> bool {
    let rank = |name| INTEGERS.iter().position(|integer| *integer == name);
    match (rank(narrow), rank(wide)) {
        (Some(narrow), Some(wide)) => narrow < wide,
        (Some(_), None) => wide == "numeric" || wide == "double precision" && narrow != "bigint",
        _ => matches!(
            (narrow, wide),
            ("real", "double precision") | ("date", "timestamp")
        ),
    }
}

/// Whether keys of these types are equal just if their texts are.
pub fn are_comparable(one: &str, other: &str) -> bool {
    one == other || is_integer(one) && is_integer(other)
}

pub fn is_integer(type_name: &str) -> bool {
    INTEGERS.contains(&type_name)
}

/// Whether the column would store this value as it is.
pub fn holds(column: &Column, text: &str) -> bool {
    match column.narrow_type {
        Some("smallint") => text.parse::<i16>().is_ok(),
        Some("integer") => text.parse::<i32>().is_ok(),
        Some("bigint") => text.parse::<i64>().is_ok(),
        _ => column
            .precision
            .and_then(|precision| Precision::loss(precision, text))
            .is_none(),
    }
}

/// `12` for `12.00`, which PostgreSQL doesn't take for an integer.
pub fn as_integer(text: &str) -> Option<&str> {
    let (whole, fraction) = text.split_once('.')?;
    (!whole.is_empty() && fraction.bytes().all(|digit| digit == b'0')).then_some(whole)
}
