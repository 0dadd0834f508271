//! Avro's decimals as text, within the limits of their types.

use klamm_model::plural;
use klamm_value::{Decimal, DecimalError};
use klamm_wire::varint;

use super::readable::Misfit;

/// Converting takes quadratic time, and an exponent or a scale can ask for billions of zeros.
const DIGITS_MAX: i32 = 10_000;

/// `size` is that of a `fixed`, which is large enough for the precision.
pub fn parse(
    text: &str,
    precision: i32,
    scale: i32,
    size: Option<usize>,
) -> Result<Vec<u8>, Misfit> {
    let too_many = |count, side| {
        let digits = plural(count, "digit");
        Misfit::value(format!(
            "decimal({precision},{scale}) has at most {digits} {side} the point"
        ))
    };
    let decimal = read(text)?.with_scale(scale).map_err(|error| match error {
        DecimalError::Inexact(..) => too_many(scale, "after"),
        _ => too_long(),
    })?;
    match decimal.precision() {
        digits if digits > precision => return Err(too_many(precision - scale, "before")),
        digits if digits > DIGITS_MAX => return Err(too_long()),
        _ => {}
    }
    let bytes = decimal.to_bytes();
    let padding = size.unwrap_or(0).saturating_sub(bytes.len());
    let sign = if bytes[0] >= 0x80 { 0xff } else { 0 };
    Ok([vec![sign; padding], bytes].concat())
}

/// A `big-decimal`, with the scale that the text has.
pub fn parse_with_scale(text: &str) -> Result<Vec<u8>, Misfit> {
    let decimal = read(text)?;
    let unscaled = decimal.to_bytes();
    let mut bytes = Vec::new();
    varint::append(&mut bytes, unscaled.len() as i64);
    bytes.extend(unscaled);
    varint::append(&mut bytes, decimal.scale().into());
    Ok(bytes)
}

fn read(text: &str) -> Result<Decimal, Misfit> {
    match text.parse::<Decimal>() {
        Ok(it) if it.scale().abs().max(it.precision()) <= DIGITS_MAX => Ok(it),
        Err(DecimalError::Invalid) => Err(Misfit::Form),
        _ => Err(too_long()),
    }
}

fn too_long() -> Misfit {
    Misfit::value(format!("a decimal can have at most {DIGITS_MAX} digits"))
}
