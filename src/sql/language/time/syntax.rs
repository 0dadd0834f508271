//! Corrections that are made before planning, which forgets whether a cast was to `TIMESTAMP` or to `TIMESTAMPTZ`.

use std::ops::ControlFlow;

use datafusion::common::{DataFusionError, Result, plan_err};
use datafusion::sql::sqlparser::ast::{self, CastKind, DataType, Expr, VisitorMut};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;
use klamm_sql_data::TimeKind;
use klamm_sql_functions::Target;

use super::kinds::{Kinds, arguments_of, kind_of_type, name_of, text_of};
use super::patterns;
use crate::walk::{visit_expressions_mut, visit_mut};
use crate::{Dialect, Sources};

pub fn rewrite(
    statement: &mut ast::Statement,
    sources: &Sources,
    dialect: Dialect,
    is_in_utc: bool,
) -> Result<()> {
    let kinds = Kinds::new(statement, sources, dialect, false);
    let mut rewriter = Rewriter { kinds, is_in_utc };
    visit_mut(statement, &mut rewriter)
        .break_value()
        .map_or(Ok(()), Err)
}

struct Rewriter {
    kinds: Kinds,
    /// Whether that is the session's zone, so that a cast between an instant and a local time changes nothing.
    is_in_utc: bool,
}

impl VisitorMut for Rewriter {
    type Break = DataFusionError;

    /// Subqueries come first, so that the kinds of their columns are known.
    fn post_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<Self::Break> {
        visit_expressions_mut(query, |expr| replace(self.in_zone(expr), expr))?;
        self.kinds.add_aliases(&query.body);
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Self::Break> {
        replace(corrected(expr), expr)
    }
}

fn replace(new: Result<Option<Expr>>, expr: &mut Expr) -> ControlFlow<DataFusionError> {
    match new {
        Ok(Some(new)) => *expr = new,
        Ok(None) => {}
        Err(error) => return ControlFlow::Break(error),
    }
    ControlFlow::Continue(())
}

impl Rewriter {
    fn in_zone(&self, expr: &Expr) -> Result<Option<Expr>> {
        let (time, zone) = match expr {
            Expr::AtTimeZone {
                timestamp,
                time_zone,
            } => (&**timestamp, &**time_zone),
            Expr::Function(call) => match (&*name_of(call), &arguments_of(call)[..]) {
                ("timezone", &[zone, time]) => (time, zone),
                _ => return Ok(None),
            },
            _ => return Ok(None),
        };
        let template = match self.kinds.in_zone(time, zone, self.is_in_utc) {
            Some(TimeKind::Local) => "utc_to_local(check_timestamptz($0)::TIMESTAMPTZ, $1)",
            Some(TimeKind::Instant) if self.is_in_utc => {
                "local_to_utc(check_timestamptz($0)::TIMESTAMPTZ, $1)"
            }
            Some(TimeKind::Instant) => "local_to_utc(check_timestamp($0)::TIMESTAMP, $1)",
            None => {
                return plan_err!(
                    "cast {time} to TIMESTAMPTZ if it is an instant, or to TIMESTAMP if it is a local time in {zone}"
                );
            }
        };
        Ok(Some(fill(template, &[time, zone])))
    }
}

fn corrected(expr: &Expr) -> Result<Option<Expr>> {
    Ok(match expr {
        Expr::Cast {
            kind: CastKind::Cast | CastKind::DoubleColon,
            expr,
            data_type,
            format: None,
            ..
        } => cast(expr, data_type),
        Expr::TypedString(it) => cast(&Expr::Value(it.value.clone()), &it.data_type),
        Expr::Extract { field, expr, .. } => fractional_part(&field.to_string(), expr),
        Expr::Function(call) => match (&*name_of(call), &arguments_of(call)[..]) {
            ("date_part", [part, time]) => text_of(part).and_then(|it| fractional_part(&it, time)),
            (name @ ("to_char" | "to_date" | "to_timestamp"), [time, pattern]) => {
                with_pattern(name, time, pattern)?
            }
            _ => None,
        },
        _ => None,
    })
}

fn cast(value: &Expr, to: &DataType) -> Option<Expr> {
    let target = match (to, kind_of_type(to)) {
        (_, Some(TimeKind::Instant)) => Target::Instant,
        (_, Some(TimeKind::Local)) | (DataType::Date, _) => Target::Local,
        (DataType::Time(..), _) => Target::Time,
        (DataType::Interval { .. }, _) => Target::Interval,
        (DataType::BigInt(_) | DataType::Int(_) | DataType::Integer(_), _)
            if matches!(
                value,
                Expr::Extract {
                    field: ast::DateTimeField::Epoch,
                    ..
                }
            ) =>
        {
            return Some(fill(&format!("round($0)::{to}"), &[value]));
        }
        _ => return None,
    };
    let check = target.function();
    // Arrow cuts off the digits that PostgreSQL rounds.
    let template = match to {
        DataType::Timestamp(Some(digits @ (0 | 3)), _) => format!(
            "({check}($0)::TIMESTAMP + INTERVAL '{} microseconds')::{to}",
            500_000 / 10_u32.pow(*digits as u32)
        ),
        _ => format!("{check}($0)::{to}"),
    };
    Some(fill(&template, &[value]))
}

/// DataFusion cuts these to integers.
fn fractional_part(part: &str, time: &Expr) -> Option<Expr> {
    let micros = match part.to_lowercase().trim_matches('\'').trim_end_matches('s') {
        "second" => "1e6",
        "millisecond" => "1e3",
        _ => return None,
    };
    Some(fill(
        &format!("(date_part('microsecond', $0) / {micros})"),
        &[time],
    ))
}

/// A pattern with `%` is DataFusion's already, as are its two names for the formats of durations.
fn with_pattern(function: &str, time: &Expr, pattern: &Expr) -> Result<Option<Expr>> {
    let is_native = |it: &String| it.contains('%') || ["ISO8601", "pretty"].contains(&it.as_str());
    let Some(pattern) = text_of(pattern).filter(|it| !is_native(it)) else {
        return Ok(None);
    };
    let pattern = patterns::translate(&pattern)?;
    if function == "to_timestamp" {
        patterns::check_complete(&pattern)?;
    }
    let pattern = Expr::value(ast::Value::SingleQuotedString(pattern));
    Ok(Some(fill(
        &format!("{function}($0, $1)"),
        &[time, &pattern],
    )))
}

/// The template's expression, with the operands in place of `$0`, `$1` and so on.
pub fn fill(template: &str, operands: &[&Expr]) -> Expr {
    let parser = Parser::new(&GenericDialect).try_with_sql(template);
    let mut expr = parser
        .and_then(|mut it| it.parse_expr())
        .expect("the templates are valid");
    _ = visit_expressions_mut(&mut expr, |part| {
        if let Expr::Value(ast::ValueWithSpan {
            value: ast::Value::Placeholder(name),
            ..
        }) = part
        {
            *part = operands[name[1..].parse::<usize>().expect("the templates are valid")].clone();
        }
        ControlFlow::<()>::Continue(())
    });
    expr
}
