//! [`Backlog`]: the tables that signals have asked for. It is a part of the offset, so each signal acts once.

use std::collections::VecDeque;

use klamm_connect::TopicPositions;
use serde::{Deserialize, Serialize};

use super::super::offset::Cursor;
use super::chunk::Chunk;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Backlog {
    pub requests: VecDeque<Request>,
    pub is_paused: bool,
    /// How far the topic of signals has been read.
    #[serde(default, skip_serializing_if = "TopicPositions::is_empty")]
    pub positions: TopicPositions,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Request {
    /// The table's OID.
    pub table: u32,
    /// A condition for its rows, in SQL.
    pub filter: Option<String>,
    /// The last row that has been written.
    pub cursor: Option<Cursor>,
    /// The table's last row when reading began. Later ones arrive as changes, and may never stop coming.
    pub end: Option<Cursor>,
}

impl Request {
    /// Moves past a chunk. Returns `false` at the end of the table.
    pub fn advance(&mut self, chunk: &mut Chunk) -> bool {
        let Some((cursor, end)) = chunk.progress.take() else {
            return false;
        };
        (self.cursor, self.end) = (Some(cursor), Some(end));
        true
    }
}

impl Backlog {
    /// The request to work on.
    pub fn current(&self) -> Option<&Request> {
        self.requests.front().filter(|_| !self.is_paused)
    }
}
