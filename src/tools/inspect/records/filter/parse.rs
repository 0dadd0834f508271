//! Reads the text of a filter. Almost any text is valid, so what was probably meant otherwise gets a warning.

use std::str::FromStr;

use super::predicate::{Predicate, unquoted};
use super::{Condition, Field, Term};
use crate::units::time;
use klamm_serdes::RecordPart;

const TEXT_BYTES_MAX: usize = 4096;
/// Each may have a regular expression, with its memory.
const TERMS_MAX: usize = 32;
/// Each comes before those with which it begins.
const OPERATORS: [&str; 12] = [
    "!=~", "=~", "==", "!=", "!~", "<>", "<=", ">=", "=", "~", "<", ">",
];
const OPERATOR_SIGNS: [char; 5] = ['=', '~', '!', '<', '>'];
const CONNECTIVES: [&str; 4] = [" or ", "||", " and ", "&&"];
const QUOTES: [char; 2] = ['"', '\''];

impl FromStr for Condition {
    type Err = String;

    fn from_str(mut text: &str) -> Result<Condition, String> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(format!("a filter has at most {TEXT_BYTES_MAX} bytes"));
        }
        let (mut alternatives, mut terms) = (Vec::new(), Vec::new());
        for _ in 0..TERMS_MAX {
            let (end, connective) = end_of_term(text)?.unwrap_or((text.len(), ""));
            terms.push(term(&text[..end])?);
            if !matches!(connective, " and " | "&&") {
                alternatives.push(std::mem::take(&mut terms));
            }
            if connective.is_empty() {
                return Ok(Condition { alternatives });
            }
            text = &text[end + connective.len()..];
        }
        Err(format!("a filter has at most {TERMS_MAX} comparisons"))
    }
}

/// A connective counts only between two comparisons, so `value~now or never` is one.
fn end_of_term(text: &str) -> Result<Option<(usize, &'static str)>, String> {
    let Some((_, _, operand)) = split(text) else {
        return Ok(None);
    };
    let open = quoted(operand.trim_start()).map_or(operand, |(_, rest)| rest);
    for (at, connective) in connectives(open) {
        let next = &open[at + connective.len()..];
        if split(next).is_some() {
            return Ok(Some((text.len() - open.len() + at, connective)));
        }
        let next = next.trim_start().to_ascii_lowercase();
        if split(
            next.trim_start_matches("not ")
                .trim_start_matches(['(', '!']),
        )
        .is_some()
        {
            return Err(
                "a filter has neither parentheses nor \"not\": use != or !~, and give several \
                 filters, which must all pass"
                    .into(),
            );
        }
    }
    Ok(None)
}

fn connectives(text: &str) -> impl Iterator<Item = (usize, &'static str)> + '_ {
    (0..text.len()).filter_map(|at| {
        let is_here = |word: &&str| {
            text.get(at..at + word.len())
                .is_some_and(|it| it.eq_ignore_ascii_case(word))
        };
        Some((at, CONNECTIVES.into_iter().find(is_here)?))
    })
}

fn term(text: &str) -> Result<Term, String> {
    let (field, operator, operand) = match split(text) {
        Some((field, operator, operand)) => (field, operator, operand.trim()),
        None => (Field::Any, "~", text),
    };
    let positive = operator.trim_start_matches('!');
    let predicate = match unquoted(operand) {
        it if field == Field::Timestamp && it.parse::<i64>().is_err() => {
            Predicate::new(positive, &time(it)?.0.to_string())?
        }
        _ => Predicate::new(positive, operand)?,
    };
    let doubt = advice(&field, positive, operand).map(|advice| {
        format!(
            "filter {}: {operand} is taken as plain text; {advice}. Put it in quotes if you mean \
             that text",
            text.trim()
        )
    });
    Ok(Term {
        text: text.trim().to_owned(),
        field,
        predicate,
        is_negated: operator != positive || operator == "<>",
        doubt,
        best: Default::default(),
    })
}

/// `None` unless the operand looks like some syntax.
fn advice(field: &Field, operator: &str, operand: &str) -> Option<&'static str> {
    let mut later_words = operand.split([' ', ',', ';', '&', '|']).skip(1);
    Some(match field {
        _ if unquoted(operand) != operand => return None,
        Field::Any
            if operand.contains(['=', '~', '<', '>'])
                || operand
                    .split_once([' ', ':'])
                    .is_some_and(|it| self::field(it.0).is_some()) =>
        {
            "a comparison is key, value, value.FIELD, header.NAME or timestamp, then =, ~, =~, < or >, and has no parentheses"
        }
        _ if connectives(operand).next().is_some() || later_words.any(|it| split(it).is_some()) => {
            "\"and\" and \"or\" join whole comparisons, as in key=a or key=b"
        }
        _ if operator == "=~" => return None,
        _ if operand.starts_with(OPERATOR_SIGNS) => {
            "the operators are =, !=, ~, !~, =~, !=~, <, <=, > and >="
        }
        _ if operand.contains(['*', '|']) || operand.starts_with(['%', '^']) => {
            "~ looks for a part, and =~ takes a regular expression, as in key=~^a.*"
        }
        _ => return None,
    })
}

fn split(text: &str) -> Option<(Field, &str, &str)> {
    let (name, rest) = text.split_at(text.find(OPERATOR_SIGNS)?);
    let operator = OPERATORS.into_iter().find(|it| rest.starts_with(it))?;
    Some((field(name.trim())?, operator, &rest[operator.len()..]))
}

fn field(name: &str) -> Option<Field> {
    let (part, path) = name.split_at(name.find(['.', '[']).unwrap_or(name.len()));
    match &*part.to_ascii_lowercase() {
        "key" => Some(Field::Part(RecordPart::Key, steps(path))),
        "value" => Some(Field::Part(RecordPart::Value, steps(path))),
        "timestamp" if path.is_empty() => Some(Field::Timestamp),
        "header" | "headers" => {
            let name = path
                .strip_prefix('.')
                .or_else(|| path.strip_prefix('[')?.strip_suffix(']'))?;
            Some(Field::Header(unquoted(name).to_owned()))
        }
        _ => None,
    }
}

fn steps(mut path: &str) -> Vec<String> {
    const MARKS: [char; 3] = ['.', '[', ']'];
    let next = || {
        let rest = Some(path.trim_start_matches(MARKS)).filter(|it| !it.is_empty())?;
        let step;
        (step, path) = quoted(rest)
            .or_else(|| rest.split_once(MARKS))
            .unwrap_or((rest, ""));
        Some(step.to_owned())
    };
    std::iter::from_fn(next).collect()
}

/// What is within the quotes at the start of the text, and what follows them.
fn quoted(text: &str) -> Option<(&str, &str)> {
    text.strip_prefix(QUOTES)?.split_once(&text[..1])
}
