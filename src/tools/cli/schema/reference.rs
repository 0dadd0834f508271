//! `--reference`: a registered schema that the one in a file uses.

use klamm_serdes::SchemaReference;

const LATEST: i32 = SchemaReference::LATEST;

/// Parses `NAME[=SUBJECT][:VERSION]`. Names and subjects may have colons too.
pub fn parse(text: &str) -> Result<SchemaReference, &'static str> {
    let is_number = |word: &str| !word.is_empty() && word.bytes().all(|it| it.is_ascii_digit());
    let (rest, version) = match text.rsplit_once(':') {
        Some((rest, "latest")) => (rest, LATEST),
        Some((rest, number)) if is_number(number) => match number.parse::<i32>() {
            Ok(number @ 1..) => (rest, number),
            _ => return Err("a version is a number from 1 to 2147483647, or latest"),
        },
        _ => (text, LATEST),
    };
    let (name, subject) = rest.split_once('=').unwrap_or((rest, rest));
    if name.is_empty() || subject.is_empty() {
        return Err("expected NAME[=SUBJECT][:VERSION], such as lib/money.proto=money:2");
    }
    Ok(SchemaReference {
        name: name.to_owned(),
        subject: subject.to_owned(),
        version,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_and_version_are_optional() {
        for (text, name, subject, version) in [
            ("lib/a.proto", "lib/a.proto", "lib/a.proto", LATEST),
            ("shop.A:3", "shop.A", "shop.A", 3),
            (
                "https://x:80/a.json=a:latest",
                "https://x:80/a.json",
                "a",
                LATEST,
            ),
            ("A=:.sales:a", "A", ":.sales:a", LATEST),
            ("A=:.sales:a:2", "A", ":.sales:a", 2),
        ] {
            let parsed = parse(text).unwrap();
            assert_eq!(
                (&*parsed.name, &*parsed.subject, parsed.version),
                (name, subject, version)
            );
        }
        for text in ["", "=a", "a=", "a=b:0", "a=b:99999999999"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
