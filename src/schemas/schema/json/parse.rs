//! Builds the tree of a JSON text, for JSON schemas and their records, and for Avro's. `docs/internals/adr/0040-schema-parsers.md` says
//! why it isn't `serde_json`.

use klamm_value::json::{Lexed, Lexer, Problem};

use super::document::{Document, Node, NodeId, Object, ROOT, Value};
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

impl<'a> Parser<'a> {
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
            Some(b'"') => Value::String(self.token(Lexer::string)?.into()),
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
        let name = self.token(Lexer::string)?;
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
        let text = self.token(Lexer::number)?.text;
        if let [b'0', rest @ ..] = text.trim_start_matches('-').as_bytes()
            && rest.first().is_some_and(u8::is_ascii_digit)
        {
            self.position -= rest.len();
            return Err("a number has a leading zero".to_owned());
        }
        if self.dialect == Dialect::Avro {
            return Ok(Value::Number(text.into()));
        }
        if text.len() > NUMBER_CHARS_MAX {
            return Err(format!(
                "a number has more than {NUMBER_CHARS_MAX} characters"
            ));
        }
        match klamm_value::java_text(text) {
            Some(stored) => Ok(Value::Number(stored.into())),
            None => Err("a number's exponent is out of range".to_owned()),
        }
    }

    /// Reads a string or a number.
    fn token<T>(&mut self, read: impl FnOnce(&mut Lexer<'a>) -> Lexed<T>) -> Parsed<T> {
        let mut lexer = Lexer::new(&self.text[self.position..]);
        let token = read(&mut lexer);
        self.position += lexer.position();
        token.map_err(|problem| match *problem {
            Problem::Unexpected(what, _) | Problem::Truncated(what) => {
                format!("expected {what}, but {}", self.found())
            }
            other => other.to_string(),
        })
    }
}
