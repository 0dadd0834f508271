//! [`Statement`], and its parser.

use std::fmt::{self, Display};
use std::time::Duration;

use anyhow::{anyhow, bail, ensure, Context, Error, Result};
use datafusion::arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};
use klamm_model::TopicName;
use serde::{Deserialize, Serialize};

use super::{interval_micros, Select};

/// After these, `emit changes` is a topic with an alias.
const BEFORE_NAMES: [&str; 4] = ["FROM", "JOIN", ",", "."];

pub enum Statement {
    /// Also with `EXPLAIN`.
    Select(Select, Emit),
    Describe(Select),
    ShowTables,
    ShowQueries,
    ShowCreate(String),
    Create(Create),
    ExplainCreate(Create),
    Pause(String),
    Resume(String),
    Alter(String, Options),
    Drop {
        name: String,
        if_exists: bool,
        deletes_topic: bool,
    },
}

/// Whether a query ends with `EMIT CHANGES`.
#[derive(Clone, Copy, PartialEq)]
pub enum Emit {
    Once,
    Changes { limit: Option<usize> },
}

pub struct Create {
    pub kind: Kind,
    pub name: String,
    pub if_not_exists: bool,
    pub options: Options,
    pub select: Select,
}

/// Whether the rows of a result can change.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Stream,
    Table,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Kind::Stream => "stream",
            Kind::Table => "table",
        }
    }
}

/// What `WITH (…)` sets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Options {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consistent: Option<bool>,
    pub dead_letters: Option<String>,
    pub grace: Option<Duration>,
    pub idle_timeout: Option<Duration>,
    pub partitions: Option<i32>,
}

impl Display for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let duration = |name, it: Duration| format!("{name} = '{} seconds'", it.as_secs_f64());
        let options = [
            self.consistent.map(|it| format!("consistent = {it}")),
            self.dead_letters
                .as_ref()
                .map(|it| format!("dead_letters = '{it}'")),
            self.grace.map(|it| duration("grace", it)),
            self.idle_timeout.map(|it| duration("idle_timeout", it)),
            self.partitions.map(|it| format!("partitions = {it}")),
        ];
        match Vec::from_iter(options.into_iter().flatten()).join(", ") {
            none if none.is_empty() => Ok(()),
            options => write!(f, " WITH ({options})"),
        }
    }
}

/// Parses statements that are separated by semicolons.
pub fn parse(script: &str) -> Result<Vec<Statement>> {
    parse_each(script, |it| it.statement())
}

/// The same for a language with more statements.
pub fn parse_each<T>(
    script: &str,
    statement: impl Fn(&mut Input<'_>) -> Result<T>,
) -> Result<Vec<T>> {
    let tokens = tokenize(script)?;
    let line_starts = Vec::from_iter(
        [0].into_iter()
            .chain(script.match_indices('\n').map(|(index, _)| index + 1)),
    );
    let statements = tokens
        .split(|it| it.token == Token::SemiColon)
        .filter(|it| !it.is_empty());
    let parse = |tokens: &[TokenWithSpan]| {
        let parser = Parser::new(&GenericDialect).with_tokens_with_locations(tokens.into());
        let mut input = Input {
            parser,
            tokens,
            script,
            line_starts: &line_starts,
        };
        let statement = statement(&mut input)?;
        input.parser.expect_token(&Token::EOF)?;
        Ok(statement)
    };
    statements.map(parse).collect()
}

/// Whether the text ends with a semicolon, or has nothing but comments.
pub fn is_complete(script: &str) -> bool {
    tokenize(script).is_ok_and(|tokens| tokens.last().is_none_or(|it| it.token == Token::SemiColon))
}

/// Without white space and comments.
pub fn tokenize(text: &str) -> Result<Vec<TokenWithSpan>> {
    let mut tokens = Tokenizer::new(&GenericDialect, text).tokenize_with_location()?;
    tokens.retain(|it| !matches!(it.token, Token::Whitespace(_)));
    Ok(tokens)
}

/// Takes `10s` as well as `1 minute`.
pub fn parse_duration(text: &str) -> Result<Duration> {
    let micros = parse_interval_month_day_nano(text)
        .ok()
        .and_then(interval_micros);
    let micros = micros.and_then(|it| it.try_into().ok());
    micros.map(Duration::from_micros).with_context(|| {
        format!("expected a duration such as '30 seconds' or '2 days', found '{text}'")
    })
}

/// One statement of a script.
pub struct Input<'a> {
    pub parser: Parser<'static>,
    pub tokens: &'a [TokenWithSpan],
    script: &'a str,
    line_starts: &'a [usize],
}

impl Input<'_> {
    fn statement(&mut self) -> Result<Statement> {
        match self.own_statement()? {
            Some(statement) => Ok(statement),
            None => {
                let (text, emit) = self.query();
                Ok(Statement::Select(Select::parse(text)?, emit))
            }
        }
    }

    /// `None` for anything that is left to DataFusion.
    pub fn own_statement(&mut self) -> Result<Option<Statement>> {
        Ok(Some(
            if self.skip("SHOW TABLES") || self.skip("SHOW TOPICS") {
                Statement::ShowTables
            } else if self.skip("SHOW QUERIES") {
                Statement::ShowQueries
            } else if self.skip("SHOW CREATE") {
                Statement::ShowCreate(self.query_name()?)
            } else if self.skip("DESCRIBE") || self.skip("DESC") {
                self.skip("TABLE");
                Statement::Describe(Select::parse(&format!("SELECT * FROM {}", self.rest(0)))?)
            } else if self.skip("CREATE") {
                Statement::Create(self.create()?)
            } else if self.skip("EXPLAIN CREATE") {
                Statement::ExplainCreate(self.create()?)
            } else if self.skip("PAUSE") {
                Statement::Pause(self.query_name()?)
            } else if self.skip("RESUME") {
                Statement::Resume(self.query_name()?)
            } else if self.skip("ALTER") {
                let name = self.query_name()?;
                self.expect("SET")?;
                Statement::Alter(name, self.options()?)
            } else if self.skip("DROP") {
                ensure!(
                    self.skip_noun(),
                    "expected QUERY, STREAM or TABLE after DROP"
                );
                Statement::Drop {
                    if_exists: self.skip("IF EXISTS"),
                    name: self.name()?,
                    deletes_topic: self.skip("DELETE TOPIC"),
                }
            } else {
                return Ok(None);
            },
        ))
    }

    fn create(&mut self) -> Result<Create> {
        ensure!(
            !self.skip("OR REPLACE"),
            "a query can't be replaced: use DROP QUERY name DELETE TOPIC, and create it again"
        );
        let kind = [Kind::Stream, Kind::Table]
            .into_iter()
            .find(|it| self.skip(it.name()));
        let kind = kind.context("expected STREAM or TABLE after CREATE")?;
        let (if_not_exists, name) = (self.skip("IF NOT EXISTS"), self.name()?);
        name.parse::<TopicName>().map_err(Error::msg)?;
        let options = match self.skip("WITH") {
            true => self.options()?,
            false => Options::default(),
        };
        self.expect("AS")?;
        let (text, emit) = self.query();
        ensure!(
            !matches!(emit, Emit::Changes { limit: Some(_) }),
            "a continuous query can't have a LIMIT after EMIT CHANGES"
        );
        Ok(Create {
            kind,
            name,
            if_not_exists,
            options,
            select: Select::parse(text)?,
        })
    }

    fn options(&mut self) -> Result<Options> {
        let mut options = Options::default();
        self.parser.expect_token(&Token::LParen)?;
        while !self.parser.consume_token(&Token::RParen) {
            let name = self.parser.parse_identifier()?.value.to_lowercase();
            self.parser.expect_token(&Token::Eq)?;
            self.skip("INTERVAL");
            let value = match self.parser.next_token().token {
                Token::SingleQuotedString(text) | Token::Number(text, _) => text,
                Token::Word(word) => word.value,
                other => bail!("expected a value for {name}, found {other}"),
            };
            match &*name {
                "consistent" => options.consistent = Some(value.to_lowercase().parse().map_err(|_| anyhow!("consistent must be true or false"))?),
                "dead_letters" => options.dead_letters = Some(value.parse::<TopicName>().map_err(Error::msg)?.to_string()),
                "grace" => options.grace = Some(parse_duration(&value)?),
                "idle_timeout" => options.idle_timeout = Some(parse_duration(&value)?),
                "partitions" => options.partitions = Some(value.parse().map_err(|_| anyhow!("partitions must be a number"))?),
                _ => bail!("there is no option {name}, only consistent, dead_letters, grace, idle_timeout and partitions"),
            }
            _ = self.parser.consume_token(&Token::Comma);
        }
        Ok(options)
    }

    /// Consumes all tokens, and returns the text before `EMIT CHANGES`.
    pub fn query(&mut self) -> (&str, Emit) {
        let last = self
            .tokens
            .iter()
            .rev()
            .take(5)
            .map(|it| it.to_string().to_uppercase());
        let (omitted, emit) = match Vec::from_iter(Vec::from_iter(last).iter().map(String::as_str))
            [..]
        {
            ["CHANGES", "EMIT", before, ..] if !BEFORE_NAMES.contains(&before) => {
                (2, Emit::Changes { limit: None })
            }
            [count, "LIMIT", "CHANGES", "EMIT", before] if !BEFORE_NAMES.contains(&before) => count
                .parse()
                .map_or((0, Emit::Once), |it| (4, Emit::Changes { limit: Some(it) })),
            _ => (0, Emit::Once),
        };
        (self.rest(omitted), emit)
    }

    /// Consumes all tokens, and returns the text of all but the last few. That of a parsed query doesn't always mean the same.
    fn rest(&mut self, omitted: usize) -> &str {
        let tokens = std::iter::repeat_with(|| self.parser.next_token());
        let tokens = Vec::from_iter(tokens.take_while(|it| it.token != Token::EOF));
        let span = tokens
            .iter()
            .rev()
            .skip(omitted)
            .map(|it| it.span)
            .reduce(|all, next| all.union(&next));
        let index = |Location { line, column }| {
            let start = self.line_starts[line as usize - 1];
            start
                + self.script[start..]
                    .chars()
                    .take(column as usize - 1)
                    .map(char::len_utf8)
                    .sum::<usize>()
        };
        span.map_or("", |it| &self.script[index(it.start)..index(it.end)])
    }

    fn query_name(&mut self) -> Result<String> {
        self.skip_noun();
        self.name()
    }

    fn skip_noun(&mut self) -> bool {
        ["QUERY", "STREAM", "TABLE"].iter().any(|it| self.skip(it))
    }

    /// A topic's name, which may have dots and hyphens.
    pub fn name(&mut self) -> Result<String> {
        let mut name = self.parser.parse_identifier()?.value;
        while matches!(self.parser.peek_token().token, Token::Period | Token::Minus) {
            name += &format!(
                "{}{}",
                self.parser.next_token(),
                self.parser.parse_identifier()?.value
            );
        }
        Ok(name)
    }

    fn expect(&mut self, words: &str) -> Result<()> {
        ensure!(
            self.skip(words),
            "expected {words}, found {}",
            self.parser.peek_token()
        );
        Ok(())
    }

    /// Consumes these words if they are next.
    pub fn skip(&mut self, words: &str) -> bool {
        let is_next = |(index, word): (_, &str)| {
            self.parser
                .peek_nth_token(index)
                .to_string()
                .eq_ignore_ascii_case(word)
        };
        let are_next = words.split(' ').enumerate().all(is_next);
        if are_next {
            words.split(' ').for_each(|_| self.parser.advance_token());
        }
        are_next
    }
}
