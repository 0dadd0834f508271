//! Limits on what a client can ask for, since it shares the process with others.

use anyhow::{ensure, Result};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::errors::Code;

pub const MESSAGE_BYTES_MAX: usize = 4 << 20;
pub const STATEMENTS_MAX: usize = 1000;
pub const PORTALS_MAX: usize = 100;
/// The parser limits nested parentheses, but not chains such as `1 + 1 + …`, which would overflow the stack.
const CHAIN_MAX: usize = 500;
const TABLES_MAX: usize = 100;

/// What a pair of parentheses has held so far.
#[derive(Default)]
struct Level {
    /// The operators since its last comma or `WHEN`, and the longest chain in the parentheses between them.
    operators: usize,
    inner: usize,
    longest: usize,
    is_in_from: bool,
}

pub fn check_complexity(tokens: &[TokenWithSpan]) -> Result<()> {
    use Keyword::*;
    let (mut outer, mut level, mut tables) = (Vec::new(), Level::default(), 0);
    for TokenWithSpan { token, .. } in tokens {
        let keyword = match token {
            Token::Word(word) => word.keyword,
            _ => NoKeyword,
        };
        match (token, keyword) {
            (Token::LParen | Token::LBracket, _) | (_, CASE) => {
                level.operators += usize::from(*token == Token::LBracket);
                outer.push(std::mem::take(&mut level));
            }
            (Token::RParen | Token::RBracket, _) | (_, END) if !outer.is_empty() => {
                let inner = std::mem::replace(&mut level, outer.pop().unwrap_or_default());
                level.inner = level.inner.max(inner.longest);
            }
            (Token::Comma, _) | (_, WHEN) => {
                tables += usize::from(level.is_in_from);
                (level.operators, level.inner) = (0, 0);
            }
            (_, SELECT | VALUES | JOIN) => {
                (tables, level.is_in_from) = (tables + 1, keyword == JOIN)
            }
            (_, FROM | BY) => level.is_in_from = keyword == FROM,
            (
                Token::Word(_)
                | Token::Number(..)
                | Token::SingleQuotedString(_)
                | Token::Placeholder(_),
                NoKeyword,
            ) => {}
            _ => level.operators += 1,
        }
        level.longest = level.longest.max(level.operators + level.inner);
        ensure!(level.longest <= CHAIN_MAX, Code::LimitExceeded.with(format!("an expression may chain {CHAIN_MAX} operators and keywords; for a list of values, use IN")));
        ensure!(
            tables <= TABLES_MAX,
            Code::LimitExceeded.with(format!(
                "a statement may have {TABLES_MAX} subqueries and joins"
            ))
        );
    }
    Ok(())
}
