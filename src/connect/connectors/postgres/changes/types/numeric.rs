//! `numeric`, `money` and strings of bits.

use bytes::Bytes;
use klamm_connect::{Decimal, Field, Schema, Text, Type, Value};

use super::{Codec, number, semantic, structure};

/// What a type's modifier adds to its precision and scale.
const MODIFIER_BIAS: i32 = 4;
/// So many digits always fit an `i128`.
const SMALL_DIGITS_MAX: usize = 38;

#[derive(Clone, Copy)]
pub enum DecimalMode {
    Precise,
    Double,
    String,
}

impl DecimalMode {
    pub fn named(name: &str) -> DecimalMode {
        match name {
            "double" => DecimalMode::Double,
            "string" => DecimalMode::String,
            _ => DecimalMode::Precise,
        }
    }
}

pub fn numeric(modifier: i32, mode: DecimalMode) -> Codec {
    // The scale is a signed number of 11 bits.
    let limits = (modifier >= MODIFIER_BIAS)
        .then(|| modifier - MODIFIER_BIAS)
        .map(|it| (it >> 16, ((it & 0x7ff) ^ 0x400) - 0x400));
    match (mode, limits) {
        (DecimalMode::Double, _) => number::<f64>(Type::Float64),
        (DecimalMode::String, _) => Codec::new(Schema::of(Type::String), "0", move |text| {
            Some(match &**text {
                "NaN" => "NAN".into(),
                "Infinity" => "POSITIVE_INFINITY".into(),
                "-Infinity" => "NEGATIVE_INFINITY".into(),
                _ => decimal(text, limits.map(|(_, scale)| scale))?
                    .to_string()
                    .into(),
            })
        }),
        (DecimalMode::Precise, Some((precision, scale))) => {
            let schema = Schema::decimal(scale)
                .with_parameter("connect.decimal.precision", precision.to_string());
            Codec::new(schema, "0", move |text| {
                decimal(text, Some(scale)).map(Into::into)
            })
        }
        (DecimalMode::Precise, None) => variable_scale(),
    }
}

fn variable_scale() -> Codec {
    let fields = vec![
        Field::new("scale", Schema::of(Type::Int32)),
        Field::new("value", Schema::of(Type::Bytes)),
    ];
    let schema = semantic(Type::Struct(fields), "data.VariableScaleDecimal")
        .with_doc("Variable scaled decimal");
    Codec::new(schema.clone(), "0", move |text| {
        let shortest = if text.contains('.') {
            text.trim_end_matches('0')
        } else {
            text
        };
        let number = decimal(shortest, None)?;
        let unscaled = Bytes::from(number.to_bytes()).into();
        Some(structure(&schema, [number.scale().into(), unscaled]))
    })
}

/// With the text's own scale unless another is given.
fn decimal(text: &str, scale: Option<i32>) -> Option<Decimal> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let number = match unsigned.len() <= SMALL_DIGITS_MAX {
        true => {
            let mut digits = whole.chars().chain(fraction.chars());
            let magnitude = digits.try_fold(0i128, |sum, digit| {
                Some(sum * 10 + i128::from(digit.to_digit(10)?))
            })?;
            Decimal::new(
                if unsigned.len() < text.len() {
                    -magnitude
                } else {
                    magnitude
                },
                fraction.len() as i32,
            )
        }
        false => text.parse(),
    };
    match (number.ok()?, scale) {
        (number, Some(scale)) if scale != number.scale() => number.with_scale(scale).ok(),
        (number, _) => Some(number),
    }
}

/// The symbol and the separators depend on the server's locale, so only the digits and the sign are read.
pub fn money(locale_scale: i32, scale: i32, mode: DecimalMode) -> Codec {
    let amount = move |text: &Text| {
        let digits: String = text.chars().filter(char::is_ascii_digit).collect();
        let is_negative = text.contains(['-', '(', '−']);
        let unscaled = digits.parse::<i128>().ok()? * if is_negative { -1 } else { 1 };
        Decimal::new(unscaled, locale_scale).ok()
    };
    match mode {
        DecimalMode::Precise => Codec::new(Schema::decimal(scale), "0", move |text| {
            amount(text)?.with_scale(scale).ok().map(Into::into)
        }),
        DecimalMode::Double => Codec::new(Schema::of(Type::Float64), "0", move |text| {
            amount(text)?.to_string().parse().ok().map(Value::Float64)
        }),
        DecimalMode::String => Codec::new(Schema::of(Type::String), "0", move |text| {
            Some(amount(text)?.to_string().into())
        }),
    }
}

/// A single bit is a boolean. More are a little-endian number without leading zero bytes.
pub fn bits(length: i32) -> Codec {
    if length == 1 {
        return Codec::new(Schema::of(Type::Boolean), "0", |text| {
            Some(text.contains('1').into())
        });
    }
    let length = if length < 0 { i32::MAX } else { length };
    let schema = semantic(Type::Bytes, "data.Bits").with_parameter("length", length.to_string());
    Codec::new(schema, "", |text| {
        let byte = |bits: &[u8]| bits.iter().fold(0, |byte, bit| byte << 1 | bit & 1);
        let bits = text.trim_start_matches('0').as_bytes();
        Some(bits.rchunks(8).map(byte).collect::<Bytes>().into())
    })
}
