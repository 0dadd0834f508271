//! Splits a `.proto` text into words, strings and symbols.

use crate::SchemaError;

/// A piece of the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Token {
    /// A name with its dots, a keyword or a number with its sign.
    Word(String),
    /// Without its quotes and escapes.
    Text(Vec<u8>),
    /// Any other character.
    Symbol(char),
    End,
}

/// Reads one token ahead.
pub struct Lexer<'a> {
    text: &'a str,
    /// Where the text after `next` begins.
    position: usize,
    next: Token,
    next_start: usize,
}

impl<'a> Lexer<'a> {
    pub fn new(text: &'a str) -> Result<Lexer<'a>, SchemaError> {
        let mut lexer = Lexer {
            text,
            position: 0,
            next: Token::End,
            next_start: 0,
        };
        lexer.take()?;
        Ok(lexer)
    }

    pub fn peek(&self) -> &Token {
        &self.next
    }

    /// Returns the next token and reads the one after it.
    pub fn take(&mut self) -> Result<Token, SchemaError> {
        self.skip_space()?;
        self.next_start = self.position;
        let following = match self.bytes().get(self.position).copied() {
            None => Token::End,
            Some(quote @ (b'"' | b'\'')) => Token::Text(self.string(quote)?),
            Some(byte) if is_word(byte) => Token::Word(self.word()?),
            Some(_) => self.symbol(),
        };
        Ok(std::mem::replace(&mut self.next, following))
    }

    /// An error at the next token.
    pub fn error(&self, message: impl Into<String>) -> SchemaError {
        SchemaError::at_offset(message, self.text, self.next_start)
    }

    /// An error which says what should be there instead of the next token.
    pub fn expected(&self, what: &str) -> SchemaError {
        let found = match &self.next {
            Token::Word(word) => format!("`{}`", shortened(word)),
            Token::Text(_) => "a string".to_owned(),
            Token::Symbol(symbol) => format!("`{}`", symbol.escape_debug()),
            Token::End => "the end of the text".to_owned(),
        };
        self.error(format!("expected {what} but found {found}"))
    }

    fn bytes(&self) -> &'a [u8] {
        self.text.as_bytes()
    }

    fn symbol(&mut self) -> Token {
        match self.text[self.position..].chars().next() {
            Some(symbol) => {
                self.position += symbol.len_utf8();
                Token::Symbol(symbol)
            }
            None => Token::End,
        }
    }

    /// `1e+5` is one word, and so is `- 5`.
    fn word(&mut self) -> Result<String, SchemaError> {
        let mut start = self.position;
        let starts_number = !self.bytes()[start].is_ascii_alphabetic();
        while let Some(&byte) = self.bytes().get(self.position) {
            let in_exponent = byte == b'+'
                && starts_number
                && matches!(self.bytes()[self.position.max(1) - 1], b'e' | b'E');
            if !is_word(byte) && !in_exponent {
                break;
            }
            self.position += 1;
        }
        let word = &self.text[start..self.position];
        if word != "-" {
            return Ok(word.to_owned());
        }
        self.skip_space()?;
        start = self.position;
        let digits = self.bytes()[start..].iter();
        self.position += digits.take_while(|&&byte| is_word(byte)).count();
        Ok(format!("-{}", &self.text[start..self.position]))
    }

    fn skip_space(&mut self) -> Result<(), SchemaError> {
        let bytes = self.bytes();
        loop {
            match bytes.get(self.position) {
                Some(b' ' | b'\t' | b'\r' | b'\n' | 0x0b | 0x0c) => self.position += 1,
                Some(b'/') if bytes.get(self.position + 1) == Some(&b'/') => {
                    let rest = &bytes[self.position..];
                    let length = rest.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
                    self.position += length.unwrap_or(rest.len());
                }
                Some(b'/') if bytes.get(self.position + 1) == Some(&b'*') => {
                    match self.text[self.position + 2..].find("*/") {
                        Some(length) => self.position += length + 4,
                        None => return Err(self.error_here("unterminated comment")),
                    }
                }
                _ => return Ok(()),
            }
        }
    }

    fn string(&mut self, quote: u8) -> Result<Vec<u8>, SchemaError> {
        let start = self.position;
        self.position += 1;
        let mut value = Vec::new();
        loop {
            match self.bytes().get(self.position).copied() {
                Some(byte) if byte == quote => {
                    self.position += 1;
                    return Ok(value);
                }
                Some(b'\\') => {
                    self.position += 1;
                    self.escape(&mut value)?;
                }
                None | Some(b'\n') => {
                    self.position = start;
                    return Err(self.error_here("unterminated string"));
                }
                Some(byte) => {
                    value.push(byte);
                    self.position += 1;
                }
            }
        }
    }

    /// The part of an escape after the backslash.
    fn escape(&mut self, value: &mut Vec<u8>) -> Result<(), SchemaError> {
        let Some(&byte) = self.bytes().get(self.position) else {
            return Ok(());
        };
        let digits = match byte {
            b'0'..=b'7' => return self.code(8, 3, value),
            b'x' | b'X' => 2,
            b'u' => 4,
            b'U' => 8,
            _ => 0,
        };
        if digits > 0 {
            self.position += 1;
            return self.code(16, digits, value);
        }
        value.push(match byte {
            b'a' => 0x07,
            b'b' => 0x08,
            b'f' => 0x0c,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'v' => 0x0b,
            b'\\' | b'\'' | b'"' | b'?' => byte,
            _ => return Err(self.error_here("unknown escape in a string")),
        });
        self.position += 1;
        Ok(())
    }

    /// Up to three digits are a byte, more are a character.
    fn code(&mut self, radix: u32, digits: usize, value: &mut Vec<u8>) -> Result<(), SchemaError> {
        let start = self.position;
        let mut code = 0u32;
        while self.position < start + digits {
            let byte = self.bytes().get(self.position).copied().unwrap_or(b' ');
            let Some(digit) = char::from(byte).to_digit(radix) else {
                break;
            };
            code = code.wrapping_mul(radix).wrapping_add(digit);
            self.position += 1;
        }
        if self.position == start {
            return Err(self.error_here("this escape needs a digit"));
        }
        if digits <= 3 {
            value.push(code as u8);
            return Ok(());
        }
        match char::from_u32(code) {
            Some(character) => {
                value.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
                Ok(())
            }
            None => Err(self.error_here("this escape is not a valid character")),
        }
    }

    fn error_here(&self, message: &str) -> SchemaError {
        SchemaError::at_offset(message, self.text, self.position)
    }
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-')
}

fn shortened(word: &str) -> String {
    if word.len() > 80 {
        format!("{}…", &word[..80])
    } else {
        word.to_owned()
    }
}
