//! The text of floating-point and decimal numbers.

use std::fmt::LowerExp;
use std::iter::repeat_n;

use num_bigint::Sign;

use crate::Decimal;

/// Appends what `Double.toString` returns since Java 19: `1.0`, `1.5E-4`, `NaN`.
pub fn write_f64(number: f64, out: &mut Vec<u8>) {
    write_float(number, number, number.is_subnormal(), out);
}

/// Appends what `Float.toString` returns since Java 19.
pub fn write_f32(number: f32, out: &mut Vec<u8>) {
    write_float(number, number.into(), number.is_subnormal(), out);
}

fn write_float(number: impl zmij::Float + LowerExp, wide: f64, is_tiny: bool, out: &mut Vec<u8>) {
    if wide.is_nan() {
        return out.extend(b"NaN");
    }
    if wide.is_infinite() {
        return out.extend(if wide < 0.0 { "-Infinity" } else { "Infinity" }.bytes());
    }
    let mut buffer = zmij::Buffer::new();
    let shortest = buffer.format_finite(number);
    if wide == 0.0 || (1e-3..1e7).contains(&wide.abs()) {
        out.extend(shortest.bytes());
    } else if is_tiny && !shortest.contains('.') {
        // Java writes at least two digits, and here the second one can bring the text closer to the number.
        write_scientific(&format!("{number:.1e}"), out);
    } else {
        write_scientific(shortest, out);
    }
}

/// Rewrites a number other than zero with one digit before the point, at least one after it, and an exponent.
fn write_scientific(text: &str, out: &mut Vec<u8>) {
    let (mantissa, exponent) = text.split_once('e').unwrap_or((text, "0"));
    let unsigned = mantissa.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let all = [whole, fraction].concat();
    let significant = all.trim_start_matches('0');
    let shift = whole.len() as i32 - 1 - (all.len() - significant.len()) as i32;
    let (first, rest) = significant.trim_end_matches('0').split_at(1);
    let sign = &mantissa[..mantissa.len() - unsigned.len()];
    let rest = if rest.is_empty() { "0" } else { rest };
    let exponent = exponent.parse().unwrap_or(0) + shift;
    out.extend(format!("{sign}{first}.{rest}E{exponent}").bytes());
}

/// What `BigDecimal.toString` returns: plain digits, unless the scale is negative or the number is below 10<sup>−6</sup>.
pub fn decimal_text(decimal: &Decimal) -> String {
    let mut text = decimal.unscaled().magnitude().to_string();
    let exponent = text.len() as i64 - 1 - i64::from(decimal.scale());
    match usize::try_from(decimal.scale()) {
        Ok(0) => {}
        Ok(places) if exponent >= -6 => {
            let zeros = repeat_n('0', (places + 1).saturating_sub(text.len()));
            text.insert_str(0, &String::from_iter(zeros));
            text.insert(text.len() - places, '.');
        }
        _ => {
            if text.len() > 1 {
                text.insert(1, '.');
            }
            text += &format!("E{exponent:+}");
        }
    }
    if decimal.unscaled().sign() == Sign::Minus {
        text.insert(0, '-');
    }
    text
}
