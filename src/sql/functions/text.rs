//! Functions for hashes, and for JSON in a text.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, BinaryArray, StringArray};
use datafusion::arrow::datatypes::DataType::{self, Binary, Utf8};
use datafusion::common::{DFSchema, Result, ScalarValue, exec_err};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{
    ColumnarValue, ExprSchemable, ScalarUDF, Signature, SimpleScalarUDF, Volatility,
};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use klamm_sql_data::cast;
use klamm_sql_read::without_quotes;
use md5::{Digest, Md5};
use serde_json::value::RawValue;
use sha2::Sha256;

/// `md5`, `sha256` and `json_value`.
pub fn text_functions() -> [ScalarUDF; 3] {
    [
        text_function("md5", 1, Utf8, |it| {
            Ok(Arc::new(StringArray::from_iter(
                texts(&it[0]).map(|it| Some(hex::encode(Md5::digest(it?)))),
            )))
        }),
        text_function("sha256", 1, Binary, |it| {
            Ok(Arc::new(BinaryArray::from_iter(
                texts(&it[0]).map(|it| Some(Sha256::digest(it?))),
            )))
        }),
        json_function("json_value", |json, path| {
            Ok(steps_of(path)?
                .into_iter()
                .try_fold(json, part_of)
                .and_then(|it| without_quotes(it.into())))
        }),
    ]
}

/// PostgreSQL's `->`, which gives JSON, and `->>`, which gives text.
#[derive(Debug)]
pub struct JsonOperators;

impl ExprPlanner for JsonOperators {
    fn plan_binary_op(
        &self,
        expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        let function = match expr.op {
            BinaryOperator::Arrow => json_function("json_part", |json, step| {
                Ok(part_of(json, step).map(Into::into))
            }),
            BinaryOperator::LongArrow => json_function("json_part_text", |json, step| {
                Ok(part_of(json, step).and_then(|it| without_quotes(it.into())))
            }),
            _ => return Ok(PlannerResult::Original(expr)),
        };
        Ok(PlannerResult::Planned(
            function.call(vec![expr.left, expr.right.cast_to(&Utf8, schema)?]),
        ))
    }
}

/// The items of an array that has the type `Utf8`. Panics for any other type.
pub fn texts(array: &ArrayRef) -> impl Iterator<Item = Option<&str>> {
    array.as_string::<i32>().iter()
}

fn json_function(name: &'static str, find: fn(&str, &str) -> Result<Option<String>>) -> ScalarUDF {
    text_function(name, 2, Utf8, move |it| {
        let found = texts(&it[0]).zip(texts(&it[1])).map(|(json, path)| {
            json.zip(path)
                .map_or(Ok(None), |(json, path)| find(json, path))
        });
        Ok(Arc::new(found.collect::<Result<StringArray>>()?))
    })
}

/// It refuses other arguments than text, since a struct would be cast to something that isn't JSON.
pub fn text_function(
    name: &'static str,
    arguments: usize,
    result: DataType,
    compute: impl Fn(&[ArrayRef]) -> Result<ArrayRef> + Send + Sync + 'static,
) -> ScalarUDF {
    let invoke = move |values: &[ColumnarValue]| {
        let arrays = ColumnarValue::values_to_arrays(values)?;
        let computed = compute(
            &arrays
                .iter()
                .map(|it| cast(it, &Utf8))
                .collect::<Result<Vec<_>>>()?,
        )?;
        match values
            .iter()
            .any(|it| matches!(it, ColumnarValue::Array(_)))
        {
            true => Ok(computed.into()),
            false => Ok(ScalarValue::try_from_array(&computed, 0)?.into()),
        }
    };
    SimpleScalarUDF::new_with_signature(
        name,
        Signature::string(arguments, Volatility::Immutable),
        result,
        Arc::new(invoke),
    )
    .into()
}

/// An object's member, or an array's item. A negative index counts from the end.
fn part_of<'a>(json: &'a str, step: &str) -> Option<&'a str> {
    if let Ok(members) = serde_json::from_str::<HashMap<String, &RawValue>>(json) {
        return Some(members.get(step)?.get());
    }
    let (items, index): (Vec<&RawValue>, isize) =
        (serde_json::from_str(json).ok()?, step.parse().ok()?);
    let index = usize::try_from(index)
        .ok()
        .or(items.len().checked_add_signed(index))?;
    Some(items.get(index)?.get())
}

fn steps_of(path: &str) -> Result<Vec<&str>> {
    let steps = Vec::from_iter(
        path.split(['.', '['])
            .map(|it| it.strip_suffix(']').unwrap_or(it)),
    );
    let is_plain =
        |step: &&str| !step.is_empty() && !step.contains(['*', '?', '"', '\'', ':', ',', '(', ' ']);
    match &steps[..] {
        ["$", rest @ ..] if rest.iter().all(is_plain) => Ok(rest.into()),
        _ => exec_err!(
            "json_value takes a path such as '$.items[0].name', not '{path}'; for other names, use -> and ->>"
        ),
    }
}
