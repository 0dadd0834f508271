//! The functions, operators and casts in queries of system tables.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use anyhow::Result;
use datafusion::arrow::array::StringArray;
use datafusion::arrow::datatypes::DataType;
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::{
    self, BinaryOperator, Expr, FunctionArguments, SelectItem, SetExpr,
};
use datafusion::sql::sqlparser::keywords::{
    ALL_KEYWORDS, ALL_KEYWORDS_INDEX, RESERVED_FOR_TABLE_ALIAS,
};
use klamm_client::TopicMetadata;
use klamm_sql_functions::{text_function, texts};
use klamm_sql_language::{arguments_of, fill, text_of};
use klamm_sql_postgres_values::PgType;

use super::name_of;
use crate::dialect::{SCHEMA, rewrite_expressions, string};

pub const PRIVILEGE_TESTS: [&str; 2] = ["has_table_privilege", "has_any_column_privilege"];

/// The OIDs of the topics, each with a privilege in lower case that the client has on it.
pub type Rights = HashSet<(i64, String)>;

pub fn translate(syntax: &mut ast::Statement) -> Result<()> {
    rewrite_expressions(syntax, |expr| {
        Ok(match &*expr {
            Expr::Function(call) => function(call),
            Expr::Cast {
                expr,
                data_type: ast::DataType::Custom(name, _),
                ..
            } => cast(expr, &name_of(name)),
            Expr::Cast {
                expr,
                data_type: ast::DataType::Regclass,
                ..
            } => cast(expr, "regclass"),
            Expr::Cast {
                expr, data_type, ..
            } if data_type.to_string() == "oid[]" => Some((**expr).clone()),
            Expr::Subquery(query) => aggregated(query),
            Expr::Collate { expr, .. } => Some((**expr).clone()),
            Expr::BinaryOp {
                left,
                op: BinaryOperator::PGCustomBinaryOperator(path),
                right,
            } => path.last().and_then(|name| operator(name, left, right)),
            // A `regproc` is both a name and an OID, and ADBC asks for the types that have these functions.
            Expr::BinaryOp {
                left,
                op: BinaryOperator::NotEq,
                right,
            } if ["typreceive", "typsend"].contains(&&*left.to_string())
                && right.to_string() == "0" =>
            {
                Some(fill("true", &[]))
            }
            Expr::CompoundIdentifier(path) if path.len() == 3 => {
                Some(Expr::CompoundIdentifier(path[1..].into()))
            }
            other => asks_for_search_path(other),
        })
    })
}

/// Grafana takes the search path apart in a subquery. This gives the same for the only path that there is.
pub fn asks_for_search_path(expr: &Expr) -> Option<Expr> {
    let Expr::InSubquery {
        expr,
        subquery,
        negated: false,
    } = expr
    else {
        return None;
    };
    let splits_path = subquery
        .to_string()
        .contains("string_to_array(current_setting('search_path')");
    splits_path.then(|| fill("$0 = $1", &[expr, &string(SCHEMA)]))
}

/// DataFusion needs an aggregate to be sure that a look-up in another table has one row.
fn aggregated(query: &ast::Query) -> Option<Expr> {
    let mut query = query.clone();
    let SetExpr::Select(select) = &mut *query.body else {
        return None;
    };
    match (&mut select.projection[..], &query.limit_clause) {
        ([SelectItem::UnnamedExpr(value)], None) if !value.to_string().contains('(') => {
            *value = fill("max($0)", &[value])
        }
        _ => return None,
    }
    Some(Expr::Subquery(query.into()))
}

/// psql and the JDBC driver name the schema of an operator, as in `OPERATOR(pg_catalog.~~)`.
fn operator(name: &str, left: &Expr, right: &Expr) -> Option<Expr> {
    let plain = match name {
        "~~" => "LIKE",
        "~" | "!~" | "=" | "||" => name,
        _ => return None,
    };
    Some(fill(&format!("$0 {plain} $1"), &[left, right]))
}

fn function(call: &ast::Function) -> Option<Expr> {
    let arguments = arguments_of(call);
    let template = match (&*name_of(&call.name), arguments.len()) {
        // The user can only be the client's own.
        (name, 2 | 3) if PRIVILEGE_TESTS.contains(&name) => {
            return Some(fill(
                "has_right($0::text, $1)::boolean",
                &arguments[arguments.len() - 2..],
            ));
        }
        (
            "pg_table_is_visible"
            | "pg_type_is_visible"
            | "has_schema_privilege"
            | "has_database_privilege",
            _,
        ) => "true",
        ("pg_my_temp_schema", 0) => "0",
        ("pg_encoding_to_char", _) => "'UTF8'",
        (
            "obj_description"
            | "col_description"
            | "shobj_description"
            | "pg_get_expr"
            | "pg_get_userbyid"
            | "pg_size_pretty"
            | "pg_get_constraintdef"
            | "pg_get_indexdef"
            | "pg_get_partkeydef",
            _,
        ) => "NULL::text",
        // psql lists a table's options with it.
        ("array", _) if matches!(&call.args, FunctionArguments::Subquery(it) if it.to_string().contains("reloptions")) => {
            "NULL::text[]"
        }
        ("array_upper", 2) => "array_length($0)::bigint",
        ("format_type", 2) => "format_type($0::text, coalesce($1, -1)::text)",
        ("to_regtype", 1) => "type_oid($0)::bigint",
        ("to_regclass", 1) => "topic_oid($0)::bigint",
        ("parse_ident", 1) => {
            let elem = parse_ident(&text_of(arguments[0])?)
                .iter()
                .map(|it| string(it))
                .collect();
            return Some(Expr::Array(ast::Array { elem, named: true }));
        }
        _ => return None,
    };
    Some(fill(template, &arguments))
}

/// In PostgreSQL a `regclass` or a `regtype` is both a name and an OID. Here it is the one that the query didn't have.
fn cast(value: &Expr, kind: &str) -> Option<Expr> {
    let template = match (kind, text_of(value)) {
        ("regclass", Some(_)) => "topic_oid($0)::bigint",
        ("regclass", None) => "quote_ident(topic_name($0::text))",
        ("regtype", Some(_)) => "type_oid($0)::bigint",
        ("regtype", None) => "format_type($0::text, '-1')",
        ("regproc", Some(_)) => "replace($0, 'pg_catalog.', '')",
        ("oid" | "int2" | "int4" | "int8", _) => "$0::bigint",
        ("text" | "name" | "char" | "varchar", _) => "$0::text",
        _ => return None,
    };
    Some(fill(template, &[value]))
}

pub fn register(context: &SessionContext, topics: &BTreeMap<i64, TopicMetadata>, rights: Rights) {
    let names: HashMap<_, _> = topics
        .iter()
        .map(|(oid, it)| (oid.to_string(), it.name.to_string()))
        .collect();
    let oids: HashMap<_, _> = names
        .iter()
        .map(|(oid, name)| (name.clone(), oid.clone()))
        .collect();
    let oids_by_name = oids.clone();
    add(context, "has_right", move |[table, privileges]| {
        let oid = oids_by_name
            .get(parse_ident(table).last()?)
            .map_or(table, String::as_str)
            .parse()
            .ok()?;
        let is_granted = |privilege: &str| rights.contains(&(oid, privilege.trim().to_lowercase()));
        Some(privileges.split(',').any(is_granted).to_string())
    });
    add(context, "topic_name", move |[oid]| names.get(oid).cloned());
    add(context, "topic_oid", move |[name]| {
        oids.get(parse_ident(name).last()?).cloned()
    });
    add(context, "type_oid", |[name]| {
        Some(PgType::named(name)?.oid().to_string())
    });
    add(context, "format_type", |[oid, modifier]| {
        Some(PgType::with_oid(oid.parse().ok()?)?.standard_name(modifier.parse().ok()?))
    });
    add(context, "quote_ident", |[name]| Some(quote_ident(name)));
}

/// Adds a function from texts to a text.
fn add<const N: usize>(
    context: &SessionContext,
    name: &'static str,
    compute: impl Fn([&str; N]) -> Option<String> + Send + Sync + 'static,
) {
    context.register_udf(text_function(name, N, DataType::Utf8, move |arguments| {
        let columns = Vec::from_iter(arguments.iter().map(|it| Vec::from_iter(texts(it))));
        let result = |row: usize| {
            compute(
                Vec::from_iter(columns.iter().filter_map(|it| it[row]))
                    .try_into()
                    .ok()?,
            )
        };
        Ok(Arc::new(StringArray::from_iter(
            (0..columns[0].len()).map(result),
        )))
    }));
}

fn quote_ident(name: &str) -> String {
    let is_plain = name
        .chars()
        .all(|it| matches!(it, 'a'..='z' | '0'..='9' | '_'))
        && name.starts_with(|it: char| !it.is_ascii_digit());
    let keyword = ALL_KEYWORDS
        .binary_search(&&*name.to_uppercase())
        .map(|it| ALL_KEYWORDS_INDEX[it]);
    let is_reserved = keyword.is_ok_and(|it| RESERVED_FOR_TABLE_ALIAS.contains(&it))
        || [
            "case", "false", "from", "interval", "not", "null", "true", "user",
        ]
        .contains(&name);
    match is_plain && !is_reserved {
        true => name.into(),
        false => format!("\"{}\"", name.replace('"', "\"\"")),
    }
}

/// The parts of a table's name. Those of topics contain no quotes.
fn parse_ident(name: &str) -> Vec<String> {
    let mut is_in_quotes = false;
    let parts = name.split(|letter| {
        is_in_quotes ^= letter == '"';
        letter == '.' && !is_in_quotes
    });
    parts
        .map(|it| {
            if it.starts_with('"') {
                it.replace('"', "")
            } else {
                it.to_lowercase()
            }
        })
        .collect()
}
