//! Runs a [`Batch`] in a transaction, without the rows that the database refuses.

use std::collections::BTreeSet;

use klamm_connect::{Error, Record, Result};

use super::keys::InsertMode;
use super::plan::{Action, Batch};
use crate::postgres::connection::{Connection, Pipeline, SqlError};

/// A task that hangs in a transaction holds up its successor until the server ends it, after the first timeout. The
/// commit has to be durable, since the group's offsets follow it. The other settings decide how text is read.
const BEGIN: &str = "
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL idle_in_transaction_session_timeout = '20s';
    SET LOCAL lock_timeout = '60s';
    SELECT set_config(name, value, true) FROM (VALUES
        ('TimeZone', 'UTC'), ('timezone_abbreviations', 'Default'), ('IntervalStyle', 'postgres'), ('array_nulls', 'on')
    ) AS wanted (name, value) WHERE current_setting(name) <> value;
    SELECT set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off'";
const CHECK: &str = "SET CONSTRAINTS ALL IMMEDIATE";

/// How many changes follow a refused one in the next attempt. The number doubles with each success, so that a batch
/// with many bad rows isn't sent again for each.
const WINDOW_AFTER_REFUSAL: usize = 16;

/// Besides invalid values and violated constraints: a view's check option, a limit such as that of an index's rows, an
/// exception of a trigger, and the syntax error that some types report for their text.
const REFUSALS: &[&str] = &["44", "54", "P0", "42601"];

/// When constraints are checked.
#[derive(Clone, Copy, PartialEq)]
pub enum Constraints {
    AsDeclared,
    Immediate,
}

pub enum Refusal {
    Database(SqlError),
    /// An [`Action::Patch`] has found no row.
    NoRow,
}

#[derive(Default)]
pub struct Outcome<'r> {
    /// With their indices in [`Batch::changes`].
    pub refused: Vec<(usize, Refusal)>,
    /// An update that has found no row.
    pub missed: Option<&'r Record>,
}

/// Whether the row is to blame, and not the connection, the config or the table.
pub fn is_refusal(error: &SqlError) -> bool {
    error.is_data() || REFUSALS.iter().any(|it| error.state.starts_with(it))
}

pub async fn begin(connection: &mut Connection, constraints: Constraints) -> Result<()> {
    connection.query(BEGIN).await?;
    if constraints == Constraints::Immediate {
        connection.query(CHECK).await?;
    }
    Ok(())
}

/// Shows the server that the task doesn't hang.
pub async fn keep_alive(connection: &mut Connection) -> Result<()> {
    Ok(connection.query("SELECT").await.map(drop)?)
}

/// Checks the deferred constraints. If one is violated, it rolls back and returns the server's error.
pub async fn check(connection: &mut Connection) -> Result<Option<SqlError>> {
    end(connection, CHECK).await
}

/// Like [`check`], but commits.
pub async fn commit(connection: &mut Connection) -> Result<Option<SqlError>> {
    end(connection, "COMMIT").await
}

async fn end(connection: &mut Connection, sql: &str) -> Result<Option<SqlError>> {
    match connection.query(sql).await {
        Ok(_) => Ok(None),
        Err(error) if is_refusal(&error) => {
            connection.query("ROLLBACK").await?;
            Ok(Some(error))
        }
        Err(error) => Err(error.into()),
    }
}

/// Makes the changes in their order, except those with the indices `left_out`. If none is refused, that takes one round trip.
pub async fn apply<'r>(
    connection: &mut Connection,
    batch: &Batch<'r>,
    left_out: &BTreeSet<usize>,
) -> Result<Outcome<'r>> {
    let indices = Vec::from_iter((0..batch.changes.len()).filter(|it| !left_out.contains(it)));
    let mut outcome = Outcome::default();
    let (mut rest, mut window) = (&indices[..], indices.len());
    while !rest.is_empty() {
        let attempt = &rest[..window.min(rest.len())];
        match connection.run(pipeline(batch, attempt)?).await {
            Ok(answer) => {
                let counts = attempt.iter().zip(answer.counts.into_iter().skip(1));
                for (&index, _) in counts.filter(|(_, count)| *count == 0) {
                    outcome.note_no_row(batch, index);
                }
                (rest, window) = (&rest[attempt.len()..], attempt.len() * 2);
            }
            Err(error) if is_refusal(&error) && (1..=attempt.len()).contains(&error.completed) => {
                connection
                    .query("ROLLBACK TO attempt; RELEASE attempt")
                    .await?;
                // The changes before the refused one have been undone too. They are made again first.
                window = error.completed - 1;
                if window == 0 {
                    outcome.refused.push((rest[0], Refusal::Database(error)));
                    (rest, window) = (&rest[1..], WINDOW_AFTER_REFUSAL);
                }
            }
            Err(error) => {
                let failed = &batch.changes[attempt[error.completed.clamp(1, attempt.len()) - 1]];
                let context = format!("can't write a record of {}", failed.record.topic);
                return Err(Error::from(error).context(context));
            }
        }
    }
    Ok(outcome)
}

impl<'r> Outcome<'r> {
    fn note_no_row(&mut self, batch: &Batch<'r>, index: usize) {
        let change = &batch.changes[index];
        match batch.statements[change.statement].0 {
            Action::Patch => self.refused.push((index, Refusal::NoRow)),
            Action::Write(InsertMode::Update) => self.missed = Some(change.record),
            _ => {}
        }
    }
}

/// A savepoint, the changes, and its release. Nothing relies on what an earlier transaction has prepared, so a pooler may
/// give each one another session.
fn pipeline(batch: &Batch<'_>, indices: &[usize]) -> Result<Pipeline, SqlError> {
    let mut pipeline = Pipeline::default();
    let command = |pipeline: &mut Pipeline, sql| {
        pipeline.prepare("", sql)?;
        pipeline.execute("", None::<Option<&str>>)
    };
    command(&mut pipeline, "SAVEPOINT attempt")?;
    let mut names = vec![String::new(); batch.statements.len()];
    for change in indices.iter().map(|&index| &batch.changes[index]) {
        let name = &mut names[change.statement];
        if name.is_empty() {
            *name = format!("klamm_{}", change.statement);
            pipeline.prepare(name, &batch.statements[change.statement].1)?;
        }
        pipeline.execute(name, change.parameters.iter().map(Option::as_ref))?;
    }
    command(&mut pipeline, "RELEASE attempt")?;
    Ok(pipeline)
}
