//! Says what has become of the tables that the publication no longer has.

use klamm_connect::{Error, Result};

use super::super::catalog::{self, Listed};
use super::super::events::Events;
use super::super::options::Options;
use super::super::published::Published;
use super::super::server::Server;
use super::tracked::{Duty, Presence, Tracked};
use crate::postgres::connection::identifier;

enum Fate {
    /// Nothing is left that a copy could differ from.
    Ended(String),
    /// The topic differs from a table.
    Differs(String),
    /// The table's changes are no longer read at all.
    Unread(String),
}

/// Reports the tables that have been gone since the previous call.
pub async fn report_absences(server: &mut Server, events: &mut Events) -> Result<()> {
    let mut gone = Vec::new();
    for (index, tracked) in events.migrations.tables.iter_mut().enumerate() {
        match tracked.presence {
            Presence::JustGone => tracked.presence = Presence::Gone,
            Presence::Gone => {
                tracked.presence = Presence::Reported;
                gone.push(index);
            }
            Presence::Present | Presence::Unreadable | Presence::Reported => {}
        }
    }
    if gone.is_empty() {
        return Ok(());
    }
    let tables = catalog::list(&mut server.connection).await?;
    let published = Published::read(&mut server.connection, &server.options).await?;
    for index in gone {
        let tracked = &events.migrations.tables[index];
        match (
            fate(tracked, &tables, &published, &server.options)?,
            &tracked.duty,
        ) {
            (Fate::Ended(news), _) => log::info!("{news}"),
            (Fate::Unread(problem), Duty::Copy(_)) => return Err(Error::fatal(problem)),
            (Fate::Unread(problem) | Fate::Differs(problem), _) => events.differ(problem)?,
        }
    }
    Ok(())
}

fn fate(
    tracked: &Tracked,
    tables: &[Listed],
    published: &Published,
    options: &Options,
) -> Result<Fate> {
    let (name, oid) = (tracked.full_name(), tracked.fingerprint.oid);
    let is_captured = |table: &Listed| options.captures(&table.schema, &table.name);
    let Some(named) = tables.iter().find(|table| tracked.is_name_of(table)) else {
        let Some(renamed) = tables.iter().find(|table| table.oid == oid) else {
            return Ok(Fate::Ended(format!(
                "{name} was dropped; its topic keeps its rows"
            )));
        };
        let problem = format!(
            "{name} was renamed to {}.{}, so its topic gets no more changes: \
             give it its name back, or include the new name instead of the old one, \
             and let the sinks read the topic of the new name",
            renamed.schema, renamed.name
        );
        return Ok(match is_captured(renamed)? {
            true => Fate::Differs(problem),
            false => Fate::Unread(problem),
        });
    };
    let is_carrier =
        |table: &&Listed| named.ancestors.contains(&table.oid) && published.has(table.oid);
    if let Some(carrier) = tables.iter().find(is_carrier) {
        let news = format!(
            "{name} has become a partition, so its changes are now those of {}.{}",
            carrier.schema, carrier.name
        );
        return Ok(match is_captured(carrier)? {
            true => Fate::Ended(news),
            false => Fate::Unread(format!("{news}: include that table instead")),
        });
    }
    let (publication, table) = (identifier(&options.publication), named.sql_name());
    let problem = match named.is_logged {
        false => format!(
            "{name} is unlogged, so its changes aren't read: \
             run ALTER TABLE {table} SET LOGGED, or exclude it"
        ),
        true => format!(
            "the publication doesn't have the table that is now called {name}: \
             run ALTER PUBLICATION {publication} ADD TABLE {table}, or exclude it"
        ),
    };
    // A table that no look has seen may never have been published.
    Ok(match oid {
        0 => Fate::Differs(problem),
        _ => Fate::Unread(problem),
    })
}
