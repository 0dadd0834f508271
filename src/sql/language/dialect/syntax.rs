//! Corrections that need no types, most of them templates.

use std::ops::ControlFlow;

use datafusion::common::{DataFusionError, Result, plan_err};
use datafusion::sql::sqlparser::ast::{
    self, BinaryOperator, CastKind, CharacterLength, DataType, ExactNumberInfo, Expr,
    FunctionArgumentClause, FunctionArguments, Ident, UnaryOperator, Value, VisitorMut,
};
use klamm_sql_data::DECIMAL_DIGITS_MAX;
use klamm_sql_functions::{AS_DECIMAL, AS_FLOAT, spell_out_clock};

use super::rows;
use crate::{arguments_of, fill, text_of, visit_mut};

/// `FLOAT` with more bits than this is a double.
const REAL_BITS: u64 = f32::MANTISSA_DIGITS as u64;

pub fn correct(statement: &mut ast::Statement) -> Result<()> {
    visit_mut(statement, &mut Corrector)
        .break_value()
        .map_or(Ok(()), Err)
}

struct Corrector;

impl VisitorMut for Corrector {
    type Break = DataFusionError;

    /// The cast of a literal to text is dropped below. But beside bytes or a list, `||` must not take it for such a value.
    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<DataFusionError> {
        if let Expr::BinaryOp {
            left,
            op: BinaryOperator::StringConcat,
            right,
        } = expr
        {
            for part in [left, right].into_iter().filter(|part| is_text_cast(part)) {
                **part = fill("concat($0)", &[part]);
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<DataFusionError> {
        match corrected(expr) {
            Ok(Some(new)) => *expr = new,
            Ok(None) => {}
            Err(error) => return ControlFlow::Break(error),
        }
        ControlFlow::Continue(())
    }
}

fn is_text_cast(expr: &Expr) -> bool {
    match expr {
        Expr::Nested(inner) => is_text_cast(inner),
        Expr::Cast {
            expr,
            data_type: DataType::Text | DataType::Varchar(None),
            ..
        } => text_of(expr).is_some(),
        _ => false,
    }
}

fn corrected(expr: &mut Expr) -> Result<Option<Expr>> {
    Ok(match expr {
        Expr::BinaryOp {
            left,
            op: BinaryOperator::BitwiseXor,
            right,
        } => Some(fill("power($0, $1)", &[left, right])),
        // DataFusion would negate only the first part of '1 year 2 months'.
        Expr::UnaryOp {
            op: UnaryOperator::Minus,
            expr,
        } if matches!(**expr, Expr::Interval(_)) => Some(fill("$0 * -1", &[expr])),
        Expr::UnaryOp {
            op: UnaryOperator::BitwiseNot,
            expr,
        } => Some(fill("-1 - $0", &[expr])),
        Expr::Cast {
            kind: CastKind::Cast | CastKind::DoubleColon,
            expr,
            data_type,
            format: None,
        } => cast(expr, data_type),
        // Some functions need a plain literal.
        Expr::Nested(literal) if text_of(literal).is_some() => Some((**literal).clone()),
        Expr::TypedString(literal) => cast(&Expr::Value(literal.value.clone()), &literal.data_type),
        Expr::Interval(ast::Interval {
            value,
            leading_field: None,
            ..
        }) => {
            if let Some(text) = text_of(value) {
                **value = Expr::value(Value::SingleQuotedString(spell_out_clock(&text).into()));
            }
            None
        }
        Expr::Like {
            pattern,
            escape_char,
            ..
        }
        | Expr::ILike {
            pattern,
            escape_char,
            ..
        } => {
            if let Some(escape) = escape_char.take() {
                **pattern = fill("like_escape($0, $1)", &[pattern, &escape]);
            }
            None
        }
        Expr::Collate { expr, collation } => match &*collation
            .to_string()
            .replace("pg_catalog.", "")
            .replace('"', "")
        {
            "C" | "POSIX" | "default" | "ucs_basic" => Some((**expr).clone()),
            _ => {
                return plan_err!(
                    "text is sorted by its code points, as with COLLATE \"C\", and there is no collation {collation}"
                );
            }
        },
        Expr::Function(call) => function(call)?,
        other => rows::spelled_out(other)?,
    })
}

fn cast(value: &Expr, to: &DataType) -> Option<Expr> {
    let template = match to {
        DataType::Float(ExactNumberInfo::Precision(..=REAL_BITS)) => return None,
        DataType::Float(_) => "$0::DOUBLE".into(),
        DataType::Numeric(ExactNumberInfo::None) | DataType::Decimal(ExactNumberInfo::None) => {
            let exact = exact_decimal(value);
            return Some(fill(
                &format!("{AS_DECIMAL}($0)"),
                &[exact.as_ref().unwrap_or(value)],
            ));
        }
        DataType::Varchar(Some(CharacterLength::IntegerLength { length, .. }))
        | DataType::CharacterVarying(Some(CharacterLength::IntegerLength { length, .. }))
        | DataType::Char(Some(CharacterLength::IntegerLength { length, .. })) => {
            format!("as_varchar($0::TEXT, {length})")
        }
        // Some functions need a plain literal.
        DataType::Varchar(None) | DataType::Text
            if text_of(value).is_some() && value.to_string().starts_with('\'') =>
        {
            "$0".into()
        }
        DataType::Time(None, _) => format!("as_time($0::{to})"),
        DataType::Uuid => "as_uuid($0)".into(),
        DataType::JSON => "as_checked_json($0)".into(),
        DataType::JSONB => "as_jsonb($0)".into(),
        DataType::Timestamp(Some(digits @ ..6), zone) => {
            let precise = DataType::Timestamp(None, *zone);
            format!("as_rounded_time($0::{precise}, {digits})::{precise}")
        }
        _ => return None,
    };
    Some(fill(&template, &[value]))
}

/// A literal as a decimal with the digits that it was written with.
fn exact_decimal(literal: &Expr) -> Option<Expr> {
    let digits = match literal {
        Expr::Value(ast::ValueWithSpan {
            value: Value::Number(digits, _) | Value::SingleQuotedString(digits),
            ..
        }) => digits.trim(),
        _ => return None,
    };
    let scale = digits
        .split_once('.')
        .map_or(0, |(_, fraction)| fraction.len());
    let is_plain = digits
        .trim_start_matches('-')
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.');
    let text = Expr::value(Value::SingleQuotedString(digits.into()));
    (is_plain && digits.len() <= DECIMAL_DIGITS_MAX.into()).then(|| {
        fill(
            &format!("$0::DECIMAL({DECIMAL_DIGITS_MAX}, {scale})"),
            &[&text],
        )
    })
}

fn function(call: &mut ast::Function) -> Result<Option<Expr>> {
    let name = call.name.to_string().to_lowercase();
    let renamed = match &*name {
        "every" => "bool_and",
        "variance" => "var",
        "mode" | "percentile_disc" => return pick_sorted(&name, call).map(Some),
        _ => "",
    };
    if !renamed.is_empty() {
        call.name = vec![Ident::new(renamed)].into();
    }
    let arguments = arguments_of(call);
    let is_base64 =
        || text_of(arguments[1]).is_some_and(|name| name.eq_ignore_ascii_case("base64"));
    let is_braced = |item: &Expr| text_of(item).is_some_and(|text| text.starts_with('{'));
    let template = match (&*name, arguments.len()) {
        ("age", 1) => "age(current_date, $0)",
        // A plain literal would be refused later, like one beside `||`.
        ("array_append", 2) if is_braced(arguments[1]) => "array_append($0, concat($1))",
        ("array_prepend", 2) if is_braced(arguments[0]) => "array_prepend(concat($0), $1)",
        ("array_length", 2) => "nullif(array_length($0, $1), 0)",
        ("array_replace", 3) => "array_replace_all($0, $1, $2)",
        ("array_ndims", 1) => "CASE WHEN cardinality($0) > 0 THEN array_ndims($0) END",
        ("array_remove", 2) if matches!(arguments[1], Expr::Value(item) if item.value != Value::Null) => {
            "array_remove_all($0, $1)"
        }
        ("array_remove", 2) => {
            "CASE WHEN $1 IS NULL THEN array_compact($0) ELSE array_remove_all($0, $1) END"
        }
        ("date", 1) => "$0::DATE",
        // The seconds are corrected later, and have a fraction anyway.
        ("date_part", 2)
            if !text_of(arguments[0])
                .is_some_and(|part| part.to_lowercase().contains("second")) =>
        {
            return Ok(Some(fill(
                &format!("{AS_FLOAT}($0)"),
                &[&Expr::Function(call.clone())],
            )));
        }
        ("encode", 2) if is_base64() => {
            r"regexp_replace(encode($0, 'base64pad'), '([^=]{76})', '\1' || chr(10), 'g')"
        }
        ("decode", 2) if is_base64() => r"decode(regexp_replace($0, '[\s=]', '', 'g'), 'base64')",
        ("mod", 2) => "$0 % $1",
        _ => return Ok(None),
    };
    Ok(Some(fill(template, &arguments)))
}

/// `mode` and `percentile_disc` choose from a sorted list of the values that aren't null.
fn pick_sorted(name: &str, call: &ast::Function) -> Result<Expr> {
    let (arguments, [key], None) = (arguments_of(call), &call.within_group[..], &call.over) else {
        return plan_err!("{name} needs WITHIN GROUP (ORDER BY …) with one value, and no OVER");
    };
    let mut sorted = fill("array_agg($0)", &[&key.expr]);
    if let Expr::Function(ast::Function {
        args: FunctionArguments::List(list),
        filter,
        ..
    }) = &mut sorted
    {
        list.clauses
            .push(FunctionArgumentClause::OrderBy(vec![key.clone()]));
        let conditions = Vec::from_iter([&key.expr].into_iter().chain(call.filter.as_deref()));
        *filter = Some(
            fill(
                ["$0 IS NOT NULL", "$0 IS NOT NULL AND $1"][conditions.len() - 1],
                &conditions,
            )
            .into(),
        );
    }
    let is_fraction = |number: &Expr| {
        number
            .to_string()
            .trim_end_matches("::float8")
            .trim_matches('\'')
            .parse()
            .is_ok_and(|fraction: f64| (0.0..=1.0).contains(&fraction))
    };
    match (name, &arguments[..]) {
        ("mode", []) => Ok(fill("array_element(most_frequent($0), 1)", &[&sorted])),
        ("percentile_disc", [fraction]) if is_fraction(fraction) => Ok(fill(
            "array_element($0, greatest(ceil($1::DOUBLE * array_length($0))::BIGINT, 1))",
            &[&sorted, fraction],
        )),
        _ => plan_err!("mode takes no argument, and percentile_disc a constant from 0 to 1"),
    }
}
