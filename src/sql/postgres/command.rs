//! [`Command`]: Klamm's statements, and those with which drivers manage a connection.

use anyhow::{Result, bail, ensure};
use datafusion::sql::sqlparser::ast;
use datafusion::sql::sqlparser::tokenizer::Token;
use klamm_sql_language::{Emit, Input, Select, Statement, Target, parse_each};

use super::catalog::simplified;
use super::dialect::SCHEMA;
use super::errors::Code;
use super::limits::check_complexity;
use super::variables::{DEFAULT_READ_ONLY, READ_ONLY};

pub enum Command {
    Empty,
    Query(QueryText),
    /// The query is its `VALUES`.
    Insert(Target, QueryText),
    Own(Box<Statement>),
    /// It may say whether the transaction is read-only.
    Begin(Option<bool>),
    Commit,
    Rollback,
    /// It has no effect but its tag, since transactions hold no changes.
    Ignored(&'static str),
    /// Without a value it restores the default. A local one lasts until the transaction ends.
    Set {
        name: String,
        value: Option<String>,
        is_local: bool,
    },
    ResetAll,
    Show(String),
    /// Without a name it means all.
    Deallocate(Option<String>),
    DiscardAll,
}

/// A query before it has the values of its parameters.
pub struct QueryText {
    pub text: String,
    pub syntax: Box<ast::Statement>,
    pub emit: Emit,
}

impl QueryText {
    fn new(text: &str, emit: Emit) -> Result<QueryText> {
        Ok(QueryText {
            text: text.into(),
            syntax: Select::parse_syntax(text)?.into(),
            emit,
        })
    }
}

/// Returns at least one.
pub fn parse(script: &str) -> Result<Vec<Command>> {
    let mut commands = parse_each(script, command)?;
    commands.extend(commands.is_empty().then_some(Command::Empty));
    Ok(commands)
}

fn command(input: &mut Input<'_>) -> Result<Command> {
    check_complexity(input.tokens)?;
    if let Some(statement) = input.own_statement()? {
        if let Statement::InsertValues(mut target, values) = statement {
            if matches!(input.tokens, [_insert, _into, schema, dot, ..] if dot.token == Token::Period && schema.to_string().trim_matches('"') == SCHEMA)
            {
                target.topic.drain(..=SCHEMA.len());
            }
            return Ok(Command::Insert(
                target,
                QueryText::new(&values.text, Emit::Once)?,
            ));
        }
        let has_parameters = input
            .tokens
            .iter()
            .any(|it| matches!(it.token, Token::Placeholder(_)));
        ensure!(
            !has_parameters,
            Code::NotSupported.with("a continuous query can't have parameters")
        );
        return Ok(Command::Own(statement.into()));
    }
    if let Some(command) = transaction_command(input)? {
        return Ok(command);
    }
    Ok(if input.skip("SET") {
        set(input)?
    } else if input.skip("RESET ALL") {
        Command::ResetAll
    } else if input.skip("RESET") {
        Command::Set {
            name: variable(input)?,
            value: None,
            is_local: false,
        }
    } else if input.skip("SHOW") {
        Command::Show(variable(input)?)
    } else if input.skip("DEALLOCATE") {
        input.skip("PREPARE");
        Command::Deallocate((!input.skip("ALL")).then(|| input.name()).transpose()?)
    } else if input.skip("DISCARD ALL") {
        Command::DiscardAll
    } else if input.skip("CLOSE ALL") {
        Command::Ignored("CLOSE CURSOR ALL")
    } else if input.skip("UNLISTEN *") {
        Command::Ignored("UNLISTEN")
    } else if input.skip("DECLARE") || input.skip("COPY") {
        bail!(Code::NotSupported.with("COPY and DECLARE aren't supported. Use psql --csv, a fetch size in JDBC, or stream() in psycopg"))
    } else {
        let (text, emit) = input.query();
        Command::Query(QueryText::new(simplified(text), emit)?)
    })
}

fn transaction_command(input: &mut Input<'_>) -> Result<Option<Command>> {
    let verbs = [
        "BEGIN",
        "START",
        "COMMIT",
        "END",
        "ROLLBACK",
        "ABORT",
        "SAVEPOINT",
        "RELEASE",
    ];
    let Some(verb) = verbs.into_iter().find(|it| input.skip(it)) else {
        return Ok(None);
    };
    _ = input.skip("TRANSACTION") || input.skip("WORK");
    Ok(Some(match verb {
        "BEGIN" | "START" => Command::Begin(is_read_only(input)?),
        "COMMIT" | "END" => Command::Commit,
        "ROLLBACK" | "ABORT" if !input.skip("TO") => Command::Rollback,
        _ => {
            input.skip("SAVEPOINT");
            input.name()?;
            Command::Ignored(verb)
        }
    }))
}

/// Reads the modes of a transaction.
fn is_read_only(input: &mut Input<'_>) -> Result<Option<bool>> {
    use ast::TransactionIsolationLevel::{ReadCommitted, ReadUncommitted};
    let mut is_read_only = None;
    for mode in input.parser.parse_transaction_modes()? {
        match mode {
            ast::TransactionMode::AccessMode(it) => {
                is_read_only = Some(it == ast::TransactionAccessMode::ReadOnly)
            }
            ast::TransactionMode::IsolationLevel(ReadCommitted | ReadUncommitted) => {}
            _ => bail!(Code::NotSupported.with("the isolation level is always READ COMMITTED")),
        }
    }
    Ok(is_read_only)
}

fn set(input: &mut Input<'_>) -> Result<Command> {
    for (words, name) in [
        ("TRANSACTION", READ_ONLY),
        ("SESSION CHARACTERISTICS AS TRANSACTION", DEFAULT_READ_ONLY),
    ] {
        if input.skip(words) {
            let set = |it: bool| Command::Set {
                name: name.into(),
                value: Some(it.to_string()),
                is_local: name == READ_ONLY,
            };
            return Ok(is_read_only(input)?.map_or(Command::Ignored("SET"), set));
        }
    }
    let is_local = !input.skip("SESSION") && input.skip("LOCAL");
    let name = variable(input)?;
    _ = input.skip("TO") || input.skip("=");
    let is_default = input.skip("DEFAULT");
    let parts = std::iter::from_fn(|| match input.parser.next_token().token {
        Token::EOF => None,
        Token::SingleQuotedString(text) => Some(text),
        Token::Word(word) => Some(word.value),
        other => Some(other.to_string()),
    });
    Ok(Command::Set {
        name,
        value: (!is_default).then(|| parts.collect()),
        is_local,
    })
}

fn variable(input: &mut Input<'_>) -> Result<String> {
    let phrases = [
        ("TIME ZONE", "TimeZone"),
        ("NAMES", "client_encoding"),
        ("TRANSACTION ISOLATION LEVEL", "transaction_isolation"),
    ];
    match phrases.into_iter().find(|(words, _)| input.skip(words)) {
        Some((_, name)) => Ok(name.into()),
        None => input.name(),
    }
}
