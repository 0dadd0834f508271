//! PostgreSQL's patterns for `to_char`, `to_date` and `to_timestamp`, in the form of `strftime`.

use datafusion::common::{Result, plan_err};

/// These may be in any case. Each comes before its own prefixes.
const NUMBERS: [(&str, &str); 16] = [
    ("YYYY", "%Y"),
    ("YY", "%y"),
    ("IYYY", "%G"),
    ("IW", "%V"),
    ("ID", "%u"),
    ("MM", "%m"),
    ("DDD", "%j"),
    ("DD", "%d"),
    ("HH24", "%H"),
    ("HH12", "%I"),
    ("HH", "%I"),
    ("MI", "%M"),
    ("SS", "%S"),
    (".MS", "%.3f"),
    (".US", "%.6f"),
    ("Q", "%q"),
];
/// The case of these is that of the result.
const WORDS: [(&str, &str); 8] = [
    ("FMMonth", "%B"),
    ("Mon", "%b"),
    ("FMDay", "%A"),
    ("Dy", "%a"),
    ("AM", "%p"),
    ("PM", "%p"),
    ("am", "%P"),
    ("pm", "%P"),
];

pub fn translate(pattern: &str) -> Result<String> {
    let mut translated = String::new();
    for (index, mut rest) in pattern.split('"').enumerate() {
        let is_quoted = index % 2 == 1;
        while let Some(next) = rest.chars().next() {
            let (read, written) = match field_at(rest).filter(|_| !is_quoted) {
                Some(field) => field,
                None if is_quoted || !next.is_ascii_alphabetic() => {
                    (&rest[..next.len_utf8()], &rest[..next.len_utf8()])
                }
                None => {
                    let known =
                        Vec::from_iter(NUMBERS.iter().chain(&WORDS).map(|it| it.0)).join(", ");
                    return plan_err!(
                        "the pattern '{pattern}' must be for a time, and can only have {known}, and text in double quotes"
                    );
                }
            };
            translated.push_str(written);
            rest = &rest[read.len()..];
        }
    }
    Ok(translated)
}

/// DataFusion would take an incomplete time of day for midnight.
pub fn check_complete(translated: &str) -> Result<()> {
    let has = |fields: &[&str]| fields.iter().any(|it| translated.contains(it));
    let has_hour = has(&["%H"]) || (has(&["%I"]) && has(&["%p", "%P"]));
    match (has_hour && has(&["%M"])) || !has(&["%H", "%I", "%M", "%S"]) {
        true => Ok(()),
        false => {
            plan_err!("to read a time of day, a pattern needs HH24 and MI, or HH12, MI and AM")
        }
    }
}

fn field_at(text: &str) -> Option<(&str, &str)> {
    let starts_with = |name: &str| {
        text.get(..name.len())
            .is_some_and(|it| it.eq_ignore_ascii_case(name))
    };
    // The seconds of the day would be read as two fields.
    let number = NUMBERS
        .into_iter()
        .find(|it| starts_with(it.0) && !starts_with("SSSS"));
    number.or_else(|| WORDS.into_iter().find(|it| text.starts_with(it.0)))
}
