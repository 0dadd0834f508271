//! [`History`]: tells whether an offset is in this server's log. A restored or promoted server uses positions again.

use klamm_connect::Result;

use super::offset::{Lsn, Offset, Timeline};
use super::server::Server;
use crate::postgres::connection::Row;

/// A server may have lost the file with its history.
const UNDEFINED_FILE: &str = "58P01";

pub struct History {
    pub current: Timeline,
    /// The earlier timelines, and where the server left each.
    forks: Vec<(u64, Lsn)>,
}

impl History {
    pub async fn read(server: &Server) -> Result<History> {
        let mut session = server.session().await?;
        let row = session
            .query("IDENTIFY_SYSTEM")
            .await?
            .pop()
            .unwrap_or(Row(Vec::new()));
        let current = Timeline {
            system: row.parse(0)?,
            number: row.parse(1)?,
        };
        let mut forks = Vec::new();
        if current.number > 1 {
            let fork = |line: &str| {
                let mut words = line.split_whitespace();
                Some((
                    words.next()?.parse::<u64>().ok()?,
                    words.next()?.parse::<Lsn>().ok()?,
                ))
            };
            match session
                .query(&format!("TIMELINE_HISTORY {}", current.number))
                .await
            {
                Ok(rows) => forks.extend(
                    rows.iter()
                        .flat_map(|row| row.text(1).lines())
                        .filter_map(fork),
                ),
                Err(error) if error.state == UNDEFINED_FILE => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(History { current, forks })
    }

    /// Why the log up to the offset isn't the one that was read, if it isn't.
    pub fn divergence(&self, offset: &Offset) -> Option<String> {
        let (current, stored) = (
            self.current,
            offset.timeline.filter(|it| *it != self.current)?,
        );
        if stored.system != current.system {
            return Some(format!(
                "the server's system identifier is {} instead of {}, so it has been replaced",
                current.system, stored.system
            ));
        }
        match self
            .forks
            .iter()
            .find(|(number, _)| *number == stored.number)
        {
            Some((_, fork)) if *fork >= offset.lsn => None,
            Some((number, fork)) => Some(format!(
                "the server left timeline {number} at {fork}, before the connector's offset {}, so it has been restored or promoted",
                offset.lsn
            )),
            None => Some(format!(
                "the server's timeline {} doesn't descend from the offset's timeline {}",
                current.number, stored.number
            )),
        }
    }
}
