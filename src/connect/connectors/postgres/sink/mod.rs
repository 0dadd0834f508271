//! The PostgreSQL sink: writes each record to a table exactly once.
//!
//! The `Planner` turns each record into one statement with parameters. A batch of them is sent in one round trip and
//! in the order of the records, in a transaction that also advances the `Offsets`.

mod copies;
mod debezium;
mod fields;
mod keys;
mod layouts;
mod names;
mod offsets;
mod placeholder;
mod plan;
mod spelling;
mod statement;
mod suspects;
mod table;
#[cfg(test)]
mod tests;
mod text;
mod time;
mod transaction;
mod types;
mod url;
mod widening;

use std::collections::BTreeSet;

use klamm_connect::{
    ConfigError, Connector, Error, ErrorKind, Plugin, Positions, Record, Result, Sandbox, Settings,
    Sink, TaskContext, TopicPartition, Warnings, async_trait,
};

use super::connection::{Connection, SqlError, VALIDATION_LOGIN_TIMEOUT, is_about_password};
use super::markers::LayoutMark;
pub(super) use copies::Copies;
pub use debezium::DEBEZIUM_SINK;
use keys::Options;
use layouts::Layouts;
use offsets::Offsets;
use plan::{Batch, Planner, Turn};
use suspects::Suspects;
use transaction::{Constraints, Refusal};

/// Takes the configs of Confluent's JDBC sink, if their URL is one of PostgreSQL.
pub static SINK: Connector = Connector::sink::<PostgresSink>(Plugin::new(
    "io.confluent.connect.jdbc.JdbcSinkConnector",
    keys::KEYS,
));

struct PostgresSink {
    context: TaskContext,
    options: Options,
    connection: Connection,
    offsets: Offsets,
    following: Following,
    has_warned_of_missing_rows: bool,
}

/// How the transaction of a batch has ended.
enum Attempt {
    Committed,
    /// By a deferred constraint.
    Violated(SqlError),
    /// Another task has changed a table, so the batch has to be planned again.
    Outdated,
}

/// Whether the sink follows the migrations of marked records.
enum Following {
    No,
    /// It hasn't had such a record yet.
    Undecided,
    Yes(Layouts),
}

impl PostgresSink {
    /// Most sinks never need the table of layouts, and some may not create it.
    async fn prepare_layouts(&mut self, records: &[Record]) -> Result<()> {
        if matches!(self.following, Following::Undecided)
            && records
                .iter()
                .any(|record| LayoutMark::text_in(record).is_some())
        {
            self.following =
                match Layouts::new(&mut self.connection, &self.options.offsets_table).await {
                    Ok(layouts) => Following::Yes(layouts),
                    Err(error) if error.kind() == ErrorKind::Retriable => return Err(error),
                    Err(error) => {
                        self.context.warn(&format!(
                            "columns won't be renamed or dropped with those of the source: {error}"
                        ));
                        Following::No
                    }
                };
        }
        Ok(())
    }

    /// Writes the first records, and returns how many.
    async fn put_batch(&mut self, records: &[Record]) -> Result<usize> {
        let layouts = match &self.following {
            Following::Yes(layouts) => Some(layouts),
            _ => None,
        };
        let mut planner = Planner::new(&self.options, &self.offsets, layouts);
        let (mut positions, mut count) = (Positions::new(), 0);
        while let Some(record) = records.get(count).filter(|_| !planner.is_full()) {
            match planner.add(record, &mut self.connection).await {
                Ok(Turn::NextBatch) => break,
                Ok(Turn::Taken) => {}
                Err(error) if error.kind() == ErrorKind::Data => {
                    self.context.reject(record, error).await?;
                }
                Err(error) => return Err(error),
            }
            count += 1;
            if let Some(origin) = &record.origin {
                positions.insert(origin.partition.clone(), origin.offset + 1);
            }
        }
        match self.commit(&planner.finish(), &positions).await? {
            Attempt::Outdated => Ok(0),
            _ => Ok(count),
        }
    }

    /// A deferred constraint fails only at the end. Then the batch is written again, without the changes that are to blame.
    async fn commit(&mut self, batch: &Batch<'_>, positions: &Positions) -> Result<Attempt> {
        let (mut rejected, mut suspects) = (BTreeSet::new(), Suspects::default());
        loop {
            let violation = match self.try_to_commit(batch, &rejected, positions).await? {
                Attempt::Violated(violation) => violation,
                attempt => return Ok(attempt),
            };
            let culprits =
                (suspects.blame(&mut self.connection, batch, &rejected, &violation)).await?;
            if culprits.is_empty() {
                let error = self.explain(Refusal::Database(violation));
                return Err(Error::fatal(format!(
                    "no single record of a batch is to blame for a violation; batch.size=1 checks each by itself: {error}"
                )));
            }
            for (index, error) in culprits {
                let error = self.explain(Refusal::Database(error));
                self.context
                    .reject(batch.changes[index].record, error)
                    .await?;
                rejected.insert(index);
            }
        }
    }

    async fn try_to_commit(
        &mut self,
        batch: &Batch<'_>,
        rejected: &BTreeSet<usize>,
        positions: &Positions,
    ) -> Result<Attempt> {
        transaction::begin(&mut self.connection, Constraints::AsDeclared).await?;
        let holds = if self.context.tasks > 1 {
            &batch.holds[..]
        } else {
            &[]
        };
        if !holds.is_empty() && self.connection.query(&holds.join("; ")).await?.len() < holds.len()
        {
            self.connection.query("ROLLBACK").await?;
            return Ok(Attempt::Outdated);
        }
        self.offsets
            .advance(&mut self.connection, positions)
            .await?;
        let outcome = transaction::apply(&mut self.connection, batch, rejected).await?;
        if !outcome.refused.is_empty()
            && let Some(violation) = transaction::check(&mut self.connection).await?
        {
            return Ok(Attempt::Violated(violation));
        }
        // Before the commit, so that a crash can't lose a dead letter.
        for (index, refusal) in outcome.refused {
            let record = batch.changes[index].record;
            self.context.reject(record, self.explain(refusal)).await?;
            transaction::keep_alive(&mut self.connection).await?;
        }
        let violation = transaction::commit(&mut self.connection).await?;
        if violation.is_none() {
            self.offsets.committed(positions, !batch.changes.is_empty());
            self.warn_of_missing_rows(outcome.missed);
        }
        Ok(violation.map_or(Attempt::Committed, Attempt::Violated))
    }

    fn explain(&self, refusal: Refusal) -> Error {
        match refusal {
            Refusal::Database(error) if self.options.hides_values => Error::data(format!(
                "PostgreSQL refuses the row (SQLSTATE {})",
                error.state
            )),
            Refusal::Database(error) => Error::data(error),
            Refusal::NoRow => placeholder::unavailable("the table has no row with this key"),
        }
    }

    fn warn_of_missing_rows(&mut self, missed: Option<&Record>) {
        if let Some(record) = missed.filter(|_| !self.has_warned_of_missing_rows) {
            self.has_warned_of_missing_rows = true;
            self.context.warn(&format!(
                "insert.mode is update, so records of {} whose key has no row are skipped",
                record.topic
            ));
        }
    }
}

#[async_trait]
impl Sink for PostgresSink {
    async fn start(settings: &Settings, context: TaskContext) -> Result<PostgresSink> {
        let (mut options, reporter) = (Options::new(settings)?, context.clone());
        options.warnings = Warnings::new(move |message| reporter.warn(message));
        let mut connection = Connection::open_for_task(&options.endpoint, &context).await?;
        options.locale.complete(&mut connection).await?;
        let table = &options.offsets_table;
        Ok(PostgresSink {
            offsets: Offsets::new(&mut connection, table, &context.connector).await?,
            following: if options.follows_migrations() {
                Following::Undecided
            } else {
                Following::No
            },
            context,
            options,
            connection,
            has_warned_of_missing_rows: false,
        })
    }

    async fn open(&mut self, partitions: &[TopicPartition]) -> Result<Positions> {
        self.offsets.claim(&mut self.connection, partitions).await
    }

    async fn put(&mut self, records: Vec<Record>) -> Result<()> {
        self.prepare_layouts(&records).await?;
        let mut rest = &records[..];
        while !rest.is_empty() {
            let count = self
                .put_batch(&rest[..rest.len().min(self.options.batch_size)])
                .await?;
            rest = &rest[count..];
        }
        Ok(())
    }

    /// Stores the progress past records that were filtered out, which a successor would otherwise read again.
    async fn flush(&mut self, positions: &mut Positions) -> Result<()> {
        match self.offsets.not_stored(positions) {
            changed if changed.is_empty() => Ok(()),
            changed => self.commit(&Batch::default(), &changed).await.map(drop),
        }
    }

    async fn close(&mut self, partitions: &[TopicPartition]) -> Result<()> {
        self.offsets.release(partitions);
        Ok(())
    }

    /// A database that is down or hangs is no error, since the task waits for it.
    async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        let mut options = match Options::new(settings) {
            Ok(options) => options,
            Err(error) => return vec![error],
        };
        options.endpoint.timeout = VALIDATION_LOGIN_TIMEOUT;
        let login = Connection::open(&options.endpoint, sandbox).await;
        let error = login.err().filter(is_about_password);
        Vec::from_iter(error.map(|error| ConfigError::new("connection.password", error)))
    }

    async fn forget_offsets(
        settings: &Settings,
        partitions: Option<&[TopicPartition]>,
        context: TaskContext,
    ) -> Result<()> {
        let mut sink = PostgresSink::start(settings, context).await?;
        sink.offsets.forget(&mut sink.connection, partitions).await
    }
}
