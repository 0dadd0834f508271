//! Share sessions: which partitions each member fetches from this broker. A session ends with the connection that has opened it,
//! and then its records are released.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use crate::{Coordinators, Session, invalid};
use klamm_actors::share::Shares;
use klamm_engine::share::{Familiarity, Holder};
use klamm_engine::transaction::ConnectionId;
use klamm_model::{ErrorCode, Operation, PartitionId, Principal, Refusal, Resource, Uptime, lock};
use klamm_protocol::share_fetch::{CLOSE_EPOCH, OPEN_EPOCH};

const SESSIONS_MAX: usize = 10_000;
const SESSIONS_PER_CONNECTION_MAX: usize = 16;
const ID_BYTES_MAX: usize = 1_024;

/// The sessions of a broker.
#[derive(Default)]
pub struct ShareSessions {
    by_member: Mutex<BTreeMap<Member, ShareSession>>,
    opened: AtomicU64,
}

/// Who sends a request. No user can continue or replace the session of another.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Member {
    pub group: Arc<str>,
    id: Arc<str>,
    principal: Principal,
}

pub(crate) struct ShareSession {
    pub holder: Holder,
    connection: ConnectionId,
    next_epoch: i32,
    partitions: BTreeMap<PartitionId, Familiarity>,
    /// Those in which it may hold records, even if it no longer fetches from them.
    visited: BTreeSet<PartitionId>,
    fetches: usize,
}

impl Member {
    /// Also checks the right to read in the group.
    pub fn of(session: &Session, group: Option<&str>, id: Option<&str>) -> Result<Member, Refusal> {
        let valid = |id: Option<&str>| {
            let id = id
                .filter(|it| (1..=ID_BYTES_MAX).contains(&it.len()))
                .map(Arc::<str>::from);
            id.ok_or_else(|| {
                invalid(format!(
                    "the ids of the group and the member need 1 to {ID_BYTES_MAX} bytes"
                ))
            })
        };
        let group = valid(group)?;
        session.require(Operation::Read, Resource::group(&group))?;
        Ok(Member {
            group,
            id: valid(id)?,
            principal: session.caller().principal.clone(),
        })
    }
}

impl ShareSession {
    pub fn add(&mut self, partition: PartitionId) {
        self.partitions.entry(partition).or_insert(Familiarity::New);
    }

    pub fn forget(&mut self, partition: PartitionId) {
        self.partitions.remove(&partition);
    }

    pub fn len(&self) -> usize {
        self.partitions.len()
    }

    /// The partitions to fetch from. Each time another one is first, so that none starves.
    pub fn next_fetch(
        &mut self,
        exists: impl Fn(PartitionId) -> bool,
    ) -> Vec<(PartitionId, Familiarity)> {
        let mut all = Vec::from_iter(self.partitions.iter().map(|(id, it)| (*id, *it)));
        for (id, familiarity) in &mut self.partitions {
            if *familiarity == Familiarity::New && exists(*id) {
                *familiarity = Familiarity::Known;
                self.visited.insert(*id);
            }
        }
        self.fetches += 1;
        all.rotate_left(self.fetches % self.len().max(1));
        all
    }
}

/// One connection's way to the sessions.
pub(crate) struct ConnectionShareSessions {
    all: Arc<ShareSessions>,
    shares: Arc<Shares>,
    has_opened: Cell<bool>,
    /// No lock of its sessions lasts longer.
    pub locks_end: Rc<Cell<Uptime>>,
}

impl ConnectionShareSessions {
    pub fn new(coordinators: &Coordinators) -> ConnectionShareSessions {
        ConnectionShareSessions {
            all: coordinators.share_sessions.clone(),
            shares: coordinators.shares.clone(),
            has_opened: Cell::new(false),
            locks_end: Rc::new(Cell::new(Uptime::MIN)),
        }
    }

    /// A response may have given or renewed locks of this duration.
    pub fn note_locks(&self, lock_ms: i32) {
        self.locks_end
            .set(self.locks_end.get().max(Uptime::now() + lock_ms.into()));
    }

    /// A session that replaces another takes over its records.
    pub fn open(&self, member: &Member, connection: ConnectionId) -> Result<(), ErrorCode> {
        let mut all = lock(&self.all.by_member);
        let others = all
            .iter()
            .filter(|(of, it)| it.connection == connection && *of != member);
        if others.count() >= SESSIONS_PER_CONNECTION_MAX {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        let number = self.all.opened.fetch_add(1, Relaxed);
        let (holder, visited) = match all.remove(member) {
            Some(replaced) => (replaced.holder, replaced.visited),
            None if all.len() >= SESSIONS_MAX => return Err(ErrorCode::ShareSessionLimitReached),
            None => (
                Holder {
                    session: number,
                    member: member.id.clone(),
                },
                BTreeSet::new(),
            ),
        };
        all.insert(
            member.clone(),
            ShareSession {
                holder,
                connection,
                next_epoch: OPEN_EPOCH,
                partitions: BTreeMap::new(),
                visited,
                fetches: number as usize,
            },
        );
        self.has_opened.set(true);
        Ok(())
    }

    /// Checks a request's epoch, and lets it use the session. One that closes it releases its records afterwards.
    pub fn advance<T>(
        &self,
        member: &Member,
        epoch: i32,
        work: impl FnOnce(&mut ShareSession) -> T,
    ) -> Result<T, ErrorCode> {
        let mut all = lock(&self.all.by_member);
        let session = all.get_mut(member).ok_or(ErrorCode::ShareSessionNotFound)?;
        if ![session.next_epoch, CLOSE_EPOCH].contains(&epoch) {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        session.next_epoch = epoch.checked_add(1).unwrap_or(1);
        let result = work(session);
        if epoch == CLOSE_EPOCH {
            self.release(member, session);
            all.remove(member);
        }
        Ok(result)
    }

    /// The connection has ended.
    pub fn close(&self, connection: ConnectionId) {
        if self.has_opened.get() {
            lock(&self.all.by_member).retain(|member, session| {
                if session.connection == connection {
                    self.release(member, session);
                }
                session.connection != connection
            });
        }
    }

    fn release(&self, member: &Member, session: &ShareSession) {
        for partition in &session.visited {
            self.shares
                .release(&(member.group.clone(), *partition), &session.holder);
        }
    }
}
