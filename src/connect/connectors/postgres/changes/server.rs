//! [`Server`]: a task's session for queries, and what the task tells and asks the server at intervals.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use klamm_connect::{Error, Result, TaskContext};
use tokio::time::{Interval, MissedTickBehavior, interval};

use super::offset::Lsn;
use super::options::Options;
use super::revision::Revision;
use super::{now_ns, pgoutput};
use crate::postgres::connection::{Connection, literal};

const VERSION_MIN: u32 = 12;

/// Fixes the text form of values, and lifts the limits that a role may have for applications. With `row_security` off, a
/// query fails if a policy would hide rows. Compiling a query of the catalog would take longer than running it.
const SETTINGS: &str = "
    SELECT set_config(name, value, false) FROM pg_settings JOIN (VALUES
        ('IntervalStyle', 'postgres'), ('bytea_output', 'hex'), ('extra_float_digits', '3'), ('row_security', 'off'), ('jit', 'off'),
        ('standard_conforming_strings', 'on'), ('statement_timeout', '0'), ('transaction_timeout', '0'),
        ('idle_in_transaction_session_timeout', '0'), ('idle_session_timeout', '0')
    ) AS wanted (name, value) USING (name)";

/// The end of the log, also on a standby.
pub const LOG_END: &str =
    "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END";

pub struct Server {
    pub options: Arc<Options>,
    pub context: TaskContext,
    pub connection: Connection,
    /// Ticks at the status interval.
    pub ticks: Interval,
    /// The publication's revision and the digest of all tables' names, as of the last check of the publication.
    pub checked: Option<(Revision, String)>,
    /// Whether the connector copies tables again after their migrations.
    pub copies: bool,
    /// The position of the last committed offset.
    committed: Arc<AtomicU64>,
}

impl Server {
    pub async fn connect(options: Arc<Options>, context: TaskContext) -> Result<Server> {
        let mut connection = Connection::open_for_task(&options.endpoint, &context).await?;
        if connection.version() < VERSION_MIN {
            return Err(Error::fatal(format!(
                "PostgreSQL {VERSION_MIN} or later is needed, not {}",
                connection.version()
            )));
        }
        connection.query(SETTINGS).await?;
        Ok(Server {
            ticks: ticks(options.status_interval),
            options,
            context,
            connection,
            checked: None,
            copies: false,
            committed: Arc::default(),
        })
    }

    /// Another session, for a snapshot or a stream. It takes replication commands, unless changes aren't read at all.
    pub async fn session(&self) -> Result<Connection> {
        let (endpoint, sandbox) = (&self.options.endpoint, &self.context.sandbox);
        let mut connection = match self.options.streams() {
            true => Connection::open_for_replication(endpoint, sandbox).await?,
            false => Connection::open(endpoint, sandbox).await?,
        };
        connection.query(SETTINGS).await?;
        Ok(connection)
    }

    /// To be called once an offset with this position is committed.
    pub fn confirmation(&self, lsn: Lsn) -> impl FnOnce() + Send + 'static {
        let committed = self.committed.clone();
        move || _ = committed.fetch_max(lsn.0, Ordering::Relaxed)
    }

    /// Lets the slot advance to the last committed offset. The server ignores position 0.
    pub fn status_update(&self, wants_reply: bool) -> Vec<u8> {
        let committed = Lsn(self.committed.load(Ordering::Relaxed));
        pgoutput::status_update(committed, now_ns() / 1000, wants_reply)
    }

    /// Sets the gauges: how much of the log is yet to be read, and how much the server keeps for the slot.
    pub async fn measure(&mut self, read: Lsn) -> Result<()> {
        let slot = literal(&self.options.slot);
        let sql = format!(
            "SELECT ({LOG_END}) - '{read}', ({LOG_END}) - restart_lsn FROM pg_replication_slots WHERE slot_name = {slot}"
        );
        for row in self.connection.query(&sql).await? {
            self.context
                .gauge("lag_bytes", row.parse(0).unwrap_or(0).max(0));
            self.context
                .gauge("retained_wal_bytes", row.parse(1).unwrap_or(0).max(0));
        }
        // Otherwise a server that is slower than the interval would leave no time for anything else.
        self.ticks.reset();
        Ok(())
    }

    /// Waits for work in another session that may take any time, for as long as the server answers in this one.
    pub async fn watch<T>(
        &mut self,
        read: Option<Lsn>,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                outcome = &mut work => return outcome,
                _ = self.ticks.tick() => {}
            }
            match read {
                Some(read) => self.measure(read).await?,
                None => drop(self.connection.query("SELECT").await?),
            }
        }
    }
}

/// The first tick is at once.
pub fn ticks(period: Duration) -> Interval {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}
