//! Java's syntax for login modules. Errors quote nothing, since any word may be a password.
//!
//! ```text
//! KafkaServer {
//!     org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";
//! };
//! ```

use std::collections::BTreeMap;
use std::str::Chars;

use super::translator::Translated;

const SYMBOLS: [char; 4] = ['{', '}', ';', '='];

pub(super) struct Module {
    pub class: String,
    pub options: Vec<(String, String)>,
}

#[derive(PartialEq)]
enum Token {
    /// A word, or the text between quotes.
    Text(String),
    Symbol(char),
}

/// The modules in the value of `sasl.jaas.config`.
pub(super) fn modules(text: &str) -> Translated<Vec<Module>> {
    modules_of(&tokens(text)?)
}

/// The sections of a file, by name.
pub(super) fn sections(text: &str) -> Translated<BTreeMap<String, Vec<Module>>> {
    let tokens = tokens(text)?;
    let section =
        |tokens: &[Token]| match tokens.strip_prefix(&[Token::Symbol(';')]).unwrap_or(tokens) {
            [] => None,
            [Token::Text(name), Token::Symbol('{'), body @ ..] => {
                Some(modules_of(body).map(|modules| (name.clone(), modules)))
            }
            _ => Some(Err("a section isn't NAME { … };".to_owned())),
        };
    tokens
        .split(|token| *token == Token::Symbol('}'))
        .filter_map(section)
        .collect()
}

fn modules_of(tokens: &[Token]) -> Translated<Vec<Module>> {
    let module = |tokens: &[Token]| {
        let [Token::Text(class), Token::Text(_flag), options @ ..] = tokens else {
            return None;
        };
        let options = options.chunks(3).map(|option| match option {
            [Token::Text(key), Token::Symbol('='), Token::Text(value)] => {
                Some((key.clone(), value.clone()))
            }
            _ => None,
        });
        Some(Module {
            class: class.clone(),
            options: options.collect::<Option<_>>()?,
        })
    };
    let statements = tokens.split(|token| *token == Token::Symbol(';'));
    let modules: Option<_> = statements
        .filter(|tokens| !tokens.is_empty())
        .map(module)
        .collect();
    modules.ok_or_else(|| r#"a module isn't CLASS required NAME="VALUE" …;"#.to_owned())
}

fn tokens(mut rest: &str) -> Translated<Vec<Token>> {
    let mut tokens = Vec::new();
    while let Some(first) = rest.chars().next() {
        let after_first = &rest[first.len_utf8()..];
        rest = match first {
            _ if first.is_whitespace() => after_first,
            _ if rest.starts_with("//") => rest.split_once('\n').map_or("", |(_, next)| next),
            _ if rest.starts_with("/*") => rest.split_once("*/").ok_or("a comment doesn't end")?.1,
            _ if SYMBOLS.contains(&first) => {
                tokens.push(Token::Symbol(first));
                after_first
            }
            '"' | '\'' => {
                let (text, next) = quoted(after_first, first).ok_or("a quote is missing")?;
                tokens.push(Token::Text(text));
                next
            }
            _ => {
                let end = rest.find(|c: char| c.is_whitespace() || SYMBOLS.contains(&c));
                let (word, next) = rest.split_at(end.unwrap_or(rest.len()));
                tokens.push(Token::Text(word.to_owned()));
                next
            }
        };
    }
    Ok(tokens)
}

/// The text up to the closing quote, and what follows that.
fn quoted(rest: &str, quote: char) -> Option<(String, &str)> {
    let (mut text, mut characters) = (String::new(), rest.chars());
    loop {
        text.push(match characters.next()? {
            '\\' => match characters.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'a' => '\x07',
                'b' => '\x08',
                'f' => '\x0c',
                'v' => '\x0b',
                first @ '0'..='7' => octal(first, &mut characters),
                other => other,
            },
            end if end == quote => return Some((text, characters.as_str())),
            other => other,
        });
    }
}

/// The character of an escape such as `\101`, which is at most `\377`.
fn octal(first: char, rest: &mut Chars<'_>) -> char {
    let mut code = first as u8 - b'0';
    for _ in 0..if first <= '3' { 2 } else { 1 } {
        let Some(digit @ '0'..='7') = rest.clone().next() else {
            break;
        };
        code = code * 8 + (digit as u8 - b'0');
        rest.next();
    }
    code.into()
}
