//! [`Offset`]: where to continue. It is stored in Debezium's form, with more keys: `lsn_resume`, `snapshot_cursor`,
//! `snapshot_repeated`, `system_id`, `timeline`, `publication`, `row_keys`, `witness_lsn`, `witness` and
//! `snapshot_backlog`. Before a snapshot creates the slot, it is only a claim.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use klamm_connect::{Error, Properties, Result, Text};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::incremental::Backlog;
use super::key_history::KeyHistory;
use super::revision::Revision;
use super::witness::Witness;

pub const CLAIMED_SLOT: &str = "claimed_slot";
pub const CLAIMED_LSN: &str = "claimed_lsn";
pub const REPEATED: &str = "snapshot_repeated";
const BACKLOG: &str = "snapshot_backlog";
const COUNT_PREFIX: &str = "transaction_data_collection_order_";

/// A position in the write-ahead log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lsn(pub u64);

/// As PostgreSQL writes it: `16/B374D848`.
impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}

impl FromStr for Lsn {
    type Err = ();

    fn from_str(text: &str) -> Result<Lsn, ()> {
        let (high, low) = text.split_once('/').ok_or(())?;
        let half = |digits| u32::from_str_radix(digits, 16).map(u64::from).map_err(drop);
        Ok(Lsn(half(high)? << 32 | half(low)?))
    }
}

/// What has been turned into records.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Offset {
    /// All transactions that were committed before this position have been read.
    pub lsn: Lsn,
    /// What has been read of the next transaction.
    pub partial: Option<Partial>,
    /// During a snapshot, the topics have only the rows up to here.
    pub cursor: Option<Cursor>,
    /// Whether they may also have the rows after the cursor, from an earlier snapshot. Stored only with a cursor or a claim.
    pub is_repeat: bool,
    /// Where the last transaction ended, for the field `sequence` of events.
    pub last_commit: Option<Lsn>,
    /// When the current or last transaction was committed, in microseconds since 1970.
    pub time_us: i64,
    /// Debezium stores neither this nor the following.
    pub timeline: Option<Timeline>,
    pub publication: Option<Revision>,
    /// Stored only together with `publication`, since another one wouldn't repeat it.
    pub witness: Witness,
    pub row_keys: Arc<KeyHistory>,
    pub backlog: Backlog,
}

/// The log that a position belongs to.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Timeline {
    /// Chosen by `initdb`, and shared by standbys and physical backups.
    pub system: u64,
    /// A promotion or a recovery from an archive begins a new timeline.
    pub number: u64,
}

/// A transaction of which some changes have been read.
#[derive(Clone, Debug, PartialEq)]
pub struct Partial {
    pub xid: u32,
    /// The last change.
    pub place: Place,
    /// What that change was, by Debezium's name.
    pub kind: &'static str,
    /// The number of events for each table, if transactions have events of their own.
    pub counts: Vec<(Text, i64)>,
}

/// Orders the changes of a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub lsn: Lsn,
    /// Counts the changes of rows at this position, since `COPY` logs many at once.
    pub number: u64,
    /// Whether it is the logical message after this number of changes. A message's position is its end, where the next change may
    /// begin. If the two are in different subtransactions, the server may send either first.
    pub is_message: bool,
}

/// How far a snapshot has come. It reads the tables in the order of their OIDs, and each table's rows sorted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cursor {
    /// The OID of the table that was read last.
    pub table: u32,
    /// The columns by which it is sorted.
    pub columns: Vec<(String, Version)>,
    /// Whether it is sorted by a hash of those columns, since it has no key.
    pub hashed: bool,
    /// The key or hash of the last row.
    pub key: Vec<String>,
    /// How many rows with this key or hash are in the topic.
    pub count: u64,
    /// The snapshot that read the last row had all transactions with lower ids.
    pub horizon: u64,
}

/// Shows whether a column's values or their order may have changed without a trace in the log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Version {
    pub type_oid: u32,
    /// The type and the collation, as in a cast.
    pub sql_type: String,
    /// The transaction that last altered the column.
    pub xmin: u32,
    /// The table's file, which a rewrite replaces. A partitioned table has 0.
    pub file: u32,
}

impl Version {
    /// `ALTER … TYPE … USING` both alters the column and rewrites the table. Either alone leaves the values as they are.
    pub fn continues(&self, earlier: &Version) -> bool {
        let has_same_file = self.file == earlier.file && self.file != 0;
        let has_same_type = self.type_oid == earlier.type_oid && self.sql_type == earlier.sql_type;
        has_same_type && (self.xmin == earlier.xmin || has_same_file)
    }
}

/// An offset as Klamm or Debezium has stored it.
#[derive(Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "a task parses only one")]
pub enum Stored {
    Resumable(Offset),
    /// Debezium was stopped during its snapshot, and doesn't record how far it had come.
    AbandonedSnapshot,
    /// A task was about to create the slot with this name.
    Claim {
        slot: String,
        /// Where it begins, once that is known.
        lsn: Option<Lsn>,
        is_repeat: bool,
    },
}

impl Stored {
    pub fn parse(offset: &Properties) -> Result<Stored> {
        let number = |key: &str| match offset.get(key) {
            None | Some(Json::Null) => Ok(None),
            Some(value) => value
                .as_u64()
                .map(Some)
                .ok_or_else(|| invalid(key, "a number that isn't negative")),
        };
        let is_true = |key| offset.get(key) == Some(&Json::Bool(true));
        let is_repeat = is_true(REPEATED);
        if let Some(slot) = offset.get(CLAIMED_SLOT).and_then(Json::as_str) {
            return Ok(Stored::Claim {
                slot: slot.into(),
                lsn: number(CLAIMED_LSN)?.map(Lsn),
                is_repeat,
            });
        }
        if offset.contains_key("incremental_snapshot_collections") {
            return Err(Error::fatal(
                "the offset is in the middle of an incremental snapshot, which Debezium has to finish",
            ));
        }
        let cursor = offset.get("snapshot_cursor").map(|cursor| {
            let cursor = serde_json::from_str::<Cursor>(cursor.as_str().unwrap_or_default()).ok();
            let cursor =
                cursor.filter(|it| it.key.len() == if it.hashed { 1 } else { it.columns.len() });
            cursor.ok_or_else(|| invalid("snapshot_cursor", "as the connector wrote it"))
        });
        let is_in_snapshot = offset
            .get("snapshot")
            .is_some_and(|it| it == true || it == "INITIAL" || it == "BLOCKING");
        if is_in_snapshot
            && cursor.is_none()
            && !is_true("snapshot_completed")
            && !is_true("last_snapshot_record")
        {
            return Ok(Stored::AbandonedSnapshot);
        }
        let last = number("lsn")?
            .or(number("lsn_proc")?)
            .map(Lsn)
            .ok_or_else(|| invalid("lsn", "set"))?;
        let last_commit = number("lsn_commit")?.map(Lsn);
        let kinds = ["BEGIN", "MESSAGE", "INSERT", "UPDATE", "DELETE", "TRUNCATE"];
        let kind = kinds
            .into_iter()
            .find(|kind| offset.get("messageType").is_some_and(|it| it == kind));
        let number_at_last = match kind {
            Some("BEGIN") => 0,
            // Which changes at its position precede a message shows when the server repeats it.
            Some("MESSAGE") => u64::MAX,
            _ => number("lsn_events_processed")?.unwrap_or(1),
        };
        let counts = (offset.iter()).filter_map(|(key, count)| {
            Some((key.strip_prefix(COUNT_PREFIX)?.into(), count.as_i64()?))
        });
        let partial = kind.zip(number("txId")?).map(|(kind, xid)| Partial {
            xid: xid as u32,
            place: Place {
                lsn: last,
                number: number_at_last,
                is_message: kind == "MESSAGE",
            },
            kind,
            counts: counts.collect(),
        });
        let system = offset.get("system_id").map(|id| {
            let id = id.as_str().and_then(|it| it.parse().ok());
            id.ok_or_else(|| invalid("system_id", "a string of digits"))
        });
        let timeline = system.transpose()?.zip(number("timeline")?);
        // A transaction is committed after its changes, so a stream from one of them still has all of it.
        let later = [last_commit, number("lsn_resume")?.map(Lsn)];
        let lsn = later.into_iter().flatten().fold(last, Lsn::max);
        let publication = offset.get("publication").and_then(Json::as_str);
        let witness = match publication.and(number("witness_lsn")?) {
            Some(from) => Witness {
                from: Lsn(from),
                stamp: number("witness")?,
            },
            None => Witness::none_since(lsn),
        };
        let row_keys = offset.get("row_keys").map(|keys| {
            let keys = keys.as_str().and_then(KeyHistory::parse);
            keys.ok_or_else(|| invalid("row_keys", "as the connector wrote it"))
        });
        let backlog = offset.get(BACKLOG).map(|json| {
            let backlog = serde_json::from_str(json.as_str().unwrap_or_default());
            backlog.map_err(|_| invalid(BACKLOG, "as the connector wrote it"))
        });
        Ok(Stored::Resumable(Offset {
            lsn,
            partial,
            cursor: cursor.transpose()?,
            is_repeat,
            last_commit,
            time_us: offset.get("ts_usec").and_then(Json::as_i64).unwrap_or(0),
            timeline: timeline.map(|(system, number)| Timeline { system, number }),
            publication: publication.map(|it| Revision(it.into())),
            witness,
            row_keys: Arc::new(row_keys.transpose()?.unwrap_or_default()),
            backlog: backlog.transpose()?.unwrap_or_default(),
        }))
    }
}

fn invalid(key: &str, expected: &str) -> Error {
    Error::fatal(format!("the offset's {key} must be {expected}"))
}

impl Offset {
    pub fn at(lsn: Lsn) -> Offset {
        Offset {
            lsn,
            witness: Witness::none_since(lsn),
            ..Offset::default()
        }
    }

    /// At the beginning of a slot that has just been created.
    pub fn of_new_slot(lsn: Lsn) -> Offset {
        Offset {
            witness: Witness::of_new_slot(lsn),
            ..Offset::at(lsn)
        }
    }

    /// How far the server's log has been seen, which includes the commit of a half-read transaction.
    pub fn end(&self) -> Lsn {
        match self.witness.stamp {
            Some(_) => self.lsn.max(Lsn(self.witness.from.0.saturating_add(1))),
            None => self.lsn,
        }
    }

    pub fn to_properties(&self) -> Properties {
        let mut properties = Properties::new();
        let mut put = |key: &str, value: Json| drop(properties.insert(key.into(), value));
        let last = self.partial.as_ref().map_or(self.lsn, |it| it.place.lsn);
        put("lsn", last.0.into());
        put("lsn_proc", last.0.into());
        put("ts_usec", self.time_us.into());
        if let Some(last_commit) = self.last_commit {
            put("lsn_commit", last_commit.0.into());
        }
        if let Some(timeline) = self.timeline {
            // As a number it would be rounded by many readers of JSON.
            put("system_id", timeline.system.to_string().into());
            put("timeline", timeline.number.into());
        }
        if let Some(Revision(revision)) = &self.publication {
            put("publication", (**revision).into());
            put("witness_lsn", self.witness.from.0.into());
            put("witness", self.witness.stamp.into());
        }
        if let Some(keys) = self.row_keys.text() {
            put("row_keys", keys.into());
        }
        if self.backlog != Backlog::default() {
            let json = serde_json::to_string(&self.backlog).expect("its keys are strings");
            put(BACKLOG, json.into());
        }
        if self.lsn > last {
            put("lsn_resume", self.lsn.0.into());
        }
        match &self.partial {
            None => put("messageType", "COMMIT".into()),
            Some(partial) => {
                put("messageType", partial.kind.into());
                put("txId", partial.xid.into());
                let Place {
                    number, is_message, ..
                } = partial.place;
                let number = if is_message { 0 } else { number };
                put("lsn_events_processed", number.into());
                for (table, count) in &partial.counts {
                    put(&format!("{COUNT_PREFIX}{table}"), (*count).into());
                }
            }
        }
        if let Some(cursor) = &self.cursor {
            put("snapshot", "INITIAL".into());
            put("snapshot_completed", false.into());
            if self.is_repeat {
                put(REPEATED, true.into());
            }
            put(
                "snapshot_cursor",
                serde_json::to_string(cursor)
                    .expect("it has no maps")
                    .into(),
            );
        }
        properties
    }
}

impl Cursor {
    /// Whether a row that is deleted is in the topic, given how it compares with the cursor.
    pub fn covers_removal(&mut self, ordering: Ordering) -> bool {
        let is_counted = ordering.is_eq() && self.count > 0;
        if is_counted {
            self.count -= 1;
        }
        ordering.is_lt() || is_counted
    }

    /// Whether a row that is inserted belongs in the topic already, given how it compares with the cursor.
    pub fn covers_addition(&mut self, ordering: Ordering) -> bool {
        if ordering.is_eq() {
            self.count += 1;
        }
        ordering.is_le()
    }
}
