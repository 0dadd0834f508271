//! The parameters of a prepared statement. Their values become literals in its syntax tree, and are never parsed as SQL.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::{self as logical, LogicalPlan};
use datafusion::sql::sqlparser::ast::{self, Expr, Value};
use klamm_sql_data::{DECIMAL_DIGITS_MAX, Field, TimeKind};
use klamm_sql_language::{arguments_of, cells_of, fill, visit_expressions_mut};
use klamm_sql_postgres_values::{
    PgType, Scalar, read_array, read_as_text, read_bytes, split_array,
};

use super::dialect::{rewrite_expressions, string};
use super::errors::Code;
use super::rows::Formats;

/// With these OIDs, a client leaves a type to the server.
const UNSPECIFIED: [u32; 2] = [0, 705];

/// Finds the types of parameters from where they are used.
pub struct Inference {
    types: Vec<Option<PgType>>,
    /// The parameters in `ANY` or `ALL`.
    arrays: BTreeSet<usize>,
}

impl Inference {
    pub fn new(given: &[u32]) -> Result<Inference> {
        let known = |oid: &u32| match PgType::with_oid(*oid) {
            None if !UNSPECIFIED.contains(oid) => Err(Code::NotSupported.with(format!(
                "a parameter can't have the type with OID {oid}: send it as text"
            ))),
            kind => Ok(kind),
        };
        Ok(Inference {
            types: given.iter().map(known).collect::<Result<_, _>>()?,
            arrays: BTreeSet::new(),
        })
    }

    /// Counts them, and takes the types of their casts. `x = ANY($1)` becomes `x = $1`, so that a plan shows the items' type.
    pub fn add_syntax(&mut self, syntax: &mut ast::Statement) {
        _ = visit_expressions_mut(syntax, |expr| {
            self.add_expression(expr);
            ControlFlow::<()>::Continue(())
        });
    }

    fn add_expression(&mut self, expr: &mut Expr) -> Option<()> {
        match expr {
            Expr::Cast {
                expr, data_type, ..
            } => {
                self.types[index_of(expr)?].get_or_insert(PgType::named(&data_type.to_string())?);
            }
            // Otherwise the start may be a regular expression.
            Expr::Substring {
                substring_from,
                substring_for,
                shorthand,
                ..
            } if *shorthand || substring_for.is_some() => {
                for count in substring_from.iter().chain(&*substring_for) {
                    self.expect_integer(count);
                }
            }
            Expr::Function(call)
                if ["lag", "lead", "nth_value"]
                    .contains(&&*call.name.to_string().to_lowercase()) =>
            {
                self.expect_integer(arguments_of(call).get(1)?);
            }
            Expr::AnyOp { left, right, .. } | Expr::AllOp { left, right, .. } => {
                self.arrays.insert(index_of(right)?);
                *expr = fill("$0 = $1", &[left, right]);
            }
            _ => self
                .types
                .resize(self.types.len().max(index_of(expr)? + 1), None),
        }
        Some(())
    }

    fn expect_integer(&mut self, expr: &Expr) {
        if let Some(index) = index_of(expr) {
            self.types[index].get_or_insert(Scalar::Int8.into());
        }
    }

    pub fn is_complete(&self) -> bool {
        self.types.iter().all(Option::is_some)
    }

    /// For `VALUES` that are inserted into these columns.
    pub fn add_columns(&mut self, values: &mut ast::Statement, columns: &[Option<Field>]) {
        for (column, cell) in cells_of(values) {
            if let (Some(index), Some(Some(field))) = (index_of(cell), columns.get(column)) {
                self.types[index].get_or_insert(PgType::of(
                    &field.kind.to_arrow(),
                    field.time_kind == Some(TimeKind::Local),
                ));
            }
        }
    }

    pub fn add_plan(&mut self, plan: &LogicalPlan, local_times: &BTreeSet<String>) {
        _ = plan.apply_with_subqueries(|node| {
            let fallback = matches!(node, LogicalPlan::Limit(_)).then_some(Scalar::Int8.into());
            node.apply_expressions(|whole| {
                self.add_placeholder(whole, false, fallback);
                whole.apply(|parent| {
                    let is_local = !local_times.is_empty()
                        && parent
                            .column_refs()
                            .iter()
                            .any(|it| local_times.contains(&it.name));
                    parent.apply_children(|child| {
                        self.add_placeholder(child, is_local, fallback);
                        Ok(TreeNodeRecursion::Continue)
                    })
                })
            })
        });
    }

    fn add_placeholder(
        &mut self,
        expr: &logical::Expr,
        is_local: bool,
        fallback: Option<PgType>,
    ) -> Option<()> {
        let logical::Expr::Placeholder(it) = expr else {
            return None;
        };
        let kind = it
            .field
            .as_ref()
            .map(|it| PgType::of(it.data_type(), is_local))
            .or(fallback)?;
        self.types[index_of_name(&it.id)?].get_or_insert(kind);
        Some(())
    }

    /// Those that are still unknown are text.
    pub fn finish(self) -> Vec<PgType> {
        let types = self
            .types
            .iter()
            .map(|it| it.unwrap_or(Scalar::Text.into()));
        types
            .enumerate()
            .map(|(index, it)| {
                if self.arrays.contains(&index) {
                    it.array()
                } else {
                    it
                }
            })
            .collect()
    }
}

fn index_of(expr: &Expr) -> Option<usize> {
    match expr {
        Expr::Value(ast::ValueWithSpan {
            value: Value::Placeholder(name),
            ..
        }) => index_of_name(name),
        Expr::Nested(inner) => index_of(inner),
        _ => None,
    }
}

fn index_of_name(name: &str) -> Option<usize> {
    usize::from(name.strip_prefix('$')?.parse::<u16>().ok()?).checked_sub(1)
}

pub fn insert(syntax: &mut ast::Statement, values: &[Expr]) -> Result<()> {
    rewrite_expressions(syntax, |expr| {
        let value = |index: usize| {
            values
                .get(index)
                .cloned()
                .with_context(|| format!("the parameter {expr} has no value"))
        };
        index_of(expr).map(value).transpose()
    })
}

pub fn decode(types: &[PgType], values: &[Option<Bytes>], formats: &Formats) -> Result<Vec<Expr>> {
    ensure!(
        types.len() == values.len(),
        Code::ProtocolViolation.with(format!(
            "the statement has {} parameters, but got {}",
            types.len(),
            values.len()
        ))
    );
    formats.check(values.len())?;
    let decode = |(index, (kind, value)): (usize, (&PgType, &Option<Bytes>))| match value {
        Some(data) => decode_one(*kind, data, formats.is_binary(index)).map_err(|reason| {
            Code::InvalidData
                .with(format!(
                    "the parameter ${} isn't a valid {}: {reason}",
                    index + 1,
                    kind.standard_name(-1)
                ))
                .into()
        }),
        None => Ok(null(*kind)),
    };
    types.iter().zip(values).enumerate().map(decode).collect()
}

fn decode_one(kind: PgType, data: &[u8], is_binary: bool) -> Result<Expr> {
    match (kind.is_array, is_binary) {
        (false, false) => literal(kind.scalar, str::from_utf8(data)?),
        (false, true) => literal(kind.scalar, &read_as_text(kind.scalar, data)?),
        (true, false) => array(kind, split_array(str::from_utf8(data)?)?),
        (true, true) => array(kind, read_array(kind.scalar, data)?),
    }
}

fn array(kind: PgType, items: Vec<Option<String>>) -> Result<Expr> {
    let item = |text: &Option<String>| {
        text.as_ref()
            .map_or_else(|| Ok(null(kind.item())), |it| literal(kind.scalar, it))
    };
    let array = Expr::Array(ast::Array {
        elem: items.iter().map(item).collect::<Result<_>>()?,
        named: true,
    });
    Ok(if items.is_empty() {
        cast(&array, kind)
    } else {
        array
    })
}

pub fn null(kind: PgType) -> Expr {
    cast(&Expr::value(Value::Null), kind)
}

/// Even an integer gets a cast, or it would stand for a column in `ORDER BY`.
fn literal(kind: Scalar, text: &str) -> Result<Expr> {
    // The JDBC driver adds its offset to dates and times of day, and PostgreSQL ignores it.
    let without_offset = |from| {
        text.char_indices()
            .skip(from)
            .find(|(_, it)| "+-".contains(*it))
            .map_or(text, |(at, _)| text[..at].trim())
    };
    let value = match kind {
        Scalar::Date | Scalar::Timestamp | Scalar::Timestamptz if text.contains("BC") => {
            bail!("years before 1 aren't supported")
        }
        Scalar::Bytea => {
            return Ok(Expr::value(Value::HexStringLiteral(hex::encode(
                read_bytes(text)?,
            ))));
        }
        Scalar::Numeric => return decimal(text.trim()),
        Scalar::Interval => return Ok(fill("INTERVAL $0", &[&string(&text.replace(',', " "))])),
        Scalar::Date | Scalar::Timestamp => string(without_offset("2026-01-31".len())),
        Scalar::Time => string(without_offset(0)),
        Scalar::Timestamptz
            if !text.contains(':')
                || without_offset("2026-01-31".len()).len() == "2026-01-31".len() =>
        {
            string(&text.replacen(' ', " 00:00:00", 1))
        }
        Scalar::Name
        | Scalar::Text
        | Scalar::Json
        | Scalar::Bpchar
        | Scalar::Varchar
        | Scalar::Uuid => return Ok(string(text)),
        _ => string(text.trim()),
    };
    Ok(cast(&value, kind.into()))
}

fn cast(value: &Expr, kind: PgType) -> Expr {
    let name = match kind.scalar {
        // Drivers choose the smallest type for a number, in which sums would overflow.
        Scalar::Int2 | Scalar::Int4 | Scalar::Int8 | Scalar::Oid => "bigint".into(),
        Scalar::Name | Scalar::Json | Scalar::Bpchar | Scalar::Varchar | Scalar::Uuid => {
            "text".into()
        }
        _ => kind.item().name(),
    };
    fill(
        &format!("$0::{name}{}", if kind.is_array { "[]" } else { "" }),
        &[value],
    )
}

/// With as many digits as it has.
fn decimal(text: &str) -> Result<Expr> {
    let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let exponent = i64::from(exponent.parse::<i32>()?);
    let scale = (fraction.len() as i64 - exponent).max(0);
    let precision =
        (whole.trim_start_matches(['+', '-', '0']).len() as i64 + exponent).max(0) + scale;
    ensure!(
        precision <= DECIMAL_DIGITS_MAX.into(),
        "it has more than {DECIMAL_DIGITS_MAX} digits"
    );
    Ok(fill(
        &format!("$0::DECIMAL({}, {scale})", precision.max(1)),
        &[&string(text)],
    ))
}
