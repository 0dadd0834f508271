//! Reads options and their values.

use indexmap::IndexMap;

use super::Parser;
use super::lexer::Token;
use crate::SchemaError;
use crate::protobuf::tree::{NamePart, Setting, Value};

impl Parser<'_> {
    /// An `option` statement.
    pub fn option(&mut self) -> Result<Setting, SchemaError> {
        self.lexer.take()?;
        let setting = self.setting()?;
        self.symbol(';')?;
        Ok(setting)
    }

    /// The list in brackets behind a field, if there is one.
    pub fn options(&mut self) -> Result<Vec<Setting>, SchemaError> {
        let mut settings = Vec::new();
        if !self.skips('[')? {
            return Ok(settings);
        }
        loop {
            settings.push(self.setting()?);
            if !self.skips(',')? {
                self.symbol(']')?;
                return Ok(settings);
            }
        }
    }

    fn setting(&mut self) -> Result<Setting, SchemaError> {
        let mut name = Vec::new();
        while !self.skips('=')? {
            if self.skips('(')? {
                name.push(NamePart {
                    name: self.full_name("the name of an option")?,
                    is_extension: true,
                });
                self.symbol(')')?;
            } else {
                let word = self.word("the name of an option or `=`")?;
                let parts = word.split('.').filter(|part| !part.is_empty());
                name.extend(parts.map(|part| NamePart {
                    name: part.to_owned(),
                    is_extension: false,
                }));
            }
        }
        if name.is_empty() {
            return Err(self.lexer.error("this option has no name"));
        }
        let value = self.value()?;
        Ok(Setting { name, value })
    }

    fn value(&mut self) -> Result<Value, SchemaError> {
        match self.lexer.peek() {
            Token::Text(_) => Ok(Value::Text(self.bytes()?)),
            Token::Symbol('{') => self.map('}'),
            Token::Symbol('<') => self.map('>'),
            Token::Symbol('[') => self.list(),
            _ => Ok(Value::from_word(self.word("the value of an option")?)),
        }
    }

    fn list(&mut self) -> Result<Value, SchemaError> {
        self.enter()?;
        self.lexer.take()?;
        let mut values = Vec::new();
        while !self.skips(']')? {
            values.push(self.value()?);
            if !self.skips(',')? && *self.lexer.peek() != Token::Symbol(']') {
                return Err(self.lexer.expected("`,` or `]`"));
            }
        }
        self.leave();
        Ok(Value::List(values))
    }

    /// A message in text format.
    fn map(&mut self, end: char) -> Result<Value, SchemaError> {
        self.enter()?;
        self.lexer.take()?;
        let mut entries = IndexMap::new();
        while !self.skips(end)? {
            let key = self.key()?;
            self.skips(':')?;
            let value = self.value()?;
            match entries.get_mut(&key) {
                Some(present) => add(present, value),
                None => drop(entries.insert(key, value)),
            }
            if !self.skips(',')? {
                self.skips(';')?;
            }
        }
        self.leave();
        Ok(Value::Map(entries.into_iter().collect()))
    }

    /// The name of a field, or of an extension or a type in brackets.
    fn key(&mut self) -> Result<String, SchemaError> {
        if !self.skips('[')? {
            return self.word("the name of a field");
        }
        let mut key = "[".to_owned();
        key.push_str(&self.full_name("the name of an extension")?);
        if self.skips('/')? {
            key.push('/');
            key.push_str(&self.full_name("the name of a type")?);
        }
        self.symbol(']')?;
        key.push(']');
        Ok(key)
    }
}

/// A key that is there again adds to a repeated field.
fn add(present: &mut Value, value: Value) {
    let mut values = std::mem::replace(present, Value::List(Vec::new())).into_items();
    values.extend(value.into_items());
    *present = Value::List(values);
}
