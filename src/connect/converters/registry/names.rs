//! Names in Avro and Protobuf, which have only ASCII letters, digits and underscores.

use std::borrow::Cow;

use crate::fault::{Converted, Fault, shorten};
use klamm_connect::Key;

pub const SCRUB_KEY: Key = Key::boolean(
    "scrub.invalid.names",
    "Whether characters that a name can't have are replaced.",
)
.default("false");

/// The parameter with a decimal's largest number of digits.
pub const PRECISION: &str = "connect.decimal.precision";

/// Replaces characters as Confluent's converters do: `a-b` becomes `a_b`, `é` becomes `_C3_A9`, and `1st` becomes `x1st`.
pub fn scrub(name: &str) -> Cow<'_, str> {
    if is_valid(name) {
        return name.into();
    }
    let prefix = name.starts_with(|first: char| first.is_ascii_digit());
    let mut scrubbed = String::from(if prefix { "x" } else { "" });
    for byte in name.bytes() {
        match byte {
            _ if byte.is_ascii_alphanumeric() => scrubbed.push(byte.into()),
            b'_' | b'-' | b'.' | b'*' | b' ' => scrubbed.push('_'),
            _ => scrubbed += &format!("_{byte:02X}"),
        }
    }
    scrubbed.into()
}

pub fn checked(name: Cow<'_, str>) -> Converted<String> {
    match is_valid(&name) {
        true => Ok(name.into_owned()),
        false => Err(Fault::new(format!(
            "the name {:?} must have only ASCII letters, digits and underscores, and not begin with a digit; \
             rename it, or set {}=true",
            shorten(&name),
            SCRUB_KEY.name
        ))),
    }
}

fn is_valid(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// The name itself if it is free, otherwise the first of `Name2`, `Name3` … that is.
pub fn unique(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let (mut candidate, mut number) = (name.to_owned(), 1);
    while is_taken(&candidate) {
        number += 1;
        candidate = format!("{name}{number}");
    }
    candidate
}

/// A name without its namespace or package.
pub fn last_part(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}
