//! Asks the server whether a config will work, without changing anything.

use std::sync::Arc;
use std::time::Duration;

use klamm_connect::{ConfigError, Error, ErrorKind, Result, Sandbox, Settings, TaskContext};
use tokio::time::timeout;

use super::options::{Options, SnapshotMode};
use super::server::Server;
use super::{catalog, publication, slot};
use crate::postgres::connection::{VALIDATION_LOGIN_TIMEOUT, is_about_password};

/// Together with the login, this stays within the 20 s that the runtime allows.
const CHECKS_TIMEOUT: Duration = Duration::from_secs(13);

pub async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
    let options = match Options::new(settings) {
        Ok(options) => Arc::new(options),
        Err(error) => return vec![error],
    };
    let login = Server::connect(options, TaskContext::new("", sandbox.clone()));
    let mut server = match timeout(VALIDATION_LOGIN_TIMEOUT, login).await {
        Ok(Ok(server)) => server,
        Ok(Err(error)) if is_about_password(&error) => {
            return vec![ConfigError::new("database.password", error)];
        }
        Ok(Err(error)) => return vec![ConfigError::new("database.hostname", error)],
        Err(_) => return no_answer(VALIDATION_LOGIN_TIMEOUT),
    };
    let errors = timeout(CHECKS_TIMEOUT, check(&mut server)).await;
    errors.unwrap_or_else(|_| no_answer(CHECKS_TIMEOUT))
}

fn no_answer(limit: Duration) -> Vec<ConfigError> {
    let message = format!("the server hasn't answered within {} s", limit.as_secs());
    vec![ConfigError::new("database.hostname", message)]
}

async fn check(server: &mut Server) -> Vec<ConfigError> {
    let options = server.options.clone();
    let mut outcomes = Vec::new();
    if options.snapshot_mode != SnapshotMode::Never {
        outcomes.push(("database.user", may_read(server).await));
    }
    if options.streams() {
        outcomes.push(("database.hostname", logs_enough(server).await));
        outcomes.push(("database.user", server.session().await.map(drop)));
        outcomes.push(("slot.name", slot::state(server).await.map(drop)));
        outcomes.push(("publication.autocreate.mode", may_publish(server).await));
    }
    outcomes
        .into_iter()
        .filter_map(|(key, outcome)| Some(ConfigError::new(key, outcome.err()?)))
        .collect()
}

async fn may_read(server: &mut Server) -> Result<()> {
    let mut unreadable = Vec::new();
    for table in catalog::list(&mut server.connection).await? {
        if !table.is_readable && server.options.snapshots(&table.schema, &table.name)? {
            unreadable.push(table);
        }
    }
    let names = catalog::enumerate(unreadable.iter());
    names.map_or(Ok(()), |names| {
        Err(Error::fatal(format!(
            "the snapshot needs the right to SELECT all rows of {names}"
        )))
    })
}

async fn logs_enough(server: &mut Server) -> Result<()> {
    match server
        .connection
        .query("SHOW wal_level")
        .await?
        .first()
        .map(|row| row.text(0))
    {
        Some("logical") | None => Ok(()),
        Some(level) => Err(Error::fatal(format!(
            "the server's wal_level is {level}: run ALTER SYSTEM SET wal_level = logical, and restart the server"
        ))),
    }
}

/// Tries it in a transaction that is rolled back, since the rights that it takes differ between versions and hosters.
async fn may_publish(server: &mut Server) -> Result<()> {
    server
        .connection
        .query("BEGIN; SET LOCAL lock_timeout = '1s'")
        .await?;
    let outcome = publication::set_up(server).await;
    server.connection.query("ROLLBACK").await?;
    match outcome {
        Err(error) if error.kind() == ErrorKind::Retriable => Ok(()),
        outcome => outcome.map(drop),
    }
}
