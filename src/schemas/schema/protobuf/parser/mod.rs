//! Reads a `.proto` text into its [tree](super::tree). The compiler checks afterwards what this grammar leaves open.
//! `docs/internals/adr/0040-schema-parsers.md` says why `protox-parse` can't do this.

mod lexer;
mod options;
mod tokens;

use lexer::{Lexer, Token};

use super::map_entry::{is_map_entry, map_type};
use super::tree::{
    Enum, EnumValue, Extend, Extensions, Field, FieldType, File, Group, Import, ImportKind, Label,
    MAX_FIELD_NUMBER, Message, Method, MethodType, Numbers, Oneof, Reserved, ReservedItem, Service,
};
use crate::SchemaError;

/// In one message or enum. The compiler compares each number with each range.
const MAX_RANGES: usize = 2_000;

/// In one enum. The compiler sorts them in quadratic time.
const MAX_VALUES: usize = 20_000;

/// A field may turn out to be a group, which has a body.
enum Member {
    Field(Field),
    Group(Group),
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    /// How many messages, lists and maps are open.
    depth: usize,
}

/// Reads a whole file.
pub fn parse(text: &str) -> Result<File, SchemaError> {
    let mut parser = Parser {
        lexer: Lexer::new(text)?,
        depth: 0,
    };
    parser.file()
}

/// The bytes that a text with escapes stands for.
pub fn unescape(text: &str) -> Vec<u8> {
    let quoted = format!("\"{text}\"");
    match Lexer::new(&quoted).map(|lexer| lexer.peek().clone()) {
        Ok(Token::Text(bytes)) => bytes,
        _ => text.into(),
    }
}

impl Parser<'_> {
    fn file(&mut self) -> Result<File, SchemaError> {
        let mut file = File::default();
        loop {
            if self.skips(';')? {
                continue;
            }
            let keyword = match self.lexer.peek() {
                Token::End => return Ok(file),
                Token::Word(word) => word.clone(),
                _ => return Err(self.lexer.expected("a declaration")),
            };
            match keyword.as_str() {
                "syntax" => file.syntax = Some(self.syntax()?),
                "package" => {
                    self.lexer.take()?;
                    file.package = Some(self.full_name("the name of a package")?);
                    self.symbol(';')?;
                }
                "import" => file.imports.push(self.import()?),
                "option" => file.options.push(self.option()?),
                "message" => file.messages.push(self.message()?),
                "enum" => file.enums.push(self.enumeration()?),
                "extend" => file.extends.push(self.extend()?),
                "service" => file.services.push(self.service()?),
                "edition" => {
                    return Err(self
                        .lexer
                        .error("editions aren't supported, only proto2 and proto3"));
                }
                _ => return Err(self.lexer.expected("a declaration")),
            }
        }
    }

    fn syntax(&mut self) -> Result<String, SchemaError> {
        self.lexer.take()?;
        self.symbol('=')?;
        if !matches!(self.lexer.peek(), Token::Text(text) if text == b"proto2" || text == b"proto3")
        {
            return Err(self.lexer.expected("\"proto2\" or \"proto3\""));
        }
        let syntax = self.text("a syntax")?;
        self.symbol(';')?;
        Ok(syntax)
    }

    fn import(&mut self) -> Result<Import, SchemaError> {
        self.lexer.take()?;
        let kind = self.one_of(&[("public", ImportKind::Public), ("weak", ImportKind::Weak)])?;
        let kind = kind.unwrap_or(ImportKind::Plain);
        let path = self.text("the path of an import")?;
        self.symbol(';')?;
        Ok(Import { kind, path })
    }

    fn message(&mut self) -> Result<Message, SchemaError> {
        self.lexer.take()?;
        let name = self.word("the name of a message")?;
        self.message_body(name)
    }

    fn message_body(&mut self, name: String) -> Result<Message, SchemaError> {
        let mut message = Message {
            name,
            ..Message::default()
        };
        self.enter()?;
        self.symbol('{')?;
        while self.has_statement()? {
            let Token::Word(keyword) = self.lexer.peek().clone() else {
                return Err(self.lexer.expected("a field or `}`"));
            };
            match keyword.as_str() {
                "option" => message.options.push(self.option()?),
                "reserved" => message.reserved.push(self.reserved(MAX_FIELD_NUMBER)?),
                "extensions" => message.extensions.push(self.extensions()?),
                "message" => message.messages.push(self.message()?),
                "enum" => message.enums.push(self.enumeration()?),
                "extend" => message.extends.push(self.extend()?),
                "oneof" => message.oneofs.push(self.oneof()?),
                _ => match self.member()? {
                    Member::Field(field) => message.fields.push(field),
                    Member::Group(group) => message.groups.push(group),
                },
            }
        }
        self.leave();
        let ranges = message.extensions.iter().map(|it| it.ranges.len());
        self.limit_ranges(&message.reserved, ranges.sum())?;
        if is_map_entry(&message) && map_type(&message).is_none() {
            // The compiler relies on both fields.
            let message =
                "a message with the option `map_entry` needs a key and a value, as fields 1 and 2";
            return Err(self.lexer.error(message));
        }
        Ok(message)
    }

    fn oneof(&mut self) -> Result<Oneof, SchemaError> {
        self.lexer.take()?;
        let mut oneof = Oneof {
            name: self.word("the name of a oneof")?,
            ..Oneof::default()
        };
        self.symbol('{')?;
        while self.has_statement()? {
            if self.is_at("option") {
                oneof.options.push(self.option()?);
                continue;
            }
            match self.member()? {
                Member::Field(field) => oneof.fields.push(field),
                Member::Group(group) => oneof.groups.push(group),
            }
        }
        Ok(oneof)
    }

    fn extend(&mut self) -> Result<Extend, SchemaError> {
        self.lexer.take()?;
        let mut extend = Extend {
            message: self.full_name("the name of a message")?,
            ..Extend::default()
        };
        self.symbol('{')?;
        while self.has_statement()? {
            match self.member()? {
                Member::Field(field) => extend.fields.push(field),
                Member::Group(group) => extend.groups.push(group),
            }
        }
        Ok(extend)
    }

    fn member(&mut self) -> Result<Member, SchemaError> {
        let label = self.one_of(&[
            ("optional", Label::Optional),
            ("required", Label::Required),
            ("repeated", Label::Repeated),
        ])?;
        let kind = self.full_name("the type of a field")?;
        if kind == "group" {
            return Ok(Member::Group(self.group(label)?));
        }
        let kind = if kind == "map" && self.skips('<')? {
            let key = self.word("the type of the keys")?;
            self.symbol(',')?;
            let value = self.full_name("the type of the values")?;
            self.symbol('>')?;
            FieldType::Map { key, value }
        } else {
            FieldType::Named(kind)
        };
        let name = self.word("the name of a field")?;
        self.symbol('=')?;
        let number = self.integer()?;
        let mut options = self.options()?;
        options.sort_by_key(|option| match option {
            option if option.is_standard("json_name") => 2,
            option if option.is_standard("default") => 1,
            _ => 0,
        });
        self.symbol(';')?;
        Ok(Member::Field(Field {
            label,
            kind,
            name,
            number,
            options,
        }))
    }

    fn group(&mut self, label: Option<Label>) -> Result<Group, SchemaError> {
        let name = self.word("the name of a group")?;
        self.symbol('=')?;
        Ok(Group {
            label,
            number: self.integer()?,
            options: self.options()?,
            body: self.message_body(name)?,
        })
    }

    fn enumeration(&mut self) -> Result<Enum, SchemaError> {
        self.lexer.take()?;
        let mut result = Enum {
            name: self.word("the name of an enum")?,
            ..Enum::default()
        };
        self.symbol('{')?;
        while self.has_statement()? {
            if self.is_at("option") {
                result.options.push(self.option()?);
            } else if self.is_at("reserved") {
                result.reserved.push(self.reserved(i32::MAX)?);
            } else {
                let name = self.word("the name of a value or `}`")?;
                self.symbol('=')?;
                let value = EnumValue {
                    name,
                    number: self.integer()?,
                    options: self.options()?,
                };
                self.symbol(';')?;
                result.values.push(value);
            }
        }
        self.limit_ranges(&result.reserved, 0)?;
        if result.values.len() > MAX_VALUES {
            let message = format!("an enum has more than {MAX_VALUES} values");
            return Err(self.lexer.error(message));
        }
        Ok(result)
    }

    fn limit_ranges(&self, reserved: &[Reserved], extensions: usize) -> Result<(), SchemaError> {
        let reserved = reserved.iter().map(|statement| statement.items.len());
        if reserved.sum::<usize>() + extensions > MAX_RANGES {
            let message = format!("more than {MAX_RANGES} reserved names, numbers and ranges");
            return Err(self.lexer.error(message));
        }
        Ok(())
    }

    fn reserved(&mut self, max: i32) -> Result<Reserved, SchemaError> {
        self.lexer.take()?;
        let mut items = Vec::new();
        loop {
            items.push(match self.lexer.peek() {
                Token::Text(_) => ReservedItem::Name(self.text("a name")?),
                _ => ReservedItem::Numbers(self.numbers(max)?),
            });
            if !self.skips(',')? {
                self.symbol(';')?;
                return Ok(Reserved { items });
            }
        }
    }

    fn extensions(&mut self) -> Result<Extensions, SchemaError> {
        self.lexer.take()?;
        let mut ranges = vec![self.numbers(MAX_FIELD_NUMBER)?];
        while self.skips(',')? {
            ranges.push(self.numbers(MAX_FIELD_NUMBER)?);
        }
        let options = self.options()?;
        self.symbol(';')?;
        Ok(Extensions { ranges, options })
    }

    fn numbers(&mut self, max: i32) -> Result<Numbers, SchemaError> {
        let first = self.integer()?;
        if !self.skips_word("to")? {
            return Ok(Numbers::shortest(first, first));
        }
        let last = match self.skips_word("max")? {
            true => max,
            false => self.integer()?,
        };
        Ok(Numbers {
            first,
            last,
            is_range: true,
        })
    }

    fn service(&mut self) -> Result<Service, SchemaError> {
        self.lexer.take()?;
        let mut service = Service {
            name: self.word("the name of a service")?,
            ..Service::default()
        };
        self.symbol('{')?;
        while self.has_statement()? {
            if self.is_at("option") {
                service.options.push(self.option()?);
            } else if self.is_at("rpc") {
                service.methods.push(self.method()?);
            } else {
                return Err(self.lexer.expected("`rpc`, `option` or `}`"));
            }
        }
        Ok(service)
    }

    fn method(&mut self) -> Result<Method, SchemaError> {
        self.lexer.take()?;
        let name = self.word("the name of a method")?;
        let input = self.method_type()?;
        if !self.skips_word("returns")? {
            return Err(self.lexer.expected("`returns`"));
        }
        let output = self.method_type()?;
        let mut options = Vec::new();
        if self.skips('{')? {
            while self.has_statement()? {
                if !self.is_at("option") {
                    return Err(self.lexer.expected("`option` or `}`"));
                }
                options.push(self.option()?);
            }
        } else {
            self.symbol(';')?;
        }
        Ok(Method {
            name,
            input,
            output,
            options,
        })
    }

    fn method_type(&mut self) -> Result<MethodType, SchemaError> {
        self.symbol('(')?;
        let mut message = self.word("the name of a message")?;
        let is_stream = message == "stream" && matches!(self.lexer.peek(), Token::Word(_));
        if is_stream {
            message = self.full_name("the name of a message")?;
        }
        self.symbol(')')?;
        Ok(MethodType { is_stream, message })
    }
}
