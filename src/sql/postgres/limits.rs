//! Limits on what a client can ask for, since it shares the process with others.
//!
//! They are checked on tokens, because even dropping a syntax tree that is too deep overflows the stack.

use std::collections::HashMap;

use anyhow::{Result, ensure};
use datafusion::sql::sqlparser::keywords::Keyword::{self, *};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::errors::Code;

pub const MESSAGE_BYTES_MAX: usize = 4 << 20;
pub const STATEMENTS_MAX: usize = 1000;
pub const PORTALS_MAX: usize = 100;
/// The parser limits nested parentheses, but not chains such as `1 + 1 + …`.
const CHAIN_MAX: usize = 500;
const TABLES_MAX: usize = 100;
const CUBE_COLUMNS_MAX: usize = 12;

#[derive(Default)]
struct Complexity {
    level: Level,
    outer: Vec<Level>,
    tables: usize,
    /// The tables in each query after `WITH`, which is planned again for each use.
    named: HashMap<String, usize>,
}

/// What a pair of brackets has held so far.
#[derive(Default)]
struct Level {
    /// The operators since its last comma, and the longest chain in the brackets between them.
    operators: usize,
    inner: usize,
    longest: usize,
    commas: usize,
    is_cube: bool,
    is_in_from: bool,
    tables_before: usize,
    /// The word after its `WITH` or its last comma.
    name: String,
}

pub fn check_complexity(tokens: &[TokenWithSpan]) -> Result<()> {
    let (mut found, mut previous) = (Complexity::default(), &Token::EOF);
    for TokenWithSpan { token, .. } in tokens {
        found.add(std::mem::replace(&mut previous, token), token);
        let (level, exceeded) = (&found.level, |it| Code::LimitExceeded.with(it));
        ensure!(
            level.longest <= CHAIN_MAX,
            exceeded(format!(
                "an expression may have {CHAIN_MAX} operators and keywords; for a list of values, use IN"
            ))
        );
        ensure!(
            found.tables <= TABLES_MAX,
            exceeded(format!(
                "a statement may have {TABLES_MAX} subqueries and joins"
            ))
        );
        ensure!(
            !level.is_cube || level.commas < CUBE_COLUMNS_MAX,
            exceeded(format!("CUBE may have {CUBE_COLUMNS_MAX} columns"))
        );
    }
    Ok(())
}

impl Complexity {
    fn add(&mut self, previous: &Token, token: &Token) {
        if let Token::Word(word) = token {
            self.add_name(previous, word.value.to_lowercase());
        }
        let level = &mut self.level;
        match (token, keyword_of(token)) {
            (Token::LParen | Token::LBracket | Token::LBrace, _) => {
                level.operators += usize::from(*token == Token::LBracket);
                let inner = Level {
                    is_cube: keyword_of(previous) == CUBE,
                    tables_before: self.tables,
                    ..Level::default()
                };
                self.outer.push(std::mem::replace(level, inner));
            }
            (Token::RParen | Token::RBracket | Token::RBrace, _) => {
                let inner = std::mem::replace(level, self.outer.pop().unwrap_or_default());
                level.inner = level.inner.max(inner.longest);
                if self.tables > inner.tables_before {
                    self.named.insert(
                        std::mem::take(&mut level.name),
                        self.tables - inner.tables_before,
                    );
                }
            }
            (Token::Comma, _) => {
                self.tables += usize::from(level.is_in_from);
                (level.operators, level.inner, level.commas) = (0, 0, level.commas + 1);
            }
            (_, keyword @ (SELECT | VALUES | JOIN)) => {
                (self.tables, level.is_in_from) = (self.tables + 1, keyword == JOIN)
            }
            (_, FROM) => {
                // A query can also begin with it.
                self.tables += usize::from(
                    *previous == Token::LParen
                        || [UNION, INTERSECT, EXCEPT, MINUS, ALL, DISTINCT]
                            .contains(&keyword_of(previous)),
                );
                level.is_in_from = true;
            }
            (_, BY) => level.is_in_from = false,
            // Its operand is planned twice.
            (_, BETWEEN) if *previous == Token::RParen => level.inner *= 2,
            (
                Token::Word(_)
                | Token::Number(..)
                | Token::SingleQuotedString(_)
                | Token::Placeholder(_),
                NoKeyword | WHEN | THEN,
            ) => {}
            _ => level.operators += 1,
        }
        level.longest = level.longest.max(level.operators + level.inner);
    }

    fn add_name(&mut self, previous: &Token, word: String) {
        let follows_comma = *previous == Token::Comma;
        if matches!(keyword_of(previous), FROM | JOIN) || (follows_comma && self.level.is_in_from) {
            self.tables += self.named.get(&word).map_or(0, |it| it - 1);
        } else if matches!(keyword_of(previous), WITH | RECURSIVE) || follows_comma {
            self.level.name = word;
        }
    }
}

fn keyword_of(token: &Token) -> Keyword {
    match token {
        Token::Word(word) => word.keyword,
        _ => NoKeyword,
    }
}
