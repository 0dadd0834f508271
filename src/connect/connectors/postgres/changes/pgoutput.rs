//! The messages of a replication stream with the plugin `pgoutput`, version 1.

use bytes::Bytes;
use klamm_connect::Text;

use super::offset::Lsn;
use crate::postgres::connection::{Reader, SqlError};

/// PostgreSQL counts from the year 2000.
const EPOCH_US: i64 = 946_684_800_000_000;

#[derive(Debug, PartialEq)]
pub enum Message {
    /// The server has sent all transactions that were committed before the message's position.
    KeepAlive {
        wants_reply: bool,
    },
    Begin {
        commit: Lsn,
        time_us: i64,
        xid: u32,
    },
    /// The message's position is the end of the transaction.
    Commit,
    Origin {
        name: String,
        lsn: Lsn,
    },
    /// Precedes the first change of a table, and the first after its columns have changed.
    Relation(Relation),
    Change {
        table: u32,
        change: Change,
    },
    Truncate {
        tables: Vec<u32>,
    },
    /// From `pg_logical_emit_message`.
    Logical {
        is_transactional: bool,
        prefix: String,
        content: Bytes,
    },
    /// The name of a type, which the catalog has too.
    Type,
}

/// A table as it was when the following changes were made.
#[derive(Clone, Debug, PartialEq)]
pub struct Relation {
    pub oid: u32,
    pub schema: String,
    pub name: String,
    pub identity: Identity,
    pub columns: Vec<RelationColumn>,
}

/// A table's replica identity: what updates and deletes have of the old row.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Identity {
    PrimaryKey,
    Full,
    /// An index, or nothing.
    Other,
}

#[derive(Clone, Debug, PartialEq)]
pub struct RelationColumn {
    /// Whether it belongs to the replica identity.
    pub is_identity: bool,
    pub name: String,
    pub type_oid: u32,
    pub modifier: i32,
}

#[derive(Debug, PartialEq)]
pub enum Change {
    Insert(Vec<Cell>),
    /// Without a full replica identity, the old row is only sent if its key has changed.
    Update(Option<OldRow>, Vec<Cell>),
    Delete(OldRow),
}

#[derive(Debug, PartialEq)]
pub struct OldRow {
    /// Otherwise the columns outside the replica identity are null.
    pub is_full: bool,
    pub cells: Vec<Cell>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Cell {
    Null,
    /// A large value that an update didn't change, and that the log doesn't have.
    Unchanged,
    Text(Text),
}

impl Message {
    /// Whether this message, at the position `lsn`, shows that everything before `end` has been sent.
    pub fn is_past(&self, lsn: Lsn, end: Lsn) -> bool {
        match *self {
            Message::Begin { commit, .. } => commit >= end,
            Message::KeepAlive { .. } => lsn >= end,
            Message::Logical {
                is_transactional, ..
            } => !is_transactional && lsn > end,
            _ => false,
        }
    }
}

impl Change {
    /// Debezium's name for it in offsets.
    pub fn kind(&self) -> &'static str {
        match self {
            Change::Insert(_) => "INSERT",
            Change::Update(..) => "UPDATE",
            Change::Delete(_) => "DELETE",
        }
    }

    /// The old row and the new one.
    pub fn rows(&self) -> (Option<&OldRow>, Option<&[Cell]>) {
        match self {
            Change::Insert(new) => (None, Some(new)),
            Change::Update(old, new) => (old.as_ref(), Some(new)),
            Change::Delete(old) => (Some(old), None),
        }
    }
}

/// A message with its position.
pub fn decode(data: Bytes) -> Result<(Lsn, Message), SqlError> {
    let reader = &mut Reader::new(data);
    let (kind, lsn) = (reader.u8()?, Lsn(reader.u64()?));
    match kind {
        b'k' => {
            let _time = reader.u64()?;
            Ok((
                lsn,
                Message::KeepAlive {
                    wants_reply: reader.u8()? != 0,
                },
            ))
        }
        b'w' => {
            let (_end, _time) = (reader.u64()?, reader.u64()?);
            Ok((lsn, message(reader)?))
        }
        other => Err(unknown("replication message", other)),
    }
}

fn message(reader: &mut Reader) -> Result<Message, SqlError> {
    Ok(match reader.u8()? {
        b'B' => Message::Begin {
            commit: Lsn(reader.u64()?),
            time_us: (reader.u64()? as i64).saturating_add(EPOCH_US),
            xid: reader.u32()?,
        },
        b'C' => Message::Commit,
        b'O' => Message::Origin {
            lsn: Lsn(reader.u64()?),
            name: reader.string()?,
        },
        b'R' => Message::Relation(relation(reader)?),
        kind @ (b'I' | b'U' | b'D') => Message::Change {
            table: reader.u32()?,
            change: change(kind, reader)?,
        },
        b'T' => {
            let (count, _options) = (reader.u32()?, reader.u8()?);
            Message::Truncate {
                tables: (0..count).map(|_| reader.u32()).collect::<Result<_, _>>()?,
            }
        }
        b'M' => {
            let (flags, _lsn, prefix, length) =
                (reader.u8()?, reader.u64()?, reader.string()?, reader.u32()?);
            Message::Logical {
                is_transactional: flags & 1 != 0,
                prefix,
                content: reader.bytes(length)?,
            }
        }
        b'Y' => Message::Type,
        other => return Err(unknown("message of pgoutput", other)),
    })
}

fn relation(reader: &mut Reader) -> Result<Relation, SqlError> {
    let (oid, schema, name, identity) = (
        reader.u32()?,
        reader.string()?,
        reader.string()?,
        reader.u8()?,
    );
    let columns = (0..reader.u16()?).map(|_| {
        Ok(RelationColumn {
            is_identity: reader.u8()? & 1 != 0,
            name: reader.string()?,
            type_oid: reader.u32()?,
            modifier: reader.u32()? as i32,
        })
    });
    let columns = columns.collect::<Result<_, SqlError>>()?;
    Ok(Relation {
        oid,
        schema,
        name,
        identity: match identity {
            b'd' => Identity::PrimaryKey,
            b'f' => Identity::Full,
            _ => Identity::Other,
        },
        columns,
    })
}

fn change(kind: u8, reader: &mut Reader) -> Result<Change, SqlError> {
    let (marker, first) = (reader.u8()?, cells(reader)?);
    let old = |cells| OldRow {
        is_full: marker == b'O',
        cells,
    };
    Ok(match (kind, marker) {
        (b'I', b'N') => Change::Insert(first),
        (b'U', b'N') => Change::Update(None, first),
        (b'U', b'K' | b'O') => {
            let (_marker, mut new) = (reader.u8()?, cells(reader)?);
            for (new, old) in new.iter_mut().zip(&first) {
                if let (Cell::Unchanged, Cell::Text(_)) = (&*new, old) {
                    *new = old.clone();
                }
            }
            Change::Update(Some(old(first)), new)
        }
        (b'D', b'K' | b'O') => Change::Delete(old(first)),
        _ => return Err(unknown("kind of row", marker)),
    })
}

fn cells(reader: &mut Reader) -> Result<Vec<Cell>, SqlError> {
    let count = reader.u16()?;
    let mut cells = Vec::with_capacity(count.into());
    for _ in 0..count {
        cells.push(match reader.u8()? {
            b'n' => Cell::Null,
            b'u' => Cell::Unchanged,
            b't' => {
                let length = reader.u32()?;
                Cell::Text(reader.text(length)?)
            }
            other => return Err(unknown("kind of value", other)),
        });
    }
    Ok(cells)
}

fn unknown(what: &str, byte: u8) -> SqlError {
    SqlError::malformed(format_args!("an unknown {what}, {:?}", char::from(byte)))
}

/// Tells the server that it may forget the transactions before this position.
pub fn status_update(confirmed: Lsn, now_us: i64, wants_reply: bool) -> Vec<u8> {
    let lsn = confirmed.0.to_be_bytes();
    [
        &b"r"[..],
        &lsn,
        &lsn,
        &lsn,
        &(now_us - EPOCH_US).to_be_bytes(),
        &[wants_reply.into()],
    ]
    .concat()
}
