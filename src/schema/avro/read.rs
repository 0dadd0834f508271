//! Reads JSON text as Java's Avro library does, which allows comments.

use super::json::{Json, Properties};
use crate::SchemaError;

/// How deep arrays and objects may be nested, as in Java.
pub const MAX_DEPTH: usize = 1000;

/// What a text holds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Schema,
    Record,
}

/// Reads the text of a schema. The error tells line and column.
pub fn read(text: &str) -> Result<Json, SchemaError> {
    read_as(Content::Schema, text)
}

/// The same for a record, whose numbers keep all their digits.
pub fn read_record(text: &str) -> Result<Json, SchemaError> {
    read_as(Content::Record, text)
}

fn read_as(content: Content, text: &str) -> Result<Json, SchemaError> {
    let mut reader = Reader {
        content,
        text,
        bytes: text.as_bytes(),
        position: 0,
    };
    if text.starts_with('\u{feff}') {
        return Err(reader.error("the text begins with a byte order mark"));
    }
    reader.skip_space()?;
    if reader.peek().is_none() {
        return Err(reader.error("the text is empty"));
    }
    let value = reader.value()?;
    reader.skip_space()?;
    match (reader.peek(), content) {
        (None, _) => Ok(value),
        (_, Content::Schema) => Err(reader.error("there is more text after the schema")),
        (_, Content::Record) => Err(reader.error("there is more text after the value")),
    }
}

struct Reader<'t> {
    content: Content,
    text: &'t str,
    bytes: &'t [u8],
    position: usize,
}

/// An array or object whose end isn't read yet.
enum Open {
    Array(Vec<Json>),
    /// With the name of the next member.
    Object(Box<Properties>, String),
}

impl Reader<'_> {
    /// Reads without recursion, so that deep text doesn't need a deep stack.
    fn value(&mut self) -> Result<Json, SchemaError> {
        let mut open = Vec::new();
        loop {
            if open.len() > MAX_DEPTH {
                return Err(self.error(format!(
                    "the text is nested more than {MAX_DEPTH} levels deep"
                )));
            }
            let mut value = if self.skip("{") {
                self.skip_space()?;
                if !self.skip("}") {
                    open.push(Open::Object(Box::default(), self.key()?));
                    continue;
                }
                Json::Object(Box::default())
            } else if self.skip("[") {
                self.skip_space()?;
                if !self.skip("]") {
                    open.push(Open::Array(Vec::new()));
                    continue;
                }
                Json::Array(Vec::new())
            } else {
                self.scalar()?
            };
            // The value may be the last one of several that are open.
            loop {
                let Some(container) = open.pop() else {
                    return Ok(value);
                };
                self.skip_space()?;
                let (container, is_closed) = self.put(container, value)?;
                if !is_closed {
                    open.push(container);
                    break;
                }
                value = match container {
                    Open::Array(elements) => Json::Array(elements),
                    Open::Object(members, _) => Json::Object(members),
                };
            }
        }
    }

    /// Adds a value, and reads on to the next one or the end of the container.
    fn put(&mut self, container: Open, value: Json) -> Result<(Open, bool), SchemaError> {
        match container {
            Open::Array(mut elements) => {
                elements.push(value);
                let is_closed = self.skip("]");
                if !is_closed && !self.skip(",") {
                    return Err(self.unexpected("a comma or ]"));
                }
                self.skip_space()?;
                Ok((Open::Array(elements), is_closed))
            }
            Open::Object(mut members, key) => {
                members.insert(key, value);
                if self.skip("}") {
                    members.shrink_to_fit();
                    return Ok((Open::Object(members, String::new()), true));
                }
                if !self.skip(",") {
                    return Err(self.unexpected("a comma or }"));
                }
                self.skip_space()?;
                Ok((Open::Object(members, self.key()?), false))
            }
        }
    }

    /// A name and its colon.
    fn key(&mut self) -> Result<String, SchemaError> {
        if self.peek() != Some(b'"') {
            return Err(self.unexpected("a name in quotes"));
        }
        let key = self.string()?;
        self.skip_space()?;
        if !self.skip(":") {
            return Err(self.unexpected("a colon"));
        }
        self.skip_space()?;
        Ok(key)
    }

    fn scalar(&mut self) -> Result<Json, SchemaError> {
        match self.peek() {
            Some(b'"') => self.string().map(Json::Text),
            Some(b'-' | b'0'..=b'9') => self.number(),
            _ if self.skip("null") => Ok(Json::Null),
            _ if self.skip("true") => Ok(Json::Bool(true)),
            _ if self.skip("false") => Ok(Json::Bool(false)),
            _ => Err(self.unexpected("a value")),
        }
    }

    fn string(&mut self) -> Result<String, SchemaError> {
        let mut string = String::new();
        self.position += 1;
        loop {
            let start = self.position;
            let rest = &self.bytes[start..];
            let plain = rest
                .iter()
                .position(|byte| matches!(byte, b'"' | b'\\' | 0..=0x1f));
            self.position += plain.unwrap_or(rest.len());
            string.push_str(&self.text[start..self.position]);
            match self.peek() {
                Some(b'"') => {
                    self.position += 1;
                    return Ok(string);
                }
                Some(b'\\') => string.push(self.escape()?),
                Some(_) => return Err(self.error("a string has an unescaped control character")),
                None => return Err(self.error("the text ends within a string")),
            }
        }
    }

    fn escape(&mut self) -> Result<char, SchemaError> {
        let escaped = match self.bytes.get(self.position + 1) {
            Some(b'u') => return self.unicode_escape(),
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(same @ (b'"' | b'\\' | b'/')) => char::from(*same),
            _ => return Err(self.error("a string has an unknown escape sequence")),
        };
        self.position += 2;
        Ok(escaped)
    }

    /// `\u` with four digits, or two of them for a character beyond the first 65,536.
    fn unicode_escape(&mut self) -> Result<char, SchemaError> {
        let first = self.code_unit();
        let second = match first {
            Some(0xd800..=0xdbff) => self.code_unit(),
            _ => None,
        };
        char::decode_utf16(first.into_iter().chain(second))
            .next()
            .and_then(Result::ok)
            .ok_or_else(|| self.error("a string has an escape sequence that is no character"))
    }

    fn code_unit(&mut self) -> Option<u16> {
        let digits = self
            .text
            .get(self.position..self.position + 6)?
            .strip_prefix("\\u")?;
        if !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return None;
        }
        self.position += 6;
        u16::from_str_radix(digits, 16).ok()
    }

    fn number(&mut self) -> Result<Json, SchemaError> {
        let start = self.position;
        self.skip("-");
        let leading_zero = self.peek() == Some(b'0');
        let digits = self.digits();
        if digits == 0 || (leading_zero && digits > 1) {
            return Err(self.error("a number has no digits or begins with 0"));
        }
        let mut integral = true;
        if self.skip(".") {
            integral = false;
            if self.digits() == 0 {
                return Err(self.unexpected("a digit"));
            }
        }
        if self.skip("e") || self.skip("E") {
            integral = false;
            let _ = self.skip("+") || self.skip("-");
            if self.digits() == 0 {
                return Err(self.unexpected("a digit"));
            }
        }
        let number = &self.text[start..self.position];
        Ok(match number.parse() {
            Ok(small) if integral => Json::Integer(small),
            _ if integral => Json::BigInteger(number.into()),
            _ if self.content == Content::Record => Json::Fraction(number.into()),
            _ => Json::Double(number.parse().unwrap_or(f64::NAN)),
        })
    }

    fn digits(&mut self) -> usize {
        let rest = &self.bytes[self.position..];
        let count = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        self.position += count;
        count
    }

    /// Skips white space and comments.
    fn skip_space(&mut self) -> Result<(), SchemaError> {
        loop {
            match self.peek() {
                Some(b' ' | b'\n' | b'\r' | b'\t') => self.position += 1,
                Some(b'/') => {
                    let rest = &self.text[self.position..];
                    let end = if let Some(comment) = rest.strip_prefix("/*") {
                        comment.find("*/").map(|at| at + 4)
                    } else if rest.starts_with("//") {
                        Some(rest.find(['\n', '\r']).unwrap_or(rest.len()))
                    } else {
                        return Err(self.unexpected("a value"));
                    };
                    self.position += end.ok_or_else(|| self.error("a comment has no end"))?;
                }
                _ => return Ok(()),
            }
        }
    }

    fn peek(&self) -> Option<u8> {
        self.bytes.get(self.position).copied()
    }

    fn skip(&mut self, word: &str) -> bool {
        let found = self.bytes[self.position..].starts_with(word.as_bytes());
        if found {
            self.position += word.len();
        }
        found
    }

    fn unexpected(&self, expected: &str) -> SchemaError {
        match self.text[self.position..].chars().next() {
            Some(found) => self.error(format!("expected {expected}, found {found:?}")),
            None => self.error(format!("expected {expected}, but the text ends")),
        }
    }

    fn error(&self, message: impl Into<String>) -> SchemaError {
        let before = &self.text[..self.position];
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        SchemaError::new(message, format!("line {line}, column {column}"))
    }
}
