//! Escapes the characters with which users' text could steer a terminal or mislead its reader.

use std::borrow::Cow;
use std::fmt::Write;

pub use klamm_admin::acls::is_printable;

/// The text as a single line, with escapes such as `\n` and `\u{1b}`. Escaping it again changes nothing.
pub fn line(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    push_escaped(&mut escaped, text, &[]);
    escaped
}

/// Like [`line()`], but newlines and tabs stay, and bytes that aren't UTF-8 become `\xff`.
pub fn document(bytes: &[u8]) -> String {
    let mut escaped = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        push_escaped(&mut escaped, chunk.valid(), &['\n', '\t']);
        escaped.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    escaped
}

fn push_escaped(escaped: &mut String, text: &str, kept: &[char]) {
    for c in text.chars() {
        match is_printable(c) || kept.contains(&c) {
            true => escaped.push(c),
            false => escaped.extend(c.escape_default()),
        }
    }
}

/// JSON with the same meaning, in which these characters are escapes such as `\u202e`.
pub fn json(json: &str) -> Cow<'_, str> {
    // In strings JSON has already escaped what is below a space. Outside of them it is white space.
    let stays = |c: char| c <= '~' || is_printable(c);
    if json.chars().all(stays) {
        return Cow::Borrowed(json);
    }
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        match stays(c) {
            true => escaped.push(c),
            // All of them are below U+10000, and writing to a string can't fail.
            false => _ = write!(escaped, "\\u{:04x}", u32::from(c)),
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn ordinary_text_of_any_script_stays() {
        let text = "Köln 東京 می\u{200c}خواهم 👩\u{200d}💻 C:\\new 'a' \"b\"";
        assert_eq!(line(text), text);
    }

    #[test]
    fn a_document_keeps_its_lines_and_shows_its_other_bytes() {
        assert_eq!(document(b"a\tb\r\n\x1b\xff"), "a\tb\\r\n\\u{1b}\\xff");
    }

    proptest! {
        #[test]
        fn escaped_text_is_printable_and_json_keeps_its_meaning(text in "[\\x00-\\xff\u{2000}-\u{2070}\u{feff}😀]*") {
            prop_assert!(line(&text).chars().all(is_printable));
            prop_assert_eq!(line(&line(&text)), line(&text));
            let written = serde_json::to_string(&text).unwrap();
            let written = json(&written);
            prop_assert!(written.chars().all(is_printable));
            prop_assert_eq!(serde_json::from_str::<String>(&written).unwrap(), text);
        }
    }
}
