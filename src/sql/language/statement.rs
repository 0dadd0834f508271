//! [`Statement`], and its parser.

use anyhow::{Context, Error, Result, bail, ensure};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use datafusion::sql::sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};
use klamm_model::TopicName;
use serde::{Deserialize, Serialize};

use super::{Options, Select, Target};

/// After these, `emit changes` is a topic with an alias.
const BEFORE_NAMES: [&str; 4] = ["FROM", "JOIN", ",", "."];

/// One statement of a script.
pub enum Statement {
    /// Also with `EXPLAIN`.
    Select(Select, Emit),
    /// `DESCRIBE`, as a query of the topic.
    Describe(Select),
    /// `SHOW TABLES`.
    ShowTables,
    /// `SHOW QUERIES`.
    ShowQueries,
    /// `SHOW CREATE`, with the query's name.
    ShowCreate(String),
    /// `CREATE STREAM` or `CREATE TABLE`.
    Create(Create),
    /// The same after `EXPLAIN`.
    ExplainCreate(Create),
    /// `INSERT INTO … VALUES`, which writes its rows once.
    InsertValues(Target, Select),
    /// `INSERT INTO … SELECT`, which runs continuously.
    InsertSelect(Insert),
    /// `PAUSE`, with the query's name.
    Pause(String),
    /// `RESUME`, with the query's name.
    Resume(String),
    /// `ALTER`, with the query's name and the options that change.
    Alter(String, Options),
    /// `DROP`.
    Drop {
        /// The query's name.
        name: String,
        /// Whether a missing query is no error.
        if_exists: bool,
        /// Whether the statement ends with `DELETE TOPIC`.
        deletes_topic: bool,
    },
}

/// Whether a query ends with `EMIT CHANGES`.
#[derive(Clone, Copy, PartialEq)]
pub enum Emit {
    /// The query reads the records that exist, and ends.
    Once,
    /// After the records that exist, the query waits for new records.
    Changes {
        /// The query ends after this many rows.
        limit: Option<usize>,
    },
}

/// `CREATE STREAM` or `CREATE TABLE`.
pub struct Create {
    /// Whether the result is a stream or a table.
    pub kind: Kind,
    /// The name of the query and of its result.
    pub name: String,
    /// Whether an existing query with this name is no error.
    pub if_not_exists: bool,
    /// What `WITH (…)` sets.
    pub options: Options,
    /// The query after `AS`.
    pub select: Select,
}

/// `INSERT INTO … SELECT`: a continuous query that writes to another query's stream.
pub struct Insert {
    /// The stream and its columns.
    pub target: Target,
    /// What `WITH (…)` sets.
    pub options: Options,
    /// The query whose rows are written.
    pub select: Select,
}

/// Whether the rows of a result can change.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Rows are only added.
    Stream,
    /// Rows are also updated and removed.
    Table,
}

impl Kind {
    /// The keyword in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Stream => "stream",
            Kind::Table => "table",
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

/// One statement of a script.
pub struct Input<'a> {
    /// Begins at the statement's first token.
    pub parser: Parser<'static>,
    /// All of the statement's tokens.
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
            } else if self.skip("INSERT INTO") {
                self.insert()?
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
        ensure!(
            !self.is_next("("),
            "CREATE makes a continuous query, and needs AS SELECT. For a table that you write yourself, use `klamm topic create {name}`"
        );
        self.expect("AS")?;
        Ok(Create {
            kind,
            name,
            if_not_exists,
            options,
            select: self.stored_query()?,
        })
    }

    fn insert(&mut self) -> Result<Statement> {
        let mut target = Target {
            topic: self.name()?,
            columns: Vec::new(),
            fields: Vec::new(),
            local_times: Default::default(),
        };
        target.topic.parse::<TopicName>().map_err(Error::msg)?;
        if !self.is_next("( SELECT") {
            let columns = self
                .parser
                .parse_parenthesized_column_list(IsOptional::Optional, false)?;
            target
                .columns
                .extend(columns.into_iter().map(|it| it.value));
        }
        if self.is_next("VALUES") {
            return Ok(Statement::InsertValues(
                target,
                Select::parse(self.rest(0))?,
            ));
        }
        let options = match self.is_next("WITH (") && self.skip("WITH") {
            true => self.options()?,
            false => Options::default(),
        };
        Ok(Statement::InsertSelect(Insert {
            target,
            options,
            select: self.stored_query()?,
        }))
    }

    /// It may end with `EMIT CHANGES`, as in ksqlDB.
    fn stored_query(&mut self) -> Result<Select> {
        let (text, emit) = self.query();
        ensure!(
            !matches!(emit, Emit::Changes { limit: Some(_) }),
            "a continuous query can't have a LIMIT after EMIT CHANGES"
        );
        Select::parse(text)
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
            options.set(&name, &value)?;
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

    fn is_next(&self, words: &str) -> bool {
        let is_next = |(index, word): (_, &str)| {
            self.parser
                .peek_nth_token(index)
                .to_string()
                .eq_ignore_ascii_case(word)
        };
        words.split(' ').enumerate().all(is_next)
    }

    /// Consumes these words if they are next.
    pub fn skip(&mut self, words: &str) -> bool {
        let are_next = self.is_next(words);
        if are_next {
            words.split(' ').for_each(|_| self.parser.advance_token());
        }
        are_next
    }
}
