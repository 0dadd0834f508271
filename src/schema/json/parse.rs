//! The parser of JSON text, for JSON schemas and their records, and for Avro's. `docs/adr/0040-schema-parsers.md` says
//! why it isn't `serde_json`.

use super::document::{Document, Node, NodeId, Object, Value, ROOT};
use super::number;
use crate::SchemaError;

/// How deep arrays and objects may be nested, as in Jackson.
pub(crate) const DEPTH_MAX: usize = 1000;

/// The most characters in a number of [`Dialect::JsonSchema`].
const NUMBER_CHARS_MAX: usize = 1000;

/// The Java libraries whose results the parser has to match configure Jackson differently.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// Numbers are limited, and get the text of a `BigDecimal`.
    JsonSchema,
    /// Numbers stay as they are written, and comments are allowed.
    Avro,
}

/// Parses a JSON schema, or a record of one.
pub(super) fn parse(text: &str) -> Result<Document, SchemaError> {
    parse_as(Dialect::JsonSchema, text)
}

/// The error's place is a line and a column.
pub(crate) fn parse_as(dialect: Dialect, text: &str) -> Result<Document, SchemaError> {
    let mut parser = Parser {
        dialect,
        text,
        position: 0,
        nodes: Vec::new(),
        open: Vec::new(),
    };
    match parser.run() {
        Ok(()) => Ok(Document {
            nodes: parser.nodes,
        }),
        Err(message) => Err(SchemaError::at_offset(message, text, parser.position)),
    }
}

type Parsed<T> = Result<T, String>;

struct Parser<'a> {
    dialect: Dialect,
    text: &'a str,
    position: usize,
    nodes: Vec<Node>,
    open: Vec<Open>,
}

/// An array or object that is not closed yet.
struct Open {
    node: NodeId,
    children: Children,
}

enum Children {
    Items(Vec<NodeId>),
    Members(Vec<(Box<str>, NodeId)>),
}

impl Parser<'_> {
    fn run(&mut self) -> Parsed<()> {
        if self.text.len() > NodeId::MAX as usize {
            return Err("the text is longer than 4 GiB".to_owned());
        }
        if self.text.starts_with('\u{feff}') {
            return Err("the text begins with a byte order mark".to_owned());
        }
        self.skip_space();
        if self.position == self.text.len() {
            return Err("the text is empty".to_owned());
        }
        self.value(ROOT)?;
        while !self.open.is_empty() {
            self.next_child()?;
        }
        self.skip_space();
        match self.peek() {
            None => Ok(()),
            Some(_) => Err("unexpected text after the JSON value".to_owned()),
        }
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.position).copied()
    }

    /// Describes the next character, for an error.
    fn found(&self) -> String {
        let rest = &self.text[self.position..];
        match rest.chars().next() {
            _ if self.dialect == Dialect::Avro
                && rest.starts_with("/*")
                && !rest[2..].contains("*/") =>
            {
                "found an unterminated comment".to_owned()
            }
            Some(character) => format!("found {character:?}"),
            None => "the text ends".to_owned(),
        }
    }

    fn skip_space(&mut self) {
        loop {
            while matches!(self.peek(), Some(b' ' | b'\t' | b'\r' | b'\n')) {
                self.position += 1;
            }
            if self.dialect != Dialect::Avro || !self.skip_comment() {
                return;
            }
        }
    }

    /// Whether a complete comment was next.
    #[inline(never)]
    fn skip_comment(&mut self) -> bool {
        let rest = &self.text[self.position..];
        let length = match rest.get(..2) {
            Some("/*") => rest[2..].find("*/").map(|end| end + 4),
            Some("//") => rest.find(['\n', '\r']).or(Some(rest.len())),
            _ => None,
        };
        self.position += length.unwrap_or(0);
        length.is_some()
    }

    fn skip(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        // Rust 1.95 miscompiles `+= usize::from(is_next)` (rust-lang/rust#158206).
        if is_next {
            self.position += 1;
        }
        is_next
    }

    /// Reads a scalar, or opens an array or object.
    fn value(&mut self, parent: NodeId) -> Parsed<NodeId> {
        let node = self.nodes.len() as NodeId;
        let value = match self.peek() {
            Some(b'{') => self.open(node, Children::Members(Vec::new()))?,
            Some(b'[') => self.open(node, Children::Items(Vec::new()))?,
            Some(b'"') => Value::String(self.string()?.into()),
            Some(b'-' | b'0'..=b'9') => self.number()?,
            _ => self.word()?,
        };
        self.nodes.push(Node { parent, value });
        Ok(node)
    }

    fn open(&mut self, node: NodeId, children: Children) -> Parsed<Value> {
        self.position += 1;
        if self.open.len() == DEPTH_MAX {
            // A stored Avro schema may have one more level, if that is empty.
            self.skip_space();
            if self.dialect != Dialect::Avro || !matches!(self.peek(), Some(b']' | b'}')) {
                return Err(format!(
                    "arrays and objects are nested more than {DEPTH_MAX} levels deep"
                ));
            }
        }
        self.open.push(Open { node, children });
        Ok(Value::Null)
    }

    /// Reads one more child of the innermost array or object, or its end.
    fn next_child(&mut self) -> Parsed<()> {
        self.skip_space();
        let depth = self.open.len() - 1;
        let parent = self.open[depth].node;
        let (end, is_first, is_object) = match &self.open[depth].children {
            Children::Items(items) => (b']', items.is_empty(), false),
            Children::Members(members) => (b'}', members.is_empty(), true),
        };
        if self.skip(end) {
            self.close();
            return Ok(());
        }
        if !is_first {
            if !self.skip(b',') {
                let end = char::from(end);
                return Err(format!("expected ',' or '{end}', but {}", self.found()));
            }
            self.skip_space();
        }
        let name = if is_object {
            self.name()?
        } else {
            Box::default()
        };
        let child = self.value(parent)?;
        match &mut self.open[depth].children {
            Children::Items(items) => items.push(child),
            Children::Members(members) => members.push((name, child)),
        }
        Ok(())
    }

    fn close(&mut self) {
        if let Some(open) = self.open.pop() {
            self.nodes[open.node as usize].value = match open.children {
                Children::Items(items) => Value::Array(items),
                Children::Members(members) => Value::Object(Object::new(members).into()),
            };
        }
    }

    fn name(&mut self) -> Parsed<Box<str>> {
        if self.peek() != Some(b'"') {
            return Err(format!("expected a name in quotes, but {}", self.found()));
        }
        let name = self.string()?;
        self.skip_space();
        if !self.skip(b':') {
            return Err(format!("expected ':', but {}", self.found()));
        }
        self.skip_space();
        Ok(name.into())
    }

    fn word(&mut self) -> Parsed<Value> {
        let rest = &self.text[self.position..];
        for (word, value) in [
            ("true", Value::Bool(true)),
            ("false", Value::Bool(false)),
            ("null", Value::Null),
        ] {
            if rest.starts_with(word) {
                self.position += word.len();
                return Ok(value);
            }
        }
        Err(format!("expected a value, but {}", self.found()))
    }

    fn number(&mut self) -> Parsed<Value> {
        let start = self.position;
        self.skip(b'-');
        if !self.skip(b'0') {
            self.digits()?;
        } else if matches!(self.peek(), Some(b'0'..=b'9')) {
            return Err("a number has a leading zero".to_owned());
        }
        if self.skip(b'.') {
            self.digits()?;
        }
        if self.skip(b'e') || self.skip(b'E') {
            let _ = self.skip(b'+') || self.skip(b'-');
            self.digits()?;
        }
        let text = &self.text[start..self.position];
        if self.dialect == Dialect::Avro {
            return Ok(Value::Number(text.into()));
        }
        if text.len() > NUMBER_CHARS_MAX {
            return Err(format!(
                "a number has more than {NUMBER_CHARS_MAX} characters"
            ));
        }
        match number::stored_text(text) {
            Some(stored) => Ok(Value::Number(stored.into())),
            None => Err("a number's exponent is out of range".to_owned()),
        }
    }

    fn digits(&mut self) -> Parsed<()> {
        let start = self.position;
        while matches!(self.peek(), Some(b'0'..=b'9')) {
            self.position += 1;
        }
        if self.position == start {
            return Err(format!("expected a digit, but {}", self.found()));
        }
        Ok(())
    }

    fn string(&mut self) -> Parsed<String> {
        self.position += 1;
        let mut string = String::new();
        loop {
            let rest = &self.text[self.position..];
            let is_special = |byte| matches!(byte, b'"' | b'\\' | ..0x20);
            let Some(end) = rest.bytes().position(is_special) else {
                self.position = self.text.len();
                return Err("the text ends inside a string".to_owned());
            };
            string.push_str(&rest[..end]);
            self.position += end;
            match rest.as_bytes()[end] {
                b'"' => {
                    self.position += 1;
                    return Ok(string);
                }
                b'\\' => string.push(self.escape()?),
                _ => {
                    return Err(format!(
                        "a string contains a control character: {}",
                        self.found()
                    ))
                }
            }
        }
    }

    fn escape(&mut self) -> Parsed<char> {
        self.position += 1;
        let character = match self.peek() {
            Some(character @ (b'"' | b'\\' | b'/')) => char::from(character),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.unicode(),
            _ => return Err(format!("unknown escape in a string: {}", self.found())),
        };
        self.position += 1;
        Ok(character)
    }

    /// After `\`: one or two units of UTF-16.
    fn unicode(&mut self) -> Parsed<char> {
        let first = self.unit()?;
        let mut units = vec![first];
        if (0xd800..0xdc00).contains(&first) && self.text[self.position..].starts_with("\\u") {
            self.position += 1;
            units.push(self.unit()?);
        }
        match char::decode_utf16(units).next() {
            Some(Ok(character)) => Ok(character),
            _ => Err(format!("\\u{first:04x} is an unpaired surrogate")),
        }
    }

    fn unit(&mut self) -> Parsed<u16> {
        self.position += 1;
        let digits = self.text.get(self.position..self.position + 4);
        let unit = digits
            .filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
            .and_then(|digits| u16::from_str_radix(digits, 16).ok())
            .ok_or("expected four hexadecimal digits after \\u")?;
        self.position += 4;
        Ok(unit)
    }
}
