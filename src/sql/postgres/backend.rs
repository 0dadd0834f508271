//! [`Backend`]: carries out the commands of one client.

use anyhow::{Result, bail, ensure};
use datafusion::sql::sqlparser::ast::{self, Expr};
use indicatif::ProgressBar;
use klamm_sql_language::{Emit, Kind, Select, Statement};
use klamm_sql_postgres_values::PgType;
use klamm_sql_session::{Answer, Columns, Query, Rows, Session, known_columns};
use tokio::sync::OwnedSemaphorePermit;

use super::catalog::CatalogQuery;
use super::command::{Command, Modes, QueryText};
use super::errors::Code;
use super::parameters::{self, Inference};
use super::variables::{ISOLATION, READ_ONLY, REPEATABLE_READ, Variables};
use super::{catalog, dialect};

pub struct Backend {
    session: Session,
    pub variables: Variables,
    pub is_in_transaction: bool,
    /// It counts towards the limit on connections.
    _place: OwnedSemaphorePermit,
}

/// What a command without rows has done.
pub struct Outcome {
    pub tag: String,
    pub notices: Vec<String>,
}

/// A query in DataFusion's dialect.
enum Translated {
    OfTopics(Select),
    OfCatalog(CatalogQuery),
}

impl Backend {
    pub fn new(session: Session, variables: Variables, place: OwnedSemaphorePermit) -> Backend {
        Backend {
            session,
            variables,
            is_in_transaction: false,
            _place: place,
        }
    }

    /// Completes the types that the client has given.
    pub async fn parameter_types(&self, command: &Command, given: &[u32]) -> Result<Vec<PgType>> {
        let mut inference = Inference::new(given)?;
        if let Some(query) = command.query() {
            let mut syntax = (*query.syntax).clone();
            inference.add_syntax(&mut syntax);
            match command {
                _ if inference.is_complete() => {}
                Command::Insert(target, _) => {
                    inference.add_columns(&mut syntax, &known_columns(&self.session, target).await?)
                }
                // Some queries can only be planned with their values. Any other error shows when the query runs.
                _ => _ = self.infer_from_plan(&mut inference, query, syntax).await,
            }
        }
        Ok(inference.finish())
    }

    async fn infer_from_plan(
        &self,
        inference: &mut Inference,
        query: &QueryText,
        syntax: ast::Statement,
    ) -> Result<()> {
        match self.translate(query, syntax)? {
            Translated::OfTopics(select) => {
                let query = Query::new(&self.session, &select).await?;
                inference.add_plan(&query.outline().await?.1, &query.local_times()?);
            }
            Translated::OfCatalog(query) => {
                inference.add_plan(&query.outline().await?, &Default::default())
            }
        }
        Ok(())
    }

    /// `None` if the command has no rows.
    pub async fn columns(
        &self,
        command: &Command,
        parameters: &[PgType],
    ) -> Result<Option<Columns>> {
        let nulls = Vec::from_iter(parameters.iter().map(|it| parameters::null(*it)));
        if let Command::Query(
            query @ QueryText {
                emit: Emit::Once, ..
            },
        ) = command
            && let Translated::OfTopics(select) = self.bind(query, &nulls)?
        {
            return Ok(Some(
                Query::new(&self.session, &select).await?.columns().await?,
            ));
        }
        if let Command::Copy(..) | Command::Declare(..) = command {
            return Ok(None);
        }
        Ok(self.rows(command, &nulls).await?.map(|it| it.columns))
    }

    /// Starts a command that has rows. For any other it does nothing.
    pub async fn rows(&self, command: &Command, parameters: &[Expr]) -> Result<Option<Rows>> {
        let answer = match command {
            Command::Query(query) | Command::Copy(query, _) | Command::Declare(_, query) => {
                match self.bind(query, parameters)? {
                    Translated::OfTopics(select) => {
                        self.run(&Statement::Select(select, query.emit)).await?
                    }
                    Translated::OfCatalog(query) => {
                        if let Some(view) = &self.session.view {
                            view.start(&self.session.cluster).await?;
                        }
                        Answer::Rows(query.run(&self.session).await?)
                    }
                }
            }
            Command::Own(statement) if tag_of_change(statement).is_none() => {
                self.run(statement).await?
            }
            Command::Show(name) => self
                .variables
                .get(name)
                .map(|(name, value)| Answer::Text(name, value.into()))?,
            _ => return Ok(None),
        };
        match answer {
            Answer::Rows(mut rows) => {
                if rows.are_endless && self.variables.get("application_name")?.1 == "psql" {
                    rows.notices.push(
                        "psql shows rows only when a query ends: use EMIT CHANGES LIMIT 10, or \
                         klamm sql"
                            .into(),
                    );
                }
                Ok(Some(rows))
            }
            Answer::Text(column, text) => Rows::of_text(column, text).map(Some),
            Answer::Done(_) | Answer::Written(..) => Ok(None),
        }
    }

    /// Carries out a command that has no rows.
    pub async fn change(&mut self, command: &Command, parameters: &[Expr]) -> Result<Outcome> {
        let tag = match command {
            Command::Own(statement) => return self.change_cluster(statement).await,
            Command::Insert(target, values) => match self.bind(values, parameters)? {
                Translated::OfTopics(values) => {
                    return self
                        .change_cluster(&Statement::InsertValues(target.clone(), values))
                        .await;
                }
                Translated::OfCatalog(_) => bail!("INSERT can't read system tables"),
            },
            Command::Begin(modes) => {
                self.set_modes(modes, true)?;
                self.variables.begin()?;
                self.is_in_transaction = true;
                "BEGIN"
            }
            Command::SetModes { modes, is_local } => {
                self.set_modes(modes, *is_local).map(|()| "SET")?
            }
            Command::Close(None) => "CLOSE CURSOR ALL",
            Command::Close(_) => "CLOSE CURSOR",
            Command::Commit => {
                self.variables.commit();
                self.is_in_transaction = false;
                "COMMIT"
            }
            Command::Rollback => {
                self.variables.roll_back();
                self.is_in_transaction = false;
                "ROLLBACK"
            }
            Command::Savepoint(name) => {
                self.variables.add_savepoint(name);
                "SAVEPOINT"
            }
            Command::Release(name) => self.variables.release(name).map(|()| "RELEASE")?,
            Command::RollbackTo(name) => self.variables.roll_back_to(name).map(|()| "ROLLBACK")?,
            Command::Set {
                name,
                value,
                is_local,
            } => self
                .variables
                .set(name, value.as_deref(), *is_local)
                .map(|()| "SET")?,
            Command::ResetAll => {
                self.variables.reset();
                "RESET"
            }
            Command::DiscardAll => {
                self.variables.reset();
                "DISCARD ALL"
            }
            Command::Deallocate(None) => "DEALLOCATE ALL",
            Command::Deallocate(_) => "DEALLOCATE",
            Command::Ignored(tag) => tag,
            Command::Empty
            | Command::Query(_)
            | Command::Show(_)
            | Command::Copy(..)
            | Command::Declare(..)
            | Command::Fetch(..) => "",
        };
        self.follow_isolation()?;
        Ok(Outcome {
            tag: tag.into(),
            notices: Vec::new(),
        })
    }

    /// Outside of `BEGIN`, a script or the messages up to a Sync are one transaction.
    pub fn end_exchange(&mut self, has_failed: bool) {
        match (self.is_in_transaction, has_failed) {
            (true, _) => {}
            (false, true) => self.variables.roll_back(),
            (false, false) => self.variables.commit(),
        }
    }

    fn follow_isolation(&mut self) -> Result<()> {
        let is_repeatable = self.variables.get(ISOLATION)?.1 == REPEATABLE_READ;
        let has_started = self
            .session
            .view
            .as_ref()
            .is_some_and(|view| view.has_started());
        if self.is_in_transaction && has_started && !is_repeatable {
            self.variables.set(ISOLATION, Some(REPEATABLE_READ), true)?;
            bail!(
                Code::InTransaction
                    .with("the isolation level can't change after a transaction's first query")
            );
        }
        let view = self.session.view.take();
        self.session.view =
            (self.is_in_transaction && is_repeatable).then(|| view.unwrap_or_default());
        Ok(())
    }

    fn set_modes(&mut self, modes: &Modes, is_local: bool) -> Result<()> {
        let prefix = if is_local { "" } else { "default_" };
        modes.iter().try_for_each(|(name, value)| {
            self.variables
                .set(&format!("{prefix}{name}"), Some(value), is_local)
        })
    }

    async fn change_cluster(&self, statement: &Statement) -> Result<Outcome> {
        let tag = tag_of_change(statement).unwrap_or_default();
        ensure!(
            self.variables.get(READ_ONLY)?.1 == "off",
            Code::ReadOnly.with(format!("{tag} isn't allowed in a read-only transaction"))
        );
        ensure!(
            !self.is_in_transaction,
            Code::InTransaction.with(format!(
                "{tag} can't be rolled back, so it can't run in a transaction: turn autocommit on"
            ))
        );
        let has_expressions = matches!(
            statement,
            Statement::Create(_) | Statement::InsertSelect(_) | Statement::InsertValues(..)
        );
        ensure!(
            !has_expressions || self.variables.zone().is_none(),
            Code::NotSupported.with(format!(
                "{tag} reads times in UTC: first SET TIME ZONE 'UTC'"
            ))
        );
        let (tag, notices) = match self.run(statement).await? {
            Answer::Written(count, messages) => (format!("{tag} 0 {count}"), messages),
            Answer::Done(messages) => (tag.into(), messages),
            Answer::Rows(_) | Answer::Text(..) => unreachable!("a change has no rows"),
        };
        Ok(Outcome { tag, notices })
    }

    async fn run(&self, statement: &Statement) -> Result<Answer> {
        self.session.run(statement, &ProgressBar::hidden()).await
    }

    fn bind(&self, query: &QueryText, values: &[Expr]) -> Result<Translated> {
        let mut syntax = (*query.syntax).clone();
        parameters::insert(&mut syntax, values)?;
        self.translate(query, syntax)
    }

    fn translate(&self, query: &QueryText, mut syntax: ast::Statement) -> Result<Translated> {
        dialect::name_columns(&mut syntax);
        if catalog::is_read_by(&syntax) {
            ensure!(
                query.emit == Emit::Once,
                "EMIT CHANGES can only follow topics"
            );
            return CatalogQuery::new(syntax, &self.variables).map(Translated::OfCatalog);
        }
        dialect::translate(&mut syntax, &self.variables)?;
        let mut select = Select::new(&query.text, syntax)?;
        select.zone = self.variables.zone().map(String::from);
        Ok(Translated::OfTopics(select))
    }
}

/// `None` if it only reads.
fn tag_of_change(statement: &Statement) -> Option<&'static str> {
    match statement {
        Statement::Create(it) if it.kind == Kind::Table => Some("CREATE TABLE"),
        Statement::Create(_) => Some("CREATE STREAM"),
        Statement::InsertSelect(_) => Some("CREATE QUERY"),
        Statement::InsertValues(..) => Some("INSERT"),
        Statement::Pause(_) => Some("PAUSE QUERY"),
        Statement::Resume(_) => Some("RESUME QUERY"),
        Statement::Alter(..) => Some("ALTER QUERY"),
        Statement::Drop { .. } => Some("DROP QUERY"),
        Statement::Select(..)
        | Statement::Describe(_)
        | Statement::ShowTables
        | Statement::ShowQueries
        | Statement::ShowCreate(_)
        | Statement::ExplainCreate(_) => None,
    }
}
