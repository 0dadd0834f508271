//! Options: sorted, with the parts of one option together.

use std::collections::BTreeMap;

use prost_reflect::{Kind, MessageDescriptor};

use crate::protobuf::names::{Names, Scope};
use crate::protobuf::tree::{Setting, Value, print_float};

/// Options that can't be found keep their form.
pub fn normalize_options(options: &mut Vec<Setting>, names: &Names, scope: &Scope) {
    let mut normal: Vec<Setting> = Vec::new();
    // Assignments to parts of one option, with its type.
    let mut partial: BTreeMap<String, (Kind, Vec<Value>)> = BTreeMap::new();
    for option in options.drain(..) {
        let first = &option.name[0];
        let extension = first
            .is_extension
            .then(|| names.extension(&first.name, scope));
        match extension.flatten() {
            None => normal.push(option),
            Some(extension) if extension.is_list() => {
                let value = message_value(option);
                normal.push(Setting::extension(extension.full_name(), value));
            }
            Some(extension) => partial
                .entry(extension.full_name().to_owned())
                .or_insert_with(|| (extension.kind(), Vec::new()))
                .1
                .push(message_value(option)),
        }
    }
    normal.extend(partial.into_iter().map(|(name, (kind, values))| {
        Setting::extension(&name, combine(values, kind.as_message()))
    }));
    for option in &mut normal {
        simplify(&mut option.value);
    }
    normal.sort_by_cached_key(full_name);
    *options = normal;
}

fn full_name(option: &Setting) -> String {
    let names: Vec<&str> = option.name.iter().map(|part| part.name.as_str()).collect();
    names.join(".")
}

/// Turns `(rule).max = 5` into `{ max: 5 }`.
fn message_value(option: Setting) -> Value {
    let parts = option.name.into_iter().skip(1).rev();
    parts.fold(option.value, |value, part| {
        let key = if part.is_extension {
            format!("[{}]", part.name)
        } else {
            part.name
        };
        Value::Map(vec![(key, value)])
    })
}

/// Sorts the fields of messages, and writes a list of one as its value.
fn simplify(value: &mut Value) {
    match value {
        Value::Number(word) => *word = plain_number(word),
        Value::List(values) => values.iter_mut().for_each(simplify),
        Value::Map(entries) => {
            entries.retain(|(_, value)| *value != Value::List(Vec::new()));
            for (_, value) in entries.iter_mut() {
                simplify(value);
                if let Value::List(values) = value
                    && values.len() == 1
                {
                    *value = values.remove(0);
                }
            }
            entries.sort_by(|left, right| left.0.cmp(&right.0));
        }
        Value::Text(_) | Value::Word(_) => {}
    }
}

/// `0x10` and `16.0` are 16.
fn plain_number(word: &str) -> String {
    let (sign, digits) = match word.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", word),
    };
    let lower = digits.to_ascii_lowercase();
    let whole = match lower.strip_prefix("0x") {
        Some(hex) => u64::from_str_radix(hex, 16),
        None if lower.len() > 1 && lower.starts_with('0') => u64::from_str_radix(&lower, 8),
        None => lower.parse(),
    };
    match (whole, lower.parse::<f64>()) {
        (Ok(number), _) => format!("{sign}{number}"),
        (_, Ok(number)) if number.is_finite() => format!("{sign}{}", print_float(number)),
        _ => word.to_owned(),
    }
}

/// Merges all assignments to one option or field. The last one wins for a single value.
fn combine(mut values: Vec<Value>, kind: Option<&MessageDescriptor>) -> Value {
    let last = values.pop().unwrap_or(Value::Map(Vec::new()));
    if values.is_empty() || !matches!(last, Value::Map(_)) {
        return last;
    }
    values.push(last);
    let mut fields: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for value in values {
        if let Value::Map(entries) = value {
            for (key, value) in entries {
                fields.entry(key).or_default().push(value);
            }
        }
    }
    let entries = fields.into_iter().map(|(key, values)| {
        let field = kind.and_then(|kind| kind.get_field_by_name(&key));
        let value = match field {
            Some(field) if !field.is_list() && !field.is_map() => {
                combine(values, field.kind().as_message())
            }
            _ => Value::List(values.into_iter().flat_map(Value::into_items).collect()),
        };
        (key, value)
    });
    Value::Map(entries.collect())
}
