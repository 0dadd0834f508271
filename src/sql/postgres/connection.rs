//! [`Connection`]: answers the messages of a client that has logged in.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use anyhow::{Context, Result, bail, ensure};
use datafusion::sql::sqlparser::ast::Expr;
use klamm_sql_postgres_values::PgType;
use pgwire::messages::PgWireFrontendMessage as Request;
use pgwire::messages::data::{NoData, ParameterDescription, RowDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, CloseComplete, Parse, ParseComplete, PortalSuspended,
    TARGET_TYPE_BYTE_STATEMENT,
};
use pgwire::messages::response::{
    CommandComplete, EmptyQueryResponse, ReadyForQuery, TransactionStatus,
};
use pgwire::messages::startup::ParameterStatus;

use super::backend::{Backend, Outcome};
use super::command::{self, Command};
use super::errors::Code;
use super::interrupts::Interrupts;
use super::limits::{PORTALS_MAX, STATEMENTS_MAX};
use super::parameters;
use super::rows::{Cursor, Formats, Heading};
use super::wire::Writer;

/// `None` for the unnamed statement or portal.
type Name = Option<String>;

pub struct Connection {
    backend: Backend,
    interrupts: Interrupts,
    writer: Writer,
    statements: HashMap<Name, Arc<Prepared>>,
    portals: HashMap<Name, Portal>,
}

struct Prepared {
    command: Command,
    parameters: Vec<PgType>,
    /// The columns that the client was first told about. It may rely on them from then on.
    heading: OnceLock<Heading>,
}

/// A statement with the values of its parameters.
struct Portal {
    statement: Arc<Prepared>,
    values: Vec<Expr>,
    formats: Formats,
    /// Set once it has started, if it has rows.
    cursor: Option<Cursor>,
}

impl Portal {
    /// Whether `DECLARE` has opened it.
    fn is_cursor(&self) -> bool {
        matches!(self.statement.command, Command::Declare(..)) && self.cursor.is_some()
    }
}

impl Connection {
    pub fn new(backend: Backend, interrupts: Interrupts, writer: Writer) -> Connection {
        Connection {
            backend,
            interrupts,
            writer,
            statements: HashMap::new(),
            portals: HashMap::new(),
        }
    }

    pub async fn serve(mut self) {
        loop {
            match self.serve_one_exchange().await {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => return drop(self.writer.close(error).await),
            }
        }
    }

    /// Answers a script, or all messages up to a Sync. Returns whether the client is still there.
    async fn serve_one_exchange(&mut self) -> Result<bool> {
        self.report_readiness().await?;
        let (mut next, mut has_failed) = (self.interrupts.reader.next().await?, false);
        self.interrupts.forget_cancellations();
        loop {
            let request = match next {
                None | Some(Request::Terminate(_)) => return Ok(false),
                Some(Request::Sync(_)) => break,
                Some(request) => request,
            };
            if !has_failed {
                let is_script = matches!(request, Request::Query(_));
                if let Err(error) = self.handle(request).await {
                    self.writer.add_error(error)?;
                    self.writer.flush().await?;
                    has_failed = true;
                }
                if is_script {
                    break;
                }
            }
            self.writer.flush_if_full().await?;
            next = self.interrupts.reader.next().await?;
        }
        self.backend.end_exchange(has_failed);
        Ok(true)
    }

    async fn report_readiness(&mut self) -> Result<()> {
        for (name, value) in self.backend.variables.take_changes() {
            self.writer.add(ParameterStatus::new(name.into(), value))?;
        }
        let status = if self.backend.is_in_transaction {
            TransactionStatus::Transaction
        } else {
            self.portals.clear();
            TransactionStatus::Idle
        };
        self.writer.add(ReadyForQuery::new(status))?;
        self.writer.flush().await
    }

    async fn handle(&mut self, request: Request) -> Result<()> {
        self.interrupts
            .set_timeout(self.backend.variables.timeout());
        match request {
            Request::Query(it) => self.run_script(&it.query).await,
            Request::Parse(it) => self.prepare(it).await,
            Request::Bind(it) => self.bind(it),
            Request::Describe(it) if it.target_type == TARGET_TYPE_BYTE_STATEMENT => {
                self.describe_statement(&it.name).await
            }
            Request::Describe(it) => self.describe_portal(it.name).await,
            Request::Execute(it) => {
                let mut portal = self.take_portal(&it.name)?;
                self.execute(
                    &mut portal,
                    it.max_rows.try_into().ok().filter(|it| *it > 0),
                )
                .await?;
                self.portals
                    .extend(portal.cursor.is_some().then_some((it.name, portal)));
                Ok(())
            }
            Request::Close(it) => {
                match it.target_type {
                    TARGET_TYPE_BYTE_STATEMENT => drop(self.statements.remove(&it.name)),
                    _ => drop(self.portals.remove(&it.name)),
                }
                self.writer.add(CloseComplete::new())
            }
            Request::Flush(_) => self.writer.flush().await,
            _ => bail!(Code::ProtocolViolation.with("this message isn't expected now")),
        }
    }

    async fn run_script(&mut self, script: &str) -> Result<()> {
        for command in command::parse(script)? {
            self.interrupts
                .set_timeout(self.backend.variables.timeout());
            let statement = Prepared {
                command,
                parameters: Vec::new(),
                heading: Default::default(),
            }
            .into();
            let mut portal = Portal {
                statement,
                values: Vec::new(),
                formats: Formats::default(),
                cursor: None,
            };
            if let Some(description) = self.describe(&mut portal).await? {
                self.writer.add(description)?;
            }
            self.execute(&mut portal, None).await?;
        }
        Ok(())
    }

    async fn prepare(
        &mut self,
        Parse {
            name,
            query,
            type_oids,
            ..
        }: Parse,
    ) -> Result<()> {
        self.statements.remove(&name);
        ensure!(
            self.statements.len() < STATEMENTS_MAX,
            Code::LimitExceeded.with(format!(
                "a connection may have {STATEMENTS_MAX} prepared statements"
            ))
        );
        let Ok([command]) = <[_; 1]>::try_from(command::parse(&query)?) else {
            bail!(Code::Syntax.with("only one statement can be prepared at a time"));
        };
        let parameters = self
            .interrupts
            .guard(self.backend.parameter_types(&command, &type_oids))
            .await?;
        self.statements.insert(
            name,
            Prepared {
                command,
                parameters,
                heading: Default::default(),
            }
            .into(),
        );
        self.writer.add(ParseComplete::new())
    }

    fn bind(&mut self, request: Bind) -> Result<()> {
        ensure!(
            !self
                .portals
                .get(&request.portal_name)
                .is_some_and(Portal::is_cursor),
            Code::DuplicateCursor.with("a cursor with this name is open already")
        );
        self.portals.remove(&request.portal_name);
        self.make_room_for_portal()?;
        let statement = self.statement(&request.statement_name)?;
        let values = parameters::decode(
            &statement.parameters,
            &request.parameters,
            &Formats(request.parameter_format_codes),
        )?;
        self.portals.insert(
            request.portal_name,
            Portal {
                statement,
                values,
                formats: Formats(request.result_column_format_codes),
                cursor: None,
            },
        );
        self.writer.add(BindComplete::new())
    }

    fn make_room_for_portal(&mut self) -> Result<()> {
        // A declared cursor stays until it is closed, since a client asks for rows until it gets none.
        self.portals.retain(|_, portal| {
            portal.is_cursor() || !portal.cursor.as_ref().is_some_and(Cursor::is_finished)
        });
        ensure!(
            self.portals.len() < PORTALS_MAX,
            Code::LimitExceeded.with(format!(
                "a connection may have {PORTALS_MAX} unfinished results"
            ))
        );
        Ok(())
    }

    async fn describe_statement(&mut self, name: &Name) -> Result<()> {
        let statement = self.statement(name)?;
        if let Command::Fetch(cursor, _) = &statement.command {
            let description =
                declared(&mut self.portals, cursor, Formats::default())?.description();
            self.writer.add(ParameterDescription::new(Vec::new()))?;
            return self.writer.add(description);
        }
        let columns = self
            .interrupts
            .guard(
                self.backend
                    .columns(&statement.command, &statement.parameters),
            )
            .await?;
        self.writer.add(ParameterDescription::new(
            statement.parameters.iter().map(|it| it.oid()).collect(),
        ))?;
        match columns {
            Some(columns) => self.writer.add(
                statement
                    .heading
                    .get_or_init(|| Heading::new(&columns, &statement.parameters))
                    .description(&Formats::default()),
            ),
            None => self.writer.add(NoData::new()),
        }
    }

    async fn describe_portal(&mut self, name: Name) -> Result<()> {
        let mut portal = self.take_portal(&name)?;
        match self.describe(&mut portal).await? {
            Some(description) => self.writer.add(description)?,
            None => self.writer.add(NoData::new())?,
        }
        self.portals.insert(name, portal);
        Ok(())
    }

    /// `None` if running the portal sends no rows.
    async fn describe(&mut self, portal: &mut Portal) -> Result<Option<RowDescription>> {
        Ok(match &portal.statement.command {
            Command::Copy(..) | Command::Declare(..) if portal.cursor.is_none() => None,
            Command::Fetch(name, _) => {
                Some(declared(&mut self.portals, name, portal.formats.clone())?.description())
            }
            _ => self.open(portal).await?.map(|cursor| cursor.description()),
        })
    }

    /// Starts it if it has rows. Such a statement changes nothing, so it may begin before the client asks for them.
    async fn open<'a>(&mut self, portal: &'a mut Portal) -> Result<Option<&'a mut Cursor>> {
        let Prepared {
            command,
            heading,
            parameters,
        } = &*portal.statement;
        if portal.cursor.is_none()
            && let Some(rows) = self
                .interrupts
                .guard(self.backend.rows(command, &portal.values))
                .await?
        {
            let current = Heading::new(&rows.columns, parameters);
            ensure!(
                *heading.get_or_init(|| current.clone()) == current,
                Code::ColumnsChanged
                    .with("the result has other columns than when the statement was prepared")
            );
            portal.cursor = Some(Cursor::new(rows, current, portal.formats.clone())?);
        }
        // A `FETCH` may have asked for other formats.
        if let Some(cursor) = &mut portal.cursor {
            cursor.set_formats(portal.formats.clone())?;
        }
        Ok(portal.cursor.as_mut())
    }

    async fn execute(&mut self, portal: &mut Portal, limit: Option<u64>) -> Result<()> {
        let statement = portal.statement.clone();
        let tag = match &statement.command {
            Command::Copy(_, format) => {
                self.open(portal).await?;
                let mut cursor = portal.cursor.take().context("a query has rows")?;
                format!(
                    "COPY {}",
                    self.interrupts
                        .guard(cursor.copy(format, &mut self.writer))
                        .await?
                )
            }
            Command::Declare(name, _) if portal.cursor.is_none() => self
                .declare(name, portal)
                .await
                .map(|()| "DECLARE CURSOR".into())?,
            Command::Fetch(name, count) => {
                let cursor = declared(&mut self.portals, name, portal.formats.clone())?;
                let sent = self
                    .interrupts
                    .guard(cursor.send(*count, &mut self.writer))
                    .await;
                // After an error, the next rows would hide that some are missing.
                format!(
                    "FETCH {}",
                    sent.inspect_err(|_| _ = self.portals.remove(&Some(name.clone())))?
                )
            }
            _ => return self.run_portal(portal, limit).await,
        };
        self.writer.add(CommandComplete::new(tag))
    }

    async fn declare(&mut self, name: &str, declaration: &Portal) -> Result<()> {
        let name = Some(name.to_owned());
        ensure!(
            self.backend.is_in_transaction,
            Code::NoTransaction.with("a cursor needs a transaction: use BEGIN")
        );
        ensure!(
            !self.portals.contains_key(&name),
            Code::DuplicateCursor.with("a cursor with this name is open already")
        );
        self.make_room_for_portal()?;
        let mut portal = Portal {
            statement: declaration.statement.clone(),
            values: declaration.values.clone(),
            formats: Formats::default(),
            cursor: None,
        };
        self.open(&mut portal).await?;
        self.portals.insert(name, portal);
        Ok(())
    }

    async fn run_portal(&mut self, portal: &mut Portal, limit: Option<u64>) -> Result<()> {
        if let Some(cursor) = self.open(portal).await? {
            let count = self
                .interrupts
                .guard(cursor.send(limit, &mut self.writer))
                .await?;
            return match cursor.is_finished() {
                true => self
                    .writer
                    .add(CommandComplete::new(format!("SELECT {count}"))),
                false => self.writer.add(PortalSuspended::new()),
            };
        }
        match &portal.statement.command {
            Command::Empty => return self.writer.add(EmptyQueryResponse::new()),
            Command::Deallocate(None) | Command::DiscardAll => {
                self.statements.retain(|name, _| name.is_none())
            }
            Command::Deallocate(name) => drop(self.statements.remove(name)),
            Command::Close(name @ Some(_)) => drop(self.take_portal(name)?),
            Command::Commit | Command::Rollback | Command::Close(None) => self.portals.clear(),
            _ => {}
        }
        // A change isn't interrupted, which would leave it half done.
        let Outcome { tag, notices } = self
            .backend
            .change(&portal.statement.command, &portal.values)
            .await?;
        notices
            .iter()
            .try_for_each(|it| self.writer.add_notice(it))?;
        self.writer.add(CommandComplete::new(tag))
    }

    fn statement(&self, name: &Name) -> Result<Arc<Prepared>> {
        Ok(self
            .statements
            .get(name)
            .cloned()
            .ok_or_else(|| Code::UnknownStatement.with("there is no such prepared statement"))?)
    }

    /// One that fails isn't put back.
    fn take_portal(&mut self, name: &Name) -> Result<Portal> {
        Ok(self
            .portals
            .remove(name)
            .ok_or_else(|| Code::UnknownPortal.with("there is no such portal"))?)
    }
}

/// The cursor that `FETCH` names, set to the formats that it asks for.
fn declared<'a>(
    portals: &'a mut HashMap<Name, Portal>,
    name: &str,
    formats: Formats,
) -> Result<&'a mut Cursor> {
    let cursor = portals
        .get_mut(&Some(name.into()))
        .and_then(|portal| portal.cursor.as_mut());
    let cursor =
        cursor.ok_or_else(|| Code::UnknownPortal.with(format!("there is no cursor {name}")))?;
    cursor.set_formats(formats)?;
    Ok(cursor)
}
