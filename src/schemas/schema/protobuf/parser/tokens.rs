//! Takes single tokens and says what should have been there.

use super::Parser;
use super::lexer::Token;
use crate::SchemaError;

/// Messages in messages, and lists and maps in options.
const MAX_DEPTH: usize = 100;

/// In bytes. A name is looked up in each scope that it may be in, so that long ones would take long.
const MAX_NAME: usize = 512;

impl Parser<'_> {
    /// Strings that follow each other are one.
    pub fn text(&mut self, what: &str) -> Result<String, SchemaError> {
        if !matches!(self.lexer.peek(), Token::Text(_)) {
            return Err(self.lexer.expected(what));
        }
        let text = String::from_utf8(self.bytes()?);
        text.map_err(|_| self.lexer.error(format!("{what} must be UTF-8")))
    }

    /// As [`text`](Self::text), but empty if there is no string.
    pub fn bytes(&mut self) -> Result<Vec<u8>, SchemaError> {
        let mut bytes = Vec::new();
        while let Token::Text(text) = self.lexer.peek() {
            bytes.extend_from_slice(text);
            self.lexer.take()?;
        }
        Ok(bytes)
    }

    pub fn word(&mut self, what: &str) -> Result<String, SchemaError> {
        let Token::Word(word) = self.lexer.peek() else {
            return Err(self.lexer.expected(what));
        };
        if word.len() > MAX_NAME {
            return Err(self.too_long());
        }
        let word = word.clone();
        self.lexer.take()?;
        Ok(word)
    }

    /// A name that may have spaces around its dots.
    pub fn full_name(&mut self, what: &str) -> Result<String, SchemaError> {
        let mut name = self.word(what)?;
        while let Token::Word(word) = self.lexer.peek() {
            if !word.starts_with('.') && !name.ends_with('.') {
                break;
            }
            if name.len() + word.len() > MAX_NAME {
                return Err(self.too_long());
            }
            name.push_str(word);
            self.lexer.take()?;
        }
        Ok(name)
    }

    fn too_long(&self) -> SchemaError {
        let message = format!("a name is longer than {MAX_NAME} bytes");
        self.lexer.error(message)
    }

    pub fn integer(&mut self) -> Result<i32, SchemaError> {
        let number = match self.lexer.peek() {
            Token::Word(word) => parse_integer(word),
            _ => None,
        };
        match number {
            Some(number) => {
                self.lexer.take()?;
                Ok(number)
            }
            None => Err(self.lexer.expected("a 32-bit integer")),
        }
    }

    pub fn symbol(&mut self, symbol: char) -> Result<(), SchemaError> {
        if self.skips(symbol)? {
            Ok(())
        } else {
            Err(self.lexer.expected(&format!("`{symbol}`")))
        }
    }

    /// Takes the symbol if it is the next token.
    pub fn skips(&mut self, symbol: char) -> Result<bool, SchemaError> {
        let is_next = *self.lexer.peek() == Token::Symbol(symbol);
        if is_next {
            self.lexer.take()?;
        }
        Ok(is_next)
    }

    /// Takes the keyword if it is the next token.
    pub fn skips_word(&mut self, keyword: &str) -> Result<bool, SchemaError> {
        Ok(self.one_of(&[(keyword, ())])?.is_some())
    }

    /// Takes the next token if it is one of these keywords, and returns its meaning.
    pub fn one_of<T: Copy>(&mut self, keywords: &[(&str, T)]) -> Result<Option<T>, SchemaError> {
        let found = keywords.iter().find(|(keyword, _)| self.is_at(keyword));
        found
            .map(|(_, meaning)| self.lexer.take().map(|_| *meaning))
            .transpose()
    }

    /// Skips empty statements. At the end of a block, takes its `}` and returns false.
    pub fn has_statement(&mut self) -> Result<bool, SchemaError> {
        while self.skips(';')? {}
        Ok(!self.skips('}')?)
    }

    pub fn is_at(&self, keyword: &str) -> bool {
        matches!(self.lexer.peek(), Token::Word(word) if word == keyword)
    }

    pub fn enter(&mut self) -> Result<(), SchemaError> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            let message = format!("nested more than {MAX_DEPTH} levels deep");
            return Err(self.lexer.error(message));
        }
        Ok(())
    }

    pub fn leave(&mut self) {
        self.depth -= 1;
    }
}

/// Decimal, `0x1F` or octal as `017`.
fn parse_integer(word: &str) -> Option<i32> {
    let (sign, digits) = match word.strip_prefix('-') {
        Some(digits) => (-1, digits),
        None => (1, word),
    };
    let hex = digits.strip_prefix("0x").or(digits.strip_prefix("0X"));
    let number = match hex {
        Some(hex) => i64::from_str_radix(hex, 16),
        None if digits.len() > 1 && digits.starts_with('0') => i64::from_str_radix(digits, 8),
        None => digits.parse(),
    };
    i32::try_from(number.ok()?.checked_mul(sign)?).ok()
}
