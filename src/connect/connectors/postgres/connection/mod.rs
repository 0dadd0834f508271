//! A client of PostgreSQL for queries and for logical replication.
//!
//! All values and parameters are in PostgreSQL's text form. Dates are in ISO style, and the time zone is UTC.

mod error;
mod login;
mod pipeline;
mod row;
#[cfg(test)]
pub(super) mod tests;
mod wire;

use std::time::Duration;

use bytes::Bytes;
use klamm_connect::{Error, Result, Sandbox, TaskContext};
use postgres_protocol::message::frontend;

pub use error::SqlError;
pub use login::{Endpoint, SslMode, Tls, VALIDATION_LOGIN_TIMEOUT, is_about_password};
pub use pipeline::Pipeline;
pub use postgres_protocol::escape::{escape_identifier as identifier, escape_literal as literal};
pub use row::{Reader, Row};
use wire::{Wire, tag};

/// A session with a server. It can be used again after a statement has failed, but not after a call was cancelled,
/// unless that call says so.
pub struct Connection {
    wire: Wire,
    version: u32,
    /// Why it isn't encrypted, although the server has offered TLS.
    tls_failure: Option<Error>,
}

/// What a sequence of statements has returned.
#[derive(Debug, Default)]
pub struct Answer {
    /// The rows of all statements.
    pub rows: Vec<Row>,
    /// For each statement, how many rows it has returned or changed.
    pub counts: Vec<u64>,
}

impl Connection {
    /// Connects and logs in.
    pub async fn open(endpoint: &Endpoint, sandbox: &Sandbox) -> Result<Connection> {
        login::open(endpoint, sandbox, &[]).await
    }

    /// Like [`Connection::open`], and warns if `sslmode=prefer` has had to give up TLS.
    pub(super) async fn open_for_task(
        endpoint: &Endpoint,
        context: &TaskContext,
    ) -> Result<Connection> {
        let connection = Connection::open(endpoint, &context.sandbox).await?;
        if let Some(cause) = &connection.tls_failure {
            context.warn(&format!(
                "the connection isn't encrypted, which sslmode=require would forbid: {cause}"
            ));
        }
        Ok(connection)
    }

    /// A session that also takes the commands of logical replication, but no parameters and no [`Pipeline`].
    pub async fn open_for_replication(
        endpoint: &Endpoint,
        sandbox: &Sandbox,
    ) -> Result<Connection> {
        login::open(endpoint, sandbox, &[("replication", "database")]).await
    }

    /// The server's major version, such as 15.
    pub fn version(&self) -> u32 {
        self.version
    }

    /// Replaces [`Endpoint::timeout`].
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.wire.timeout = timeout;
    }

    /// Runs statements that are separated by semicolons, and returns the rows of all.
    pub async fn query(&mut self, sql: &str) -> Result<Vec<Row>, SqlError> {
        self.begin_query(sql)?;
        Ok(self.answer().await?.rows)
    }

    /// Runs one statement with values for `$1`, `$2` and so on.
    pub async fn query_with(
        &mut self,
        sql: &str,
        parameters: &[Option<&str>],
    ) -> Result<Vec<Row>, SqlError> {
        let mut pipeline = Pipeline::default();
        pipeline.prepare("", sql)?;
        pipeline.execute("", parameters.iter().copied())?;
        Ok(self.run(pipeline).await?.rows)
    }

    /// Runs the statements in one round trip, up to the first that fails. Unless a transaction is open, they are one.
    pub async fn run(&mut self, pipeline: Pipeline) -> Result<Answer, SqlError> {
        self.wire.outgoing().unsplit(pipeline.finish());
        self.answer().await
    }

    async fn answer(&mut self) -> Result<Answer, SqlError> {
        let mut answer = Answer::default();
        loop {
            match self.wire.receive().await? {
                (tag::DATA_ROW, body) => answer.rows.push(Row::parse_message(body)?),
                (tag::COMMAND_COMPLETE, body) => answer.counts.push(row_count(body)),
                (tag::ERROR, body) => {
                    let mut error = self.recover(body).await;
                    error.completed = answer.counts.len();
                    return Err(error);
                }
                (tag::READY, _) => return Ok(answer),
                _ => {}
            }
        }
    }

    /// Begins a query whose rows are read with [`Connection::next_row`], so that they needn't fit into memory.
    pub fn begin_query(&mut self, sql: &str) -> Result<(), SqlError> {
        frontend::query(sql, self.wire.outgoing()).map_err(SqlError::unsendable)
    }

    /// The next row of the query, or `None` once at its end.
    pub async fn next_row(&mut self) -> Result<Option<Row>, SqlError> {
        loop {
            match self.wire.receive().await? {
                (tag::DATA_ROW, body) => return Row::parse_message(body).map(Some),
                (tag::ERROR, body) => return Err(self.recover(body).await),
                (tag::READY, _) => return Ok(None),
                _ => {}
            }
        }
    }

    /// Runs `START_REPLICATION`. From then on, both sides only send copy data.
    pub async fn begin_copy(&mut self, command: &str) -> Result<(), SqlError> {
        self.begin_query(command)?;
        loop {
            match self.wire.receive().await? {
                (tag::COPY_BOTH, _) => return Ok(()),
                (tag::ERROR, body) => return Err(self.recover(body).await),
                _ => {}
            }
        }
    }

    /// The next copy data, if it has already arrived.
    pub fn buffered_copy_data(&mut self) -> Result<Option<Bytes>, SqlError> {
        while let Some(message) = self.wire.buffered()? {
            match message {
                (tag::COPY_DATA, body) => return Ok(Some(body)),
                (tag::ERROR, body) => return Err(SqlError::parse(body)),
                (tag::COPY_DONE | tag::COMMAND_COMPLETE, _) => {
                    return Err(SqlError::disconnected(
                        "the server has ended the replication",
                    ));
                }
                _ => {}
            }
        }
        Ok(None)
    }

    /// Queues copy data, which [`Connection::exchange`] sends.
    pub fn queue_copy_data(&mut self, data: &[u8]) -> Result<(), SqlError> {
        let message = frontend::CopyData::new(data).map_err(SqlError::unsendable)?;
        message.write(self.wire.outgoing());
        Ok(())
    }

    /// Sends what is queued, and waits until more has arrived. It may be cancelled.
    pub async fn exchange(&mut self) -> Result<(), SqlError> {
        self.wire.exchange().await
    }

    /// Reads the rest of a failed request's answer. If the server closes the connection instead, its error says why.
    async fn recover(&mut self, error: Bytes) -> SqlError {
        while !matches!(self.wire.receive().await, Ok((tag::READY, _)) | Err(_)) {}
        SqlError::parse(error)
    }
}

/// The number at the end of a tag such as `INSERT 0 5`.
fn row_count(body: Bytes) -> u64 {
    let tag = Reader::new(body).string().unwrap_or_default();
    let count = tag.rsplit(' ').next().and_then(|count| count.parse().ok());
    count.unwrap_or(0)
}
