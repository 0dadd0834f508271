//! Corrects calls of functions.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType::{self, Decimal128, Float64};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::functions::datetime::make_time;
use datafusion::functions::expr_fn::regexp_like;
use datafusion::logical_expr::{Expr, cast, lit, when};
use klamm_sql_data::{DECIMAL_DIGITS_MAX, Type};
use klamm_sql_functions::{
    AS_DECIMAL, AS_FLOAT, INTERVAL, Precision, across_lines, as_bytes, as_text, astronomical_year,
    byte_count, exact_function, in_days, math, padded_length, regexp_match, repetitions,
    replacement, rounding, strftime_pattern,
};

use super::casts::{to_decimal, to_text};
use super::kind::Kind;
use super::operands::{Operand, sortable, take_all};
use super::operators::PLACES;

/// An average of decimals has this many more places than its argument.
const PLACES_OF_AVERAGE: i8 = 4;

/// Either returns the expression that replaces the call, or changes the arguments.
pub fn correct_function(
    name: &str,
    arguments: &mut [Operand],
    result: &DataType,
    kind: Kind,
) -> Result<Option<Expr>> {
    if let Some(function) =
        math(name, arguments.len(), kind.precision()).filter(|_| *result == Float64)
    {
        return Ok(Some(function.call(take_all(arguments))));
    }
    if name.starts_with("regexp_") && arguments.len() > 1 {
        arguments[1].pass_to(across_lines());
    }
    match (name, &mut *arguments) {
        (AS_DECIMAL, [value]) => return Ok(Some(to_decimal(value))),
        (AS_FLOAT, [value]) => return Ok(Some(value.take())),
        ("round" | "trunc", [number]) if *result == Float64 => {
            return Ok(Some(
                rounding(name, kind.precision()).call(vec![number.take(), lit(0.0)]),
            ));
        }
        ("round" | "trunc", [_, _]) if *result == Float64 => {
            return Ok(Some(
                rounding(name, Precision::Numeric).call(take_all(arguments)),
            ));
        }
        ("gcd" | "lcm", numbers) if numbers.iter().any(|number| number.data_type.is_floating()) => {
            return plan_err!("{name} takes integers and decimals: cast its arguments");
        }
        ("to_hex", [number]) if number.kind == Kind::Integer => {
            number.change(|number| number & lit(i64::from(u32::MAX)))
        }
        ("concat" | "concat_ws", _) if !result.is_nested() => {
            for part in arguments {
                match part.data_type {
                    DataType::Boolean => part.pass_to(as_text(false)),
                    _ => to_text(part),
                }
            }
        }
        ("make_date", [year, _, _]) => year.pass_to(astronomical_year()),
        ("make_time", _) => {
            return Ok(Some(cast(
                make_time().call(take_all(arguments)),
                Type::Time.to_arrow(),
            )));
        }
        // Only `||` gets here with such a literal.
        ("array_append", [_, item]) | ("array_prepend", [item, _])
            if item.text().is_some_and(|text| text.starts_with('{')) =>
        {
            return plan_err!(
                "cast the literal beside || to TEXT[] if it is a list, or to TEXT if it is an item"
            );
        }
        ("repeat", [text, count]) => {
            count.change(|count| repetitions().call(vec![text.expr.clone(), count]))
        }
        ("lpad" | "rpad", [_, length, ..]) => length.pass_to(padded_length()),
        ("to_char", [span, _]) if span.is_span() => {
            return plan_err!("to_char doesn't take an interval: cast it to TEXT, or use extract");
        }
        ("to_char", [time, pattern])
            if !time.data_type.is_numeric() && pattern.text() == Some("") =>
        {
            return Ok(Some(lit(ScalarValue::Utf8(None))));
        }
        ("encode", [bytes, _]) if bytes.text().is_some() => bytes.pass_to(as_bytes()),
        ("character_length", [bytes]) if bytes.data_type.is_binary() => {
            return Ok(Some(byte_count().call(vec![bytes.take()])));
        }
        ("overlay", parts) if parts.iter().any(|part| part.data_type.is_binary()) => {
            return plan_err!("overlay takes text, not bytes");
        }
        ("regexp_match", [text, pattern]) => {
            return Ok(Some(regexp_match().call(vec![
                text.take(),
                pattern.take(),
                lit(""),
            ])));
        }
        ("regexp_match", [_, _, _]) => return Ok(Some(regexp_match().call(take_all(arguments)))),
        ("regexp_like", [text, pattern, flags]) if flags.text().is_none() => {
            let is_known = flags.expr.clone().is_not_null();
            return when(
                is_known,
                regexp_like(text.take(), pattern.take(), Some(flags.take())),
            )
            .end()
            .map(Some);
        }
        ("regexp_replace", [_, _, new_text, ..]) => new_text.pass_to(replacement()),
        ("to_char" | "to_date" | "to_timestamp", [_, pattern]) if pattern.text().is_none() => {
            pattern.pass_to(strftime_pattern())
        }
        // Nanoseconds end in 2262.
        ("date_trunc" | "date_bin", [_, time, ..]) if time.data_type == DataType::Date32 => {
            time.cast_to(Type::Timestamp.to_arrow())
        }
        _ => {}
    }
    Ok(None)
}

/// Changes an aggregate or a window function, and its operands. Returns the kind of its result.
pub fn correct_aggregate(call: &mut Expr, operands: &mut [Operand], kind: Kind) -> Result<Kind> {
    let (name, is_distinct) = match &*call {
        Expr::AggregateFunction(call) => {
            // Otherwise the order must stay the same expression as the argument.
            let is_free = !call.params.distinct && !call.func.supports_within_group_clause();
            operands
                .iter_mut()
                .rev()
                .take(call.params.order_by.len())
                .filter(|_| is_free)
                .for_each(sortable);
            (call.func.name().to_owned(), call.params.distinct)
        }
        Expr::WindowFunction(call) => {
            let keys = call.params.partition_by.len() + call.params.order_by.len();
            operands
                .iter_mut()
                .skip(call.params.args.len())
                .take(keys)
                .for_each(sortable);
            (call.fun.name().to_owned(), call.params.distinct)
        }
        _ => return Ok(kind),
    };
    let Some(value) = operands.first_mut() else {
        return Ok(kind);
    };
    match (&*name, &value.data_type) {
        ("string_agg", DataType::Binary) => return plan_err!("string_agg takes text, not bytes"),
        ("min" | "max", &INTERVAL) => value.change(in_days),
        ("avg", &Decimal128(_, places @ ..=PLACES)) => value.cast_to(Decimal128(
            DECIMAL_DIGITS_MAX - PLACES_OF_AVERAGE as u8,
            places.max(PLACES - PLACES_OF_AVERAGE),
        )),
        ("sum", data_type) if *data_type != Float64 => {}
        ("avg", data_type) if *data_type != Float64 || value.kind < Kind::Numeric => {}
        (_, data_type) if kind == Kind::Numeric && data_type.is_numeric() => {
            let Some(exact) = exact_function(&name).map(Arc::new) else {
                return Ok(kind);
            };
            value.cast_to(Float64);
            match call {
                Expr::AggregateFunction(call) if !is_distinct => call.func = exact,
                Expr::WindowFunction(call) if !is_distinct => call.fun = exact.into(),
                _ => {}
            }
            return Ok(Kind::Total);
        }
        _ => {}
    }
    Ok(kind)
}
