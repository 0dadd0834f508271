//! Reads values in PostgreSQL's text format.

use anyhow::{Context, Result, bail, ensure};

/// The bytes of a `bytea` such as `\x00ff` or `abc`.
pub fn read_bytes(text: &str) -> Result<Vec<u8>> {
    match text.strip_prefix("\\x") {
        Some(digits) => Ok(hex::decode(digits)?),
        None if text.contains('\\') => {
            bail!("bytes with escapes must be hexadecimal, as in \\x00ff")
        }
        None => Ok(text.into()),
    }
}

/// The items of an array such as `{a,"b c",NULL}`.
pub fn split_array(text: &str) -> Result<Vec<Option<String>>> {
    let inner = text
        .trim()
        .strip_prefix('{')
        .and_then(|it| it.strip_suffix('}'))
        .context("an array must be in braces")?;
    if inner.trim().is_empty() {
        return Ok(Vec::new());
    }
    let (mut items, mut item, mut is_in_quotes, mut had_quotes) =
        (Vec::new(), String::new(), false, false);
    let mut letters = inner.chars().chain([',']);
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => item.extend(letters.next()),
            '"' => (is_in_quotes, had_quotes) = (!is_in_quotes, true),
            _ if is_in_quotes => item.push(letter),
            '{' => bail!("an array may have only one dimension"),
            ',' => {
                let text = if had_quotes {
                    &item
                } else {
                    item.trim_ascii_end()
                };
                items.push(
                    (had_quotes || !text.eq_ignore_ascii_case("null")).then(|| text.to_owned()),
                );
                (item, had_quotes) = (String::new(), false);
            }
            _ if letter.is_ascii_whitespace() && (had_quotes || item.is_empty()) => {}
            _ => item.push(letter),
        }
    }
    ensure!(item.is_empty(), "its last item is cut short");
    Ok(items)
}
