//! Prepares the arguments of functions on text, most of them patterns.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, ListBuilder, StringBuilder};
use datafusion::arrow::compute::kernels::length::length;
use datafusion::arrow::datatypes::DataType::{self, Int64, Utf8};
use datafusion::arrow::datatypes::Int64Type;
use datafusion::common::{exec_datafusion_err, exec_err};
use datafusion::logical_expr::ScalarUDF;
use regex::Regex;

use super::kernel::{by_column, by_row};
use crate::texts;

/// Gives a pattern of `LIKE` the backslash as its escape character.
pub fn like_escape() -> ScalarUDF {
    by_row("like_escape", &[Utf8, Utf8], Utf8, |row| {
        let (mut letters, mut escapes, mut pattern) =
            (row.text(0).chars(), row.text(1).chars(), String::new());
        let (escape, None) = (escapes.next(), escapes.next()) else {
            return exec_err!("ESCAPE takes one character");
        };
        while let Some(letter) = letters.next() {
            match letter {
                _ if Some(letter) == escape && letters.as_str().is_empty() => {
                    return exec_err!("a pattern can't end with its escape character");
                }
                _ if Some(letter) == escape => {
                    pattern.extend(['\\'].into_iter().chain(letters.next()))
                }
                '\\' => pattern.push_str(r"\\"),
                _ => pattern.push(letter),
            }
        }
        Ok(pattern)
    })
}

/// Lets `.` in a regular expression match a line break too.
pub fn across_lines() -> ScalarUDF {
    by_row("across_lines", &[Utf8], Utf8, |row| {
        let pattern = row.text(0);
        Ok(format!(
            "{}{pattern}",
            if pattern.contains('.') { "(?s)" } else { "" }
        ))
    })
}

/// For `regexp_replace`: `\&` is the whole match, and `$` is only special before a group's number or name in braces.
pub fn replacement() -> ScalarUDF {
    by_row("replacement", &[Utf8], Utf8, |row| {
        let (mut letters, mut replacement) = (row.text(0).chars().peekable(), String::new());
        while let Some(letter) = letters.next() {
            match (letter, letters.peek()) {
                ('\\', Some('&')) => replacement.extend(letters.next().map(|_| "${0}")),
                ('\\', Some('\\')) => replacement.extend(letters.next()),
                ('$', Some('0'..='9' | '{')) => replacement.push('$'),
                ('$', _) => replacement.push_str("$$"),
                _ => replacement.push(letter),
            }
        }
        Ok(replacement)
    })
}

/// Arrow's leaves out a group that has matched nothing, so that the later groups move up.
pub fn regexp_match() -> ScalarUDF {
    by_column(
        "match_groups",
        &[Utf8, Utf8, Utf8],
        DataType::new_list(Utf8, true),
        |arguments| {
            let (mut lists, mut last) = (ListBuilder::new(StringBuilder::new()), None);
            for ((text, pattern), flags) in texts(&arguments[0])
                .zip(texts(&arguments[1]))
                .zip(texts(&arguments[2]))
            {
                let (Some(text), Some(written)) = (text, pattern.zip(flags)) else {
                    lists.append_null();
                    continue;
                };
                let (_, regex) = match last.take().filter(|(known, _)| *known == written) {
                    Some(known) => last.insert(known),
                    None => last.insert((written, compile(written.0, written.1)?)),
                };
                lists.append_option(regex.captures(text).map(|groups| {
                    let groups = groups.iter().skip(usize::from(groups.len() > 1));
                    Vec::from_iter(groups.map(|group| Some(group?.as_str())))
                }));
            }
            Ok(Arc::new(lists.finish()))
        },
    )
}

fn compile(pattern: &str, flags: &str) -> datafusion::common::Result<Regex> {
    let flags = if flags.is_empty() {
        String::new()
    } else {
        format!("(?{flags})")
    };
    Regex::new(&format!("{flags}{pattern}")).map_err(|error| exec_datafusion_err!("{error}"))
}

/// Refuses PostgreSQL's patterns for times, since only a constant one is translated.
pub fn strftime_pattern() -> ScalarUDF {
    by_row("strftime_pattern", &[Utf8], Utf8, |row| match row.text(0) {
        pattern if pattern.contains('%') => Ok(pattern.to_owned()),
        pattern => exec_err!("a pattern such as '{pattern}' must be a constant"),
    })
}

/// For `lpad` and `rpad`, which would panic on a negative or huge length.
pub fn padded_length() -> ScalarUDF {
    const LENGTH_MAX: i64 = 1 << 24;
    by_row("padded_length", &[Int64], Int64, |row| {
        match row.get::<Int64Type>(0) {
            length @ ..=LENGTH_MAX => Ok(length.max(0)),
            _ => exec_err!("a text can be padded to at most {LENGTH_MAX} characters"),
        }
    })
}

/// The count for `repeat`, which would panic if the results of a batch had more than 2 GiB.
pub fn repetitions() -> ScalarUDF {
    const BYTES_MAX: i128 = 1 << 30;
    by_column("repetitions", &[Utf8, Int64], Int64, |arguments| {
        let (texts, counts) = (
            arguments[0].as_string::<i32>(),
            arguments[1].as_primitive::<Int64Type>(),
        );
        let sizes = (texts.iter().zip(counts))
            .filter_map(|(text, count)| Some(text?.len() as i128 * i128::from(count?.max(0))));
        match sizes.sum() {
            ..=BYTES_MAX => Ok(arguments[1].clone()),
            _ => exec_err!("the results of repeat would take more than 1 GiB"),
        }
    })
}

/// `length` of bytes, which DataFusion would read as text.
pub fn byte_count() -> ScalarUDF {
    by_column(
        "byte_count",
        &[DataType::Binary],
        DataType::Int32,
        |arguments| Ok(length(&arguments[0])?),
    )
}
