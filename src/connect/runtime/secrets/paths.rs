//! Finds secrets in the path and the query of a URL, where the addresses of webhooks have them. Nothing marks them there,
//! so whatever doesn't read like words counts as one.

use std::ops::Range;

/// After a host or a segment with one of these, even a word may be a secret.
const INTRODUCTIONS: &[&str] = &["apikey", "api-key", "api_key", "hook", "secret", "token"];
const WORD_LETTERS_MAX: usize = 15;
/// Enough for a year or a version.
const NUMBER_DIGITS_MAX: usize = 4;

/// The secret parts of what follows `http://`, or of a path alone.
pub fn secrets(text: &str) -> Vec<Range<usize>> {
    let text = without_placeholders(text);
    let Some(path_start) = text.find(['/', '?']) else {
        return Vec::new();
    };
    let query_start = text.find('?').unwrap_or(text.len());
    let introduces = |part: &str| {
        part == "key"
            || INTRODUCTIONS
                .iter()
                .any(|it| part.to_lowercase().contains(it))
    };
    let host = text[..path_start].rsplit('@').next().unwrap_or_default();
    let (mut found, mut start, mut is_introduced) = (Vec::new(), path_start, introduces(host));
    for part in text[path_start..].split(['/', '?', '&', '=']) {
        if (is_introduced && start < query_start) || !reads_like_words(part) {
            found.push(start..start + part.len());
        }
        is_introduced |= introduces(part);
        start += part.len() + 1;
    }
    found.retain(|range| !range.is_empty());
    found
}

/// Puts as many `&` in the place of each `${…}`, which keeps it visible.
fn without_placeholders(text: &str) -> String {
    let mut pieces = text.split("${");
    let mut masked = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let len = piece.find('}').map_or(0, |index| index + 1);
        masked.extend([&"&".repeat("${".len() + len), &piece[len..]]);
    }
    masked
}

/// As `v2`, `order-events`, `sendMessage` and `2025-01-31` do.
fn reads_like_words(part: &str) -> bool {
    part.split(|it: char| !it.is_ascii_alphanumeric())
        .all(|piece| {
            let letters = piece.trim_end_matches(|it: char| it.is_ascii_digit());
            let is_acronym = letters.len() <= 5 && !letters.contains(char::is_lowercase);
            let mut words = letters.split(char::is_uppercase).enumerate();
            let is_word = |(index, word): (usize, &str)| {
                let mut consonants = word.split(['a', 'e', 'i', 'o', 'u', 'y']);
                (index == 0 || word.len() >= 2)
                    && word.len() <= WORD_LETTERS_MAX
                    && consonants.all(|run| run.len() <= 5)
            };
            piece.len() - letters.len() <= NUMBER_DIGITS_MAX
                && !letters.contains(char::is_numeric)
                && (is_acronym || words.all(is_word))
        })
}
