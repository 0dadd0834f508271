//! [`Command`]: Klamm's statements, and those with which drivers manage a connection.

use anyhow::{Result, bail, ensure};
use datafusion::sql::sqlparser::ast;
use datafusion::sql::sqlparser::tokenizer::Token;
use klamm_sql_language::{Emit, Input, Select, Statement, Target, parse_each};
use klamm_sql_postgres_values::CopyFormat;

use super::catalog::simplified;
use super::copy;
use super::dialect::SCHEMA;
use super::errors::Code;
use super::limits::check_complexity;
use super::variables::{ISOLATION, READ_ONLY};

pub enum Command {
    Empty,
    Query(QueryText),
    /// The query is its `VALUES`.
    Insert(Target, QueryText),
    Own(Box<Statement>),
    Copy(QueryText, CopyFormat),
    /// Starts a query as a portal with this name.
    Declare(String, QueryText),
    /// Takes this many rows from such a portal, or all.
    Fetch(String, Option<u64>),
    /// Without a name it means all.
    Close(Option<String>),
    Begin(Modes),
    /// A local change is for the current transaction, and any other for those that follow.
    SetModes {
        modes: Modes,
        is_local: bool,
    },
    Commit,
    Rollback,
    /// It holds only settings, since transactions change nothing else.
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    /// It has no effect but its tag.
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

/// What a statement says about a transaction: the variables, with their values.
pub type Modes = Vec<(&'static str, String)>;

impl Command {
    /// The part of it that may have parameters.
    pub fn query(&self) -> Option<&QueryText> {
        match self {
            Command::Query(query)
            | Command::Insert(_, query)
            | Command::Copy(query, _)
            | Command::Declare(_, query) => Some(query),
            _ => None,
        }
    }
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
    } else if input.skip("CLOSE") {
        Command::Close(
            (!input.skip("ALL"))
                .then(|| folded_name(input))
                .transpose()?,
        )
    } else if input.skip("UNLISTEN *") {
        Command::Ignored("UNLISTEN")
    } else if input.skip("DECLARE") {
        declare(input)?
    } else if input.skip("FETCH") {
        fetch(input)?
    } else if input.skip("MOVE") {
        bail!(
            Code::NotSupported.with("a cursor can't skip rows: use FETCH, or OFFSET in its query")
        )
    } else if input.skip("COPY") {
        let (syntax, format) = copy::parse(input)?;
        Command::Copy(
            QueryText {
                text: syntax.to_string(),
                syntax: syntax.into(),
                emit: Emit::Once,
            },
            format,
        )
    } else {
        let (text, emit) = input.query();
        Command::Query(QueryText::new(simplified(text), emit)?)
    })
}

fn declare(input: &mut Input<'_>) -> Result<Command> {
    let name = folded_name(input)?;
    _ = (input.skip("INSENSITIVE"), input.skip("NO SCROLL"));
    ensure!(
        input.skip("CURSOR FOR") || input.skip("CURSOR WITHOUT HOLD FOR"),
        Code::NotSupported.with(
            "a cursor can't be BINARY, SCROLL or WITH HOLD: write DECLARE name CURSOR FOR query"
        )
    );
    let (text, emit) = input.query();
    Ok(Command::Declare(name, QueryText::new(text, emit)?))
}

fn fetch(input: &mut Input<'_>) -> Result<Command> {
    let only_forward = || {
        Code::NotSupported
            .with("a cursor only moves forward: FETCH takes NEXT, ALL or a positive number")
    };
    ensure!(
        ![
            "PRIOR", "FIRST", "LAST", "ABSOLUTE", "RELATIVE", "BACKWARD", "-"
        ]
        .iter()
        .any(|word| input.skip(word)),
        only_forward()
    );
    _ = input.skip("NEXT") || input.skip("FORWARD");
    let count = match input.parser.peek_token().token {
        Token::Number(..) => Some(input.parser.parse_literal_uint()?),
        _ => (!input.skip("ALL")).then_some(1),
    };
    ensure!(count != Some(0), only_forward());
    _ = input.skip("FROM") || input.skip("IN");
    Ok(Command::Fetch(folded_name(input)?, count))
}

fn folded_name(input: &mut Input<'_>) -> Result<String> {
    let name = input.parser.parse_identifier()?;
    Ok(if name.quote_style.is_some() {
        name.value
    } else {
        name.value.to_lowercase()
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
        "BEGIN" | "START" => Command::Begin(modes(input)?),
        "COMMIT" | "END" => Command::Commit,
        "ROLLBACK" | "ABORT" if !input.skip("TO") => Command::Rollback,
        _ => {
            input.skip("SAVEPOINT");
            let name = folded_name(input)?;
            match verb {
                "SAVEPOINT" => Command::Savepoint(name),
                "RELEASE" => Command::Release(name),
                _ => Command::RollbackTo(name),
            }
        }
    }))
}

fn modes(input: &mut Input<'_>) -> Result<Modes> {
    let setting = |mode| match mode {
        ast::TransactionMode::AccessMode(access) => (
            READ_ONLY,
            (access == ast::TransactionAccessMode::ReadOnly).to_string(),
        ),
        ast::TransactionMode::IsolationLevel(level) => (ISOLATION, level.to_string()),
    };
    Ok(input
        .parser
        .parse_transaction_modes()?
        .into_iter()
        .map(setting)
        .collect())
}

fn set(input: &mut Input<'_>) -> Result<Command> {
    for (words, is_local) in [
        ("TRANSACTION", true),
        ("SESSION CHARACTERISTICS AS TRANSACTION", false),
    ] {
        if input.skip(words) {
            return Ok(Command::SetModes {
                modes: modes(input)?,
                is_local,
            });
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
        ("TRANSACTION ISOLATION LEVEL", ISOLATION),
    ];
    match phrases.into_iter().find(|(words, _)| input.skip(words)) {
        Some((_, name)) => Ok(name.into()),
        None => input.name(),
    }
}
