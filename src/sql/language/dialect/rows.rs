//! Spells out comparisons with rows and arrays, in which DataFusion would take NULL for a value.

use datafusion::common::{Result, plan_datafusion_err, plan_err};
use datafusion::sql::sqlparser::ast::{ArrayElemTypeDef, BinaryOperator, DataType, Expr, Value};
use klamm_sql_postgres_values::split_array;

use crate::{arguments_of, fill, text_of};

pub fn spelled_out(expr: &Expr) -> Result<Option<Expr>> {
    let each = |row: &Expr, test| {
        Some(joined(
            "AND",
            &Vec::from_iter(
                fields_of(row)?
                    .into_iter()
                    .map(|field| fill(test, &[field])),
            ),
        ))
    };
    match expr {
        Expr::BinaryOp { left, op, right } => compare(left, &op.to_string(), right),
        Expr::IsDistinctFrom(left, right) => compare(left, "IS DISTINCT FROM", right),
        Expr::IsNotDistinctFrom(left, right) => compare(left, "IS NOT DISTINCT FROM", right),
        Expr::IsNull(row) => Ok(each(row, "$0 IS NULL")),
        Expr::IsNotNull(row) => Ok(each(row, "$0 IS NOT NULL")),
        Expr::InList {
            expr: row,
            list,
            negated,
        } if fields_of(row).is_some() && !list.is_empty() => {
            let matches = list
                .iter()
                .map(|other| compare(row, "=", other))
                .collect::<Result<Option<Vec<_>>>>()?;
            Ok(matches.map(|matches| {
                fill(
                    if *negated { "NOT $0" } else { "$0" },
                    &[&joined("OR", &matches)],
                )
            }))
        }
        Expr::AnyOp {
            left,
            compare_op,
            right,
            ..
        } => quantify(left, compare_op, right, Quantifier::Any),
        Expr::AllOp {
            left,
            compare_op,
            right,
        } => quantify(left, compare_op, right, Quantifier::All),
        _ => Ok(None),
    }
}

fn fields_of(row: &Expr) -> Option<Vec<&Expr>> {
    match row {
        Expr::Tuple(fields) => Some(fields.iter().collect()),
        Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("row") => {
            Some(arguments_of(call))
        }
        Expr::Nested(inner) => fields_of(inner),
        _ => None,
    }
    .filter(|fields| !fields.is_empty())
}

/// `None` unless it compares two rows.
fn compare(left: &Expr, operator: &str, right: &Expr) -> Result<Option<Expr>> {
    let (Some(left), Some(right)) = (fields_of(left), fields_of(right)) else {
        return Ok(None);
    };
    if left.len() != right.len() {
        return plan_err!(
            "a row of {} values is compared with a row of {}",
            left.len(),
            right.len()
        );
    }
    let pairs = |operator: &str| {
        Vec::from_iter(
            left.iter()
                .zip(&right)
                .map(|(left, right)| fill(&format!("$0 {operator} $1"), &[left, right])),
        )
    };
    Ok(match operator {
        "=" | "IS NOT DISTINCT FROM" => Some(joined("AND", &pairs(operator))),
        "<>" | "IS DISTINCT FROM" => Some(joined("OR", &pairs(operator))),
        "<" | "<=" | ">" | ">=" => {
            let earlier = pairs(&operator[..1])
                .into_iter()
                .zip(pairs("="))
                .rev()
                .skip(1);
            let last = pairs(operator).pop();
            last.map(|last| {
                earlier.fold(last, |rest, (decides, ties)| {
                    fill("$0 OR $1 AND $2", &[&decides, &ties, &rest])
                })
            })
        }
        _ => None,
    })
}

#[derive(Clone, Copy, PartialEq)]
enum Quantifier {
    Any,
    All,
}

fn quantify(
    value: &Expr,
    operator: &BinaryOperator,
    array: &Expr,
    quantifier: Quantifier,
) -> Result<Option<Expr>> {
    let items = match (array, text_of(array)) {
        (Expr::Array(array), _) => array.elem.clone(),
        (
            Expr::Cast {
                expr,
                data_type: DataType::Array(ArrayElemTypeDef::SquareBracket(item_type, _)),
                ..
            },
            _,
        ) if let Expr::Array(array) = &**expr => array
            .elem
            .iter()
            .map(|item| fill(&format!("$0::{item_type}"), &[item]))
            .collect(),
        (_, Some(text)) => {
            let items = split_array(&text)
                .map_err(|error| plan_datafusion_err!("{error}"))?
                .into_iter();
            items
                .map(|item| Expr::value(item.map_or(Value::Null, Value::SingleQuotedString)))
                .collect()
        }
        (Expr::Subquery(_), _) => return Ok(None),
        _ if quantifier == Quantifier::All => return Ok(None),
        _ => {
            let unknown = "CASE WHEN cardinality($1) = 0 OR ($0 IS NOT NULL AND NOT has_null($1)) THEN false END";
            return Ok(Some(fill(
                &format!("CASE WHEN $0 {operator} ANY ($1) THEN true ELSE {unknown} END"),
                &[value, array],
            )));
        }
    };
    let typed = Vec::from_iter(items.iter().filter(|item| !matches!(item, Expr::Value(_))));
    let value = &with_common_type(value, &typed);
    let items = Vec::from_iter(items.iter().map(|item| with_common_type(item, &typed)));
    let tests = || {
        Vec::from_iter(
            items
                .iter()
                .map(|item| fill(&format!("$0 {operator} $1"), &[value, item])),
        )
    };
    Ok(Some(match (operator, quantifier) {
        _ if items.is_empty() => Expr::value(Value::Boolean(quantifier == Quantifier::All)),
        // `IN` can use an index.
        (BinaryOperator::Eq, Quantifier::Any) | (BinaryOperator::NotEq, Quantifier::All) => {
            Expr::InList {
                expr: value.clone().into(),
                list: items,
                negated: quantifier == Quantifier::All,
            }
        }
        (_, Quantifier::Any) => joined("OR", &tests()),
        (_, Quantifier::All) => joined("AND", &tests()),
    }))
}

/// A literal in quotes has the type of the whole array, not that of the item or value that it is compared with.
fn with_common_type(expr: &Expr, typed_items: &[&Expr]) -> Expr {
    match text_of(expr) {
        Some(_) if !typed_items.is_empty() => {
            let holes = Vec::from_iter((0..=typed_items.len()).map(|index| format!("${index}")));
            let arguments = [&[expr], typed_items].concat();
            fill(&format!("coalesce({})", holes.join(", ")), &arguments)
        }
        _ => expr.clone(),
    }
}

/// With `AND` or `OR`. A long chain of those would overflow the optimiser's stack, and `IN` has the same rules for null.
fn joined(operator: &str, conditions: &[Expr]) -> Expr {
    const CHAIN_MAX: usize = 16;
    if conditions.len() > CHAIN_MAX {
        let is_any = operator == "OR";
        return Expr::InList {
            expr: Expr::value(Value::Boolean(is_any)).into(),
            list: conditions.into(),
            negated: !is_any,
        };
    }
    let chain = conditions
        .iter()
        .cloned()
        .reduce(|chain, next| fill(&format!("$0 {operator} $1"), &[&chain, &next]));
    chain.expect("a row or a list isn't empty")
}
