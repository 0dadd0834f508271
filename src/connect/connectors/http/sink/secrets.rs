//! [`Secrets`]: the parts of a request that a server might quote, and an error must not.

use std::cmp::Reverse;

/// A shorter word is taken to be no secret, since hiding it would garble messages.
const WORD_BYTES_MIN: usize = 6;

/// Longest first, since one may contain another.
#[derive(Default)]
pub struct Secrets(Vec<String>);

impl Secrets {
    /// Adds a secret and its words, which stay the same if a server escapes the characters between them.
    pub fn add(&mut self, secret: &str) {
        self.0.extend((!secret.is_empty()).then(|| secret.into()));
        self.add_words(secret);
    }

    /// Adds the words of a text that may contain secrets, such as a cookie.
    pub fn add_words(&mut self, text: &str) {
        let words = text.split(|it: char| !it.is_alphanumeric() && !"-_.".contains(it));
        let words = words
            .chain([text])
            .filter(|word| word.len() >= WORD_BYTES_MIN);
        self.0.extend(words.map(String::from));
        self.0.sort_by_key(|secret| Reverse(secret.len()));
    }

    pub fn hide(&self, text: &str) -> String {
        let hide = |text: String, secret: &String| text.replace(secret, "[hidden]");
        self.0.iter().fold(text.into(), hide)
    }
}
