//! Fetch sessions (KIP-227): the broker remembers what a consumer fetches repeatedly. So a request needs to contain
//! only what has changed, and a response only the partitions that have something new.
//!
//! A session belongs to its connection and ends with it, so there is no need to look for unused sessions. A client
//! whose session is gone gets an error and opens another session, as it does when a Kafka broker has evicted it.

use std::collections::{BTreeMap, HashMap};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use klamm_model::{ErrorCode, LeaderEpoch, Offset, TopicId};

/// The `session_epoch` of a request that opens a session.
const EPOCH_INITIAL: i32 = 0;
/// The `session_epoch` of a request that wants no session, and closes the one that it names.
const EPOCH_FINAL: i32 = -1;
/// The `session_id` that stands for no session.
pub const NO_SESSION: i32 = 0;

/// A partition, with its topic as the client names it: by name, by id, or both. Two keys are equal if they have the
/// same id, or the same name and no id.
#[derive(Clone, Debug)]
pub struct FetchKey {
    /// Empty if the client names the topic only by its id.
    pub topic: Arc<str>,
    /// [`TopicId::NONE`] if the client names the topic only by its name.
    pub topic_id: TopicId,
    /// The partition's number in its topic.
    pub partition: i32,
    /// The name that the topic's id had when it was first found in this session.
    pub known_as: Option<Arc<str>>,
}

impl FetchKey {
    fn name(&self) -> Option<&str> {
        (self.topic_id == TopicId::NONE).then_some(&*self.topic)
    }
}

impl PartialEq for FetchKey {
    fn eq(&self, other: &FetchKey) -> bool {
        let ids = |key: &FetchKey| (key.partition, key.topic_id);
        ids(self) == ids(other) && self.name() == other.name()
    }
}

impl Eq for FetchKey {}

impl Hash for FetchKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.partition, self.topic_id, self.name()).hash(state);
    }
}

/// A client's fetch parameters for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionFetch {
    /// The leader epoch that the client knows (KIP-320); [`LeaderEpoch::NONE`] isn't checked.
    pub current_leader_epoch: LeaderEpoch,
    /// The offset of the first record to fetch.
    pub fetch_offset: Offset,
    /// Limit for the records, in bytes. A first batch that is larger is sent anyway (KIP-74).
    pub partition_max_bytes: i32,
}

/// The part of a partition's response that matters to a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionResult {
    /// An error is reported each time, not only when it is new.
    pub error_code: ErrorCode,
    /// Reported if it has changed since the last response.
    pub high_watermark: Offset,
    /// Reported if it has changed since the last response.
    pub last_stable_offset: Offset,
    /// Reported if it has changed since the last response.
    pub log_start_offset: Offset,
    /// If there are records, the partition moves to the end of the session's order.
    pub has_records: bool,
    /// Whether the response names a nearer replica (KIP-392).
    pub has_preferred_replica: bool,
}

/// The session's part of a fetch request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionRequest {
    /// [`NO_SESSION`] if the client has none.
    pub session_id: i32,
    /// 0 opens a session, -1 closes it; otherwise one more than in the previous request.
    pub session_epoch: i32,
    /// In an open session, only partitions that are new, or for which something else is wanted.
    pub wanted: Vec<(FetchKey, PartitionFetch)>,
    /// Partitions to remove from the session.
    pub forgotten: Vec<FetchKey>,
}

/// What to fetch.
#[derive(Debug, PartialEq, Eq)]
pub struct FetchPlan {
    /// The session id for the response; [`NO_SESSION`] outside of a session.
    pub session_id: i32,
    /// In the order in which the partitions get a share of the response's bytes.
    pub wanted: Vec<WantedPartition>,
}

/// A partition of a session, or of a request without one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedPartition {
    /// Which partition.
    pub key: FetchKey,
    /// What the client has last asked of it.
    pub ask: PartitionFetch,
    /// The high watermark, last stable offset and log start that were last sent to the client.
    reported: Option<[Offset; 3]>,
}

impl WantedPartition {
    fn new((key, ask): (FetchKey, PartitionFetch)) -> WantedPartition {
        let reported = None;
        WantedPartition { key, ask, reported }
    }

    /// Whether the response must contain the partition. If so, [`FetchSession::report`] has to follow.
    pub fn is_news(&self, result: PartitionResult) -> bool {
        !result.error_code.is_ok()
            || result.has_records
            || result.has_preferred_replica
            || self.reported != Some(result.offsets())
    }
}

impl PartitionResult {
    fn offsets(self) -> [Offset; 3] {
        [
            self.high_watermark,
            self.last_stable_offset,
            self.log_start_offset,
        ]
    }
}

/// The session of one connection, if it has one.
#[derive(Debug, Default)]
pub struct FetchSession {
    open: Option<Open>,
}

/// Invariant: `places` has exactly the keys of `partitions`.
#[derive(Debug)]
struct Open {
    id: i32,
    /// The epoch that the next request must have.
    epoch: i32,
    names: Names,
    /// By their place in the order. New places are always higher than all before.
    partitions: BTreeMap<u64, WantedPartition>,
    places: HashMap<FetchKey, u64>,
    next_place: u64,
}

/// How a session's requests name topics. This must not change within a session (KIP-516).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Names {
    ByName,
    ById,
}

impl SessionRequest {
    /// The largest number of partitions that the request may add to the connection's session.
    pub fn added_partitions_max(&self) -> usize {
        match self.session_epoch {
            EPOCH_FINAL => 0,
            _ => self.wanted.len(),
        }
    }
}

impl FetchSession {
    /// How many partitions the session holds.
    pub fn partition_count(&self) -> usize {
        self.open.as_ref().map_or(0, |open| open.places.len())
    }

    /// Handles a request. A new session gets the id that `new_id` returns, which must not be [`NO_SESSION`]. A session
    /// that would hold more than `partitions_max` partitions isn't opened, or is closed.
    pub fn begin(
        &mut self,
        request: SessionRequest,
        new_id: impl FnOnce() -> i32,
        partitions_max: usize,
    ) -> Result<FetchPlan, ErrorCode> {
        match request.session_epoch {
            EPOCH_FINAL => {
                self.close(request.session_id);
                Ok(full(NO_SESSION, request.wanted))
            }
            EPOCH_INITIAL => {
                self.close(request.session_id);
                Ok(self.open(request.wanted, new_id, partitions_max))
            }
            _ => self.go_on(request, partitions_max),
        }
    }

    fn close(&mut self, session_id: i32) {
        if self.open.as_ref().is_some_and(|open| open.id == session_id) {
            self.open = None;
        }
    }

    fn open(
        &mut self,
        wanted: Vec<(FetchKey, PartitionFetch)>,
        new_id: impl FnOnce() -> i32,
        partitions_max: usize,
    ) -> FetchPlan {
        self.open = None;
        if wanted.is_empty() || wanted.len() > partitions_max {
            return full(NO_SESSION, wanted);
        }
        let id = new_id();
        let mut open = Open {
            id,
            epoch: 1,
            names: names(wanted.iter().map(|(key, _)| key)).unwrap_or(Names::ByName),
            partitions: BTreeMap::new(),
            places: HashMap::new(),
            next_place: 0,
        };
        for (key, ask) in wanted.iter().cloned() {
            open.want(key, ask);
        }
        self.open = Some(open);
        full(id, wanted)
    }

    fn go_on(
        &mut self,
        request: SessionRequest,
        partitions_max: usize,
    ) -> Result<FetchPlan, ErrorCode> {
        let open = self.open.as_mut();
        let open = open
            .filter(|open| open.id == request.session_id)
            .ok_or(ErrorCode::FetchSessionIdNotFound)?;
        if open.epoch != request.session_epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        let wanted = request.wanted.iter().map(|(key, _)| key);
        let named = names(wanted.chain(&request.forgotten));
        if named.is_some_and(|names| names != open.names) {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        for key in &request.forgotten {
            open.forget(key);
        }
        for (key, ask) in request.wanted {
            open.want(key, ask);
        }
        if open.places.len() > partitions_max {
            self.open = None;
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        if open.places.is_empty() {
            self.open = None;
            return Ok(full(NO_SESSION, Vec::new()));
        }
        open.epoch = epoch_after(open.epoch);
        Ok(FetchPlan {
            session_id: open.id,
            wanted: open.partitions.values().cloned().collect(),
        })
    }

    /// Stores the name of the topic that was found for a partition's topic id.
    pub fn set_known_name(&mut self, session_id: i32, key: &FetchKey, name: &Arc<str>) {
        let open = self.open.as_mut().filter(|open| open.id == session_id);
        let Some(open) = open else {
            return;
        };
        let place = open.places.get(key);
        if let Some(partition) = place.and_then(|place| open.partitions.get_mut(place)) {
            partition.key.known_as = Some(name.clone());
        }
    }

    /// The response contains this partition. If that had records, it moves to the end of the order, so that each partition
    /// gets its turn.
    pub fn report(&mut self, session_id: i32, key: &FetchKey, result: PartitionResult) {
        if let Some(open) = self.open.as_mut().filter(|open| open.id == session_id) {
            open.report(key, result);
        }
    }
}

fn full(session_id: i32, wanted: Vec<(FetchKey, PartitionFetch)>) -> FetchPlan {
    let wanted = wanted.into_iter().map(WantedPartition::new).collect();
    FetchPlan { session_id, wanted }
}

/// `None` if no topic is named.
fn names<'a>(mut keys: impl Iterator<Item = &'a FetchKey>) -> Option<Names> {
    let first = keys.next()?;
    match first.topic.is_empty() || keys.any(|key| key.topic.is_empty()) {
        true => Some(Names::ById),
        false => Some(Names::ByName),
    }
}

/// The largest epoch is followed by 1, since 0 opens a session.
fn epoch_after(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

impl Open {
    /// Adds a partition at the end, or changes what is wanted from it.
    fn want(&mut self, key: FetchKey, ask: PartitionFetch) {
        let known = self.places.get(&key).copied();
        if let Some(partition) = known.and_then(|place| self.partitions.get_mut(&place)) {
            partition.ask = ask;
            return;
        }
        self.places.insert(key.clone(), self.next_place);
        self.partitions
            .insert(self.next_place, WantedPartition::new((key, ask)));
        self.next_place += 1;
    }

    fn forget(&mut self, key: &FetchKey) {
        if let Some(place) = self.places.remove(key) {
            self.partitions.remove(&place);
        }
    }

    fn report(&mut self, key: &FetchKey, result: PartitionResult) {
        let Some(place) = self.places.get_mut(key) else {
            return;
        };
        let Some(mut partition) = self.partitions.remove(place) else {
            return;
        };
        // After an error, the next response reports the offsets again.
        partition.reported = result.error_code.is_ok().then_some(result.offsets());
        if result.has_records {
            *place = self.next_place;
            self.next_place += 1;
        }
        self.partitions.insert(*place, partition);
    }
}

#[cfg(test)]
mod tests;
