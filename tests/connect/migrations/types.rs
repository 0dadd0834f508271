//! The types of the tables' columns: how to make their values, and how to compare them in any copy.

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::Timestamp;
use serde_json::Value;

/// Each type as `format_type` names it, with its value for the integer `#`.
pub const TYPES: [(&str, &str); 17] = [
    ("integer", "#"),
    ("bigint", "# * 5000000011"),
    ("text", "'é\"' || #"),
    ("uuid", "md5((#)::text)"),
    ("date", "date '2001-02-03' + # % 9000"),
    ("numeric(14,2)", "# / 7.0"),
    ("smallint", "# % 30000"),
    ("numeric", "round(# / 7.0, # % 5)"),
    ("double precision", "# / 8.0 + 0.1"),
    ("boolean", "# % 3 = 0"),
    ("character varying(60)", "'v' || #"),
    ("timestamp without time zone", TIME),
    ("timestamp with time zone", TIME),
    ("jsonb", "jsonb_build_object('n', #)"),
    ("integer[]", "ARRAY[#, 0]"),
    ("bytea", "int4send(#)"),
    ("mood", "(enum_range(NULL::mood))[1 + # % 3]"),
];
/// So many of the first types have a different value for each integer below 9000.
pub const KEY_TYPES: usize = 6;
const TIME: &str = "timestamp '2001-02-03' + # * interval '1 hour 1.000123 s'";

/// An expression for a value of the type, which depends on the SQL expression `number`.
pub fn value(type_name: &str, number: &str) -> String {
    let known = TYPES.iter().find(|(name, _)| *name == type_name);
    let (_, expression) = known.expect(type_name);
    let expression = expression.replace('#', &format!("({number})"));
    format!("({expression})::{type_name}")
}

/// How a copy writes decimals.
#[derive(Clone, Copy, PartialEq)]
pub enum Spelling {
    Sql,
    /// As `JsonConverter` does.
    Event,
}

/// The same text for equal values of a type. A value that isn't of the type stays as it is, and so differs.
pub fn canonical(type_name: &str, value: &Value, spelling: Spelling) -> String {
    let text = value.as_str().map_or(value.to_string(), Into::into);
    let at_micros = |micros: i64| Some(Timestamp::from_microsecond(micros).ok()?.to_string());
    let canonical = match (type_name.split(['(', ' ']).next().unwrap(), spelling) {
        ("numeric", Spelling::Event) => {
            // With `decimal.handling.mode=string`, only a whole number has no point.
            let is_text =
                text.contains('.') || type_name == "numeric" && text.parse::<i128>().is_ok();
            (if is_text {
                Some(text.clone())
            } else {
                decimal(value)
            })
            .map(without_last_zeros)
        }
        ("numeric", Spelling::Sql) => Some(without_last_zeros(text.clone())),
        ("double", _) => text.parse::<f64>().ok().map(|number| number.to_string()),
        ("date", _) => {
            let midnight = value
                .as_i64()
                .and_then(|days| at_micros(days.checked_mul(86_400_000_000)?));
            let day = midnight.unwrap_or(text.clone());
            Some(
                day.trim_end_matches("T00:00:00Z")
                    .trim_end_matches('Z')
                    .into(),
            )
        }
        ("timestamp", _) => value.as_i64().and_then(at_micros).or_else(|| {
            let with_zone = text.parse::<Timestamp>();
            let instant = with_zone.or_else(|_| format!("{text}Z").parse());
            Some(instant.ok()?.to_string())
        }),
        ("bytea", _) if text.starts_with("\\x") => Some(text[2..].into()),
        ("bytea", _) => BASE64_STANDARD
            .decode(&text)
            .ok()
            .map(|bytes| String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")))),
        ("jsonb", _) => text.parse::<Value>().ok().map(|json| json.to_string()),
        ("integer[]", _) => Some(text.replace(['{', '}', '[', ']', ' '], "")),
        _ => None,
    };
    canonical.unwrap_or(text)
}

/// A decimal is its digits in base64. Unless its type has a scale, it is a struct that also has the scale. A column
/// may lose its scale without a new event, so the value decides.
fn decimal(value: &Value) -> Option<String> {
    let (digits, scale) = match value {
        Value::Object(_) => (&value["value"], value["scale"].as_u64()? as usize),
        _ => (value, 2),
    };
    let bytes = BASE64_STANDARD.decode(digits.as_str()?).ok()?;
    let sign = i128::from(*bytes.first()? as i8) >> 8;
    let number = (bytes.iter()).fold(sign, |number, byte| number << 8 | i128::from(*byte));
    let digits = format!("{:0width$}", number.abs(), width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    let sign = if number < 0 { "-" } else { "" };
    Some(format!("{sign}{whole}.{fraction}"))
}

fn without_last_zeros(number: String) -> String {
    match number.contains('.') {
        true => number.trim_end_matches('0').trim_end_matches('.').into(),
        false => number,
    }
}
