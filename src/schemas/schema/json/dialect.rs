//! JSON Schema's patterns are those of ECMA-262. Rust's parsers read some of them differently: their `\d` takes the digits of
//! any script. They also misread some of Java's, such as `\h`. So only what is known to keep its meaning gets through to them.

use std::str::Chars;

const SPACE: &str = r"\t-\r\p{Zs}\x{2028}\x{2029}\x{feff}";

/// What may follow `(?`. Java's `(?i)` is common, and can mean nothing else.
const GROUPS: [&str; 6] = [":", "=", "!", "<", "i)", "i:"];

/// How the properties begin that Java defines in its own way.
const JAVA_PROPERTIES: [&str; 13] = [
    "{Alnum}", "{Blank}", "{Graph}", "{Print}", "{XDigit}", "{Alpha}", "{Cntrl}", "{Digit}",
    "{Lower}", "{Punct}", "{Space}", "{Upper}", "{Is",
];

/// The pattern in the syntax of `fancy_regex`. `None` if its meaning is in doubt.
pub(super) fn translate(pattern: &str) -> Option<String> {
    let mut text = String::new();
    let mut in_class = false;
    let mut signs = pattern.chars();
    while let Some(sign) = signs.next() {
        let rest = signs.as_str();
        match (sign, in_class) {
            // As a class, to tell it from a stray brace.
            ('\\', false) if rest.starts_with('{') => text.extend(['[', signs.next()?, ']']),
            ('\\', _) => {
                let escape = escape(&mut signs)?;
                // No range ends in a class, so this hyphen stands for itself.
                if escape.starts_with('[') && text.ends_with('-') {
                    text.insert(text.len() - 1, '\\');
                }
                text.push_str(&escape);
            }
            ('.', false) => text.push_str(r"[^\n\r\x{2028}\x{2029}]"),
            ('(', false) if rest.starts_with('?') && !begins(&rest[1..], &GROUPS) => return None,
            // The dialects disagree on empty and nested classes, and on set operations.
            ('[', _) if in_class || begins(rest, &["]", "^]"]) => return None,
            ('&' | '-' | '~', true) if rest.starts_with(sign) => return None,
            ('[' | ']', _) => {
                in_class = sign == '[';
                text.push(sign);
            }
            _ => text.push(sign),
        }
    }
    Some(text)
}

/// Reads what follows a backslash.
fn escape(signs: &mut Chars) -> Option<String> {
    let literal = |code: u32| format!(r"\x{{{code:x}}}");
    Some(match signs.next()? {
        'd' => "[0-9]".to_owned(),
        'D' => "[^0-9]".to_owned(),
        'w' => "[0-9A-Za-z_]".to_owned(),
        'W' => "[^0-9A-Za-z_]".to_owned(),
        's' => format!("[{SPACE}]"),
        'S' => format!("[^{SPACE}]"),
        'c' => literal(u32::from(signs.next().filter(char::is_ascii_alphabetic)?) % 32),
        'p' | 'P' if begins(signs.as_str(), &JAVA_PROPERTIES) => return None,
        sign if "bBfnpPrtuvx".contains(sign) => format!(r"\{sign}"),
        sign if sign.is_ascii_alphanumeric() => return None,
        sign => literal(sign.into()),
    })
}

fn begins(text: &str, starts: &[&str]) -> bool {
    starts.iter().any(|start| text.starts_with(start))
}
