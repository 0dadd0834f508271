//! [`Position`]: advances the offset, and recognizes what was read before a restart.
//!
//! The server can only begin a stream with a whole transaction, so it repeats the first part of one that was interrupted.

use klamm_connect::Text;

use super::offset::{Lsn, Offset, Partial, Place};

pub struct Position {
    pub offset: Offset,
    /// Within a transaction, the last change that the server has sent.
    received: Option<Place>,
    /// The server from which the transaction was replicated, and its position there.
    pub origin: Option<(Text, Lsn)>,
}

impl Position {
    pub fn new(offset: Offset) -> Position {
        Position {
            offset,
            received: None,
            origin: None,
        }
    }

    pub fn is_in_transaction(&self) -> bool {
        self.received.is_some()
    }

    /// Where the transaction that is being read was committed.
    pub fn commit_lsn(&self) -> Lsn {
        self.offset.witness.from
    }

    /// Begins a transaction, and tells whether it is new.
    pub fn begin(&mut self, xid: u32, lsn: Lsn, time_us: i64) -> bool {
        let place = Place {
            lsn,
            ..Place::default()
        };
        (self.received, self.origin, self.offset.time_us) = (Some(place), None, time_us);
        let is_new = self.offset.partial.as_ref().is_none_or(|it| it.xid != xid);
        if is_new {
            self.offset.partial = Some(Partial {
                xid,
                place,
                kind: "BEGIN",
                counts: Vec::new(),
            });
        }
        is_new
    }

    /// Notes a change, and tells whether it is new.
    pub fn change(&mut self, lsn: Lsn, kind: &'static str) -> bool {
        let number = self.changes_at(lsn) + 1;
        self.advance(
            Place {
                lsn,
                number,
                is_message: false,
            },
            kind,
        )
    }

    /// Notes a logical message within a transaction, and tells whether it is new.
    pub fn message(&mut self, lsn: Lsn) -> bool {
        let number = self.changes_at(lsn);
        self.advance(
            Place {
                lsn,
                number,
                is_message: true,
            },
            "MESSAGE",
        )
    }

    fn changes_at(&self, lsn: Lsn) -> u64 {
        let last = self.received.filter(|it| it.lsn == lsn);
        last.map_or(0, |it| it.number)
    }

    fn advance(&mut self, place: Place, kind: &'static str) -> bool {
        self.received = Some(place);
        match &mut self.offset.partial {
            // A position has only one message, so this is the one at which the offset was stored.
            Some(Partial { place: last, .. })
                if place.is_message && last.is_message && place.lsn == last.lsn =>
            {
                *last = place;
                return false;
            }
            // Whatever follows a transaction's beginning is new.
            Some(partial) if place <= partial.place && partial.kind != "BEGIN" => return false,
            Some(partial) => (partial.place, partial.kind) = (place, kind),
            None => {}
        }
        true
    }

    /// Ends a transaction, or a logical message outside of one.
    pub fn commit(&mut self, end: Lsn) {
        self.skip_to(end);
        self.offset.last_commit = Some(end);
    }

    /// No transaction is left that was committed before this position.
    pub fn skip_to(&mut self, lsn: Lsn) {
        (self.received, self.origin, self.offset.partial) = (None, None, None);
        self.offset.lsn = self.offset.lsn.max(lsn);
    }

    /// The server has read its log up to here. An interrupted transaction may still be to come.
    pub fn keep_alive(&mut self, lsn: Lsn) {
        if !self.is_in_transaction() {
            self.offset.lsn = self.offset.lsn.max(lsn);
        }
    }
}
