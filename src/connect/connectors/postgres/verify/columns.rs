//! Pairs the columns of a table with those of its copy, and finds expressions whose texts are equal if their values are.

use std::collections::HashMap;

use klamm_connect::{Error, Result};

use super::super::changes::Original;
use super::super::connection::{Connection, identifier, literal};
use super::super::sink::Copies;

/// A column of the original, and that of the copy.
pub struct Pairing {
    pub name: String,
    pub terms: [Term; 2],
}

/// A column on one side, in SQL.
#[derive(Clone)]
pub struct Term {
    /// `None` if the copy lacks it.
    pub column: Option<String>,
    /// The text that is compared.
    pub text: String,
    /// The text that the other side's column takes.
    pub transfer: String,
    /// For a column of the key: what sorts alike on both sides, and the type of a value to compare that with.
    pub order: Option<(String, String)>,
}

#[derive(Clone, PartialEq)]
struct ColumnType {
    /// With domains resolved.
    name: String,
    /// As in `pg_type`.
    category: String,
    collation: String,
}

/// Without a `copy`, the original's own types stand for those of the copy.
pub async fn pair(
    original: &mut Original,
    connection: &mut Connection,
    copy: Option<&str>,
    copies: &Copies,
    ignored: &[String],
) -> Result<Vec<Pairing>> {
    if original.key_columns == 0 {
        return Err(Error::data("it has no key"));
    }
    let encoding = "SHOW server_encoding";
    let (own, copied) = (
        original.connection.query(encoding).await?,
        connection.query(encoding).await?,
    );
    if own.first().map(|row| row.text(0)) != copied.first().map(|row| row.text(0)) {
        return Err(Error::data("the two databases have different encodings"));
    }
    let own_types = types(&mut original.connection, &format!("{}::oid", original.oid)).await?;
    let copied_types = match copy {
        Some(copy) => types(connection, &format!("to_regclass({})", literal(copy))).await?,
        None => HashMap::new(),
    };
    let mut pairings = Vec::new();
    for (index, (name, field)) in original.columns.iter().enumerate() {
        let is_key = index < original.key_columns;
        let Some(copied) = copies
            .column(field, is_key)?
            .filter(|_| is_key || !ignored.contains(name))
        else {
            continue;
        };
        let own_type = own_types
            .get(name)
            .ok_or_else(|| Error::retriable("its columns have changed"))?;
        let terms = match copied_types
            .get(&copied)
            .or(copy.is_none().then_some(own_type))
        {
            Some(other) if other.name == "timestamp" && copies.shifts_timestamps() => None,
            Some(other) => terms([name, &copied], [own_type, other], is_key),
            None if is_key => {
                return Err(Error::data(format!(
                    "the copy lacks the column {copied} of the key"
                )));
            }
            None => terms([name, &copied], [own_type, own_type], false).map(|[own, _]| {
                let missing = Term {
                    column: None,
                    text: "NULL::text".into(),
                    transfer: String::new(),
                    order: None,
                };
                [own, missing]
            }),
        };
        let terms = terms.ok_or_else(|| {
            let remedy = match is_key {
                true => "give the copy's key the same type",
                false => "leave it out with --ignore-column",
            };
            Error::data(format!(
                "its column {name} is of type {}, which can't be compared \
                 with the copy's {}: {remedy}",
                own_type.name,
                copied_types.get(&copied).unwrap_or(own_type).name
            ))
        })?;
        pairings.push(Pairing {
            name: name.clone(),
            terms,
        });
    }
    Ok(pairings)
}

/// By the columns' names. `table` is an expression for an OID.
async fn types(connection: &mut Connection, table: &str) -> Result<HashMap<String, ColumnType>> {
    let sql = format!(
        "SELECT attname, t.typname, t.typcategory, CASE attcollation
             WHEN 0 THEN ''
             WHEN 100 THEN (SELECT concat(encoding, datcollate, to_jsonb(d)->>'daticulocale', to_jsonb(d)->>'datlocale', to_jsonb(d)->>'datcollversion')
                 FROM pg_database d WHERE datname = current_database())
             ELSE (SELECT concat(collname, collversion) FROM pg_collation WHERE oid = attcollation) END
         FROM pg_attribute JOIN pg_type own ON own.oid = atttypid
             JOIN pg_type t ON t.oid = coalesce(nullif(own.typbasetype, 0), own.oid)
         WHERE attrelid = {table} AND attnum > 0 AND NOT attisdropped"
    );
    let rows = connection.query(&sql).await?;
    let types = rows.iter().map(|row| {
        let [name, category, collation] = [1, 2, 3].map(|index| row.text(index).to_owned());
        (
            row.text(0).into(),
            ColumnType {
                name,
                category,
                collation,
            },
        )
    });
    Ok(types.collect())
}

/// `None` if the sink's conversion isn't known.
fn terms(names: [&String; 2], [own, other]: [&ColumnType; 2], is_key: bool) -> Option<[Term; 2]> {
    let (texts, transfer) = conversions(own, other)?;
    let are = |types: &[&str]| types.contains(&&*own.name) && types.contains(&&*other.name);
    let is_plain = matches!(&*own.category, "B" | "D" | "N" | "U") && own.name == other.name;
    // Only a column itself can use its index.
    let common_type = if are(&["int2", "int4", "int8"]) {
        Some("int8".into())
    } else if are(&["text", "varchar"]) && own.collation == other.collation {
        Some("text".into())
    } else {
        (is_plain && own.name != "money").then(|| identifier(&own.name))
    };
    Some([0, 1].map(|side| {
        let column = identifier(names[side]);
        let text = texts[side].replace('#', &column);
        let order = match &common_type {
            Some(type_name) => (column.clone(), type_name.clone()),
            None => (format!("({text}) COLLATE \"C\""), "text".into()),
        };
        Term {
            transfer: transfer.replace('#', &column),
            order: is_key.then_some(order),
            column: Some(column),
            text,
        }
    }))
}

/// The text of the column `#` on each side, and the original's text for the copy.
fn conversions(own: &ColumnType, other: &ColumnType) -> Option<([&'static str; 2], &'static str)> {
    const TEXT: &str = "#::text";
    const NUMBER: &str = "rtrim(rtrim((#::numeric + 0.0)::text, '0'), '.')";
    let is_float = |column: &ColumnType| column.name.starts_with("float");
    let are_of = |category| own.category == category && other.category == category;
    let both = |text| [text, text];
    Some(match (&*own.name, &*other.name) {
        ("money", _) | (_, "money") if are_of("N") => (both(NUMBER), "#::numeric::text"),
        ("numeric", _) | (_, "numeric") if are_of("N") && !is_float(own) && !is_float(other) => {
            (both(NUMBER), TEXT)
        }
        ("interval", "interval") => (both("justify_hours(#)::text"), TEXT),
        ("json" | "hstore", "jsonb") | ("hstore", "json") => {
            (both("#::jsonb::text"), "#::json::text")
        }
        ("bpchar", "text" | "varchar") => (
            both("rtrim(#::text)"),
            "CASE WHEN # IS NOT NULL THEN concat(#) END",
        ),
        ("bit", "bool") => (both("#::int::text"), TEXT),
        (own, other) if own == other => (both(TEXT), TEXT),
        // The text of a type that the source doesn't know.
        (_, "bytea") => (
            [TEXT, "convert_from(#, 'UTF8')"],
            "convert_to(#::text, 'UTF8')::text",
        ),
        // Unlike a cast, `concat` gives the text that the log has.
        ("inet" | "cidr", _) => (["nullif(concat(#), '')", TEXT], "nullif(concat(#), '')"),
        ("date" | "timestamp" | "timestamptz", "date" | "timestamp" | "timestamptz") => {
            (both("#::timestamptz::text"), TEXT)
        }
        ("jsonb", "json") => (both(TEXT), TEXT),
        _ if are_of("N") || are_of("A") || are_of("V") => (both(TEXT), TEXT),
        // Dates as text are those of ISO 8601.
        _ if other.category == "S"
            && !matches!(&*own.category, "D" | "T")
            && own.name != "bytea" =>
        {
            (both(TEXT), TEXT)
        }
        _ => return None,
    })
}
