//! The driver of a consumer: decides what to request from which broker, and handles the responses.
//!
//! Each broker has at most one long poll at a time, for all its partitions that need records. A partition that
//! needs records meanwhile, for example after a seek, gets them by a second fetch that doesn't wait. If that one
//! returns nothing, the partition joins the next long poll. The driver itself never waits for a response: fetches
//! and requests for leaders or offsets run in tasks of their own.
//!
//! A leader that hangs keeps its connections open and never answers. So when a response is late, the driver checks
//! whether another broker leads by now, and asks that one. A leader that is cut off from the other brokers still
//! answers, with the records that it has. So the leaders are also checked at regular intervals.
//!
//! A leader may redirect a consumer with a rack to a replica in that rack (KIP-392). The consumer reads from this
//! replica until it fails, or for as long as metadata is valid.

mod request;

use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

use super::budget::Reservation;
use super::fetched::scan;
use super::state::{Ends, Needs, PartitionRequest, out_of_range};
use super::{OffsetReset, Shared};
use crate::ClientError;
use crate::aborted::AbortedTransactions;
use crate::cluster::{FOREVER, LATE_AFTER, LEADER_CHECK_INTERVAL, leader_in};
use crate::connection::Purpose;
use crate::denial;
use klamm_model::{BrokerId, Collect, ErrorCode, Isolation, Offset, Operation, TopicId};
use klamm_protocol::fetch;
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use request::{FetchKind, fetch_request};

/// One of each [`FetchKind`].
const FETCHES_PER_BROKER_MAX: usize = 2;

/// Starts requests and keeps track of them.
struct Driver {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
    fetches: HashMap<(BrokerId, FetchKind), AbortHandle>,
    /// When to check the leaders next, even without an error.
    leader_check_at: Instant,
}

/// Runs as long as the consumer exists. Its requests end with it.
pub(super) async fn drive(shared: Arc<Shared>) {
    let mut driver = Driver {
        shared: shared.clone(),
        tasks: JoinSet::new(),
        fetches: HashMap::new(),
        leader_check_at: Instant::now() + age_max(&shared),
    };
    loop {
        let wake_at = driver.start_due_requests();
        tokio::select! {
            () = shared.wake_driver.notified() => {}
            () = sleep_until(wake_at) => {}
            Some(_) = driver.tasks.join_next() => {}
        }
    }
}

/// How long to rely on the known leaders.
fn age_max(shared: &Shared) -> Duration {
    let age_max = shared.client.config().metadata_age_max;
    age_max.clamp(LEADER_CHECK_INTERVAL, FOREVER)
}

impl Driver {
    /// Starts all requests that are due. Returns when to look again if nothing happens before.
    fn start_due_requests(&mut self) -> Instant {
        while self.tasks.try_join_next().is_some() {}
        self.fetches.retain(|_, task| !task.is_finished());
        let now = Instant::now();
        let due = self.shared.state().due(now);
        let mut by_leader: Vec<(BrokerId, Vec<PartitionRequest>)> = Vec::new();
        let mut by_topic: HashMap<Arc<str>, (Instant, Vec<PartitionRequest>)> = HashMap::new();
        for mut request in due {
            match self.next_step(&mut request) {
                Step::Fetch(leader) => match by_leader.iter_mut().find(|it| it.0 == leader) {
                    Some((_, group)) => group.push(request),
                    None => by_leader.push((leader, vec![request])),
                },
                Step::FindLeader(since) => {
                    let topic = request.key.0.clone();
                    let group = by_topic.entry(topic).or_insert((since, Vec::new()));
                    group.0 = group.0.max(since);
                    group.1.push(request);
                }
                Step::Reset => {
                    let resetting = reset(self.shared.clone(), request.clone());
                    self.begin(&[request], resetting);
                }
                Step::Fail(error) => {
                    self.shared.state().begin(&request);
                    self.shared.failed(&request, error);
                }
            }
        }
        for (topic, (since, group)) in by_topic {
            let finding = find_leaders(self.shared.clone(), topic, since, group.clone());
            self.begin(&group, finding);
        }
        self.fetch_from_all(by_leader);
        if self.leader_check_at <= now {
            self.leader_check_at = now + age_max(&self.shared);
            self.tasks.spawn(refresh_leaders(self.shared.clone()));
        }
        let config = &self.shared.config;
        let mut state = self.shared.state();
        if state.report_overdue(now, config) {
            self.shared.wake_poll.notify_one();
        }
        let wake_at = state.wake_at(now, config);
        wake_at.map_or(self.leader_check_at, |at| at.min(self.leader_check_at))
    }

    /// The next step for this partition. Its first request fixes the topic id.
    fn next_step(&self, request: &mut PartitionRequest) -> Step {
        let (topic, partition) = &request.key;
        match request.needs {
            Needs::Offset => Step::Reset,
            Needs::Leader(since) => Step::FindLeader(since),
            Needs::Records => {
                let Some(known) = self.shared.client.known_topic(topic) else {
                    return Step::FindLeader(Instant::now());
                };
                if request.topic_id == TopicId::NONE {
                    request.topic_id = known.id;
                }
                let leader = || leader_in(&known, *partition);
                match request.preferred_replica.map_or_else(leader, Ok) {
                    Ok(broker) => Step::Fetch(broker),
                    Err(error) => Step::Fail(error),
                }
            }
        }
    }

    /// Runs a request for these partitions in its own task.
    fn begin(
        &mut self,
        requests: &[PartitionRequest],
        task: impl Future<Output = ()> + Send + 'static,
    ) -> AbortHandle {
        let mut state = self.shared.state();
        requests.iter().for_each(|request| state.begin(request));
        drop(state);
        self.tasks.spawn(task)
    }

    /// Starts fetches, longest waiting partitions first, while the budget has room for their responses.
    fn fetch_from_all(&mut self, by_leader: Vec<(BrokerId, Vec<PartitionRequest>)>) {
        let config = &self.shared.config;
        let mut leaders: Vec<_> = self.fetches.keys().map(|key| key.0).collect();
        leaders.extend(by_leader.iter().map(|group| group.0));
        leaders.sort();
        leaders.dedup();
        let share = self
            .shared
            .budget
            .share(FETCHES_PER_BROKER_MAX * leaders.len());
        let bytes_max = share.min(usize::try_from(config.fetch_bytes_max).unwrap_or(1));
        for (leader, mut group) in by_leader {
            let is_free = |kind| !self.fetches.contains_key(&(leader, kind));
            let kind = match is_free(FetchKind::LongPoll) {
                true => FetchKind::LongPoll,
                false => FetchKind::Immediate,
            };
            if kind == FetchKind::Immediate {
                group.retain(|request| !request.is_at_end);
            }
            if group.is_empty() || !is_free(kind) {
                continue;
            }
            let Some(reservation) = self.shared.budget.reserve(bytes_max) else {
                return;
            };
            let fetch_request = fetch_request(&group, kind, bytes_max, &self.shared);
            let fetch = fetch(
                self.shared.clone(),
                leader,
                fetch_request,
                group.clone(),
                reservation,
            );
            let task = self.begin(&group, fetch);
            self.fetches.insert((leader, kind), task);
        }
    }
}

/// The next request for a partition.
enum Step {
    Fetch(BrokerId),
    FindLeader(Instant),
    Reset,
    Fail(ClientError),
}

async fn fetch(
    shared: Arc<Shared>,
    leader: BrokerId,
    fetch_request: fetch::Request,
    requests: Vec<PartitionRequest>,
    reservation: Reservation,
) {
    tokio::select! {
        response = call_leader(&shared, leader, &fetch_request) => match response {
            Ok(response) if response.error_code.is_ok() => {
                handle_response(&shared, requests, response, reservation);
            }
            Ok(response) => fail_all(&shared, &requests, response.error_code),
            Err(error) => {
                for request in &requests {
                    shared.failed(request, error.clone());
                }
            }
        },
        () = leader_replaced(&shared, leader, &fetch_request, &requests) => {
            fail_all(&shared, &requests, ErrorCode::NotLeaderOrFollower);
        }
    }
    shared.wake_poll.notify_one();
}

fn fail_all(shared: &Shared, requests: &[PartitionRequest], code: ErrorCode) {
    for request in requests {
        shared.failed(request, partition_error(request, code));
    }
}

async fn call_leader(
    shared: &Shared,
    leader: BrokerId,
    fetch_request: &fetch::Request,
) -> Result<fetch::Response, ClientError> {
    let connection = shared.client.broker(leader, Purpose::Fetch).await?;
    let wait = Duration::from_millis(u64::try_from(fetch_request.max_wait_ms).unwrap_or(0));
    let mut max_wait = shared.max_wait.subscribe();
    tokio::select! {
        biased;
        response = connection.call::<fetch::Api>(fetch_request, wait) => return response,
        _ = max_wait.wait_for(|it| *it < wait) => {}
    }
    let immediate = fetch::Request {
        max_wait_ms: 0,
        ..fetch_request.clone()
    };
    connection
        .call::<fetch::Api>(&immediate, Duration::ZERO)
        .await
}

/// Returns when a response is late and the broker no longer serves one of the partitions.
async fn leader_replaced(
    shared: &Shared,
    broker: BrokerId,
    fetch_request: &fetch::Request,
    requests: &[PartitionRequest],
) {
    let wait = Duration::from_millis(u64::try_from(fetch_request.max_wait_ms).unwrap_or(0));
    let mut leader_check_at = Instant::now() + wait + LATE_AFTER;
    loop {
        sleep_until(leader_check_at).await;
        for request in requests {
            let (topic, partition) = &request.key;
            // The metadata is requested once for all partitions of a topic. If no broker can tell, the response may
            // still come.
            let found = shared
                .client
                .topic_from_others(topic, leader_check_at, broker);
            let Ok(topic) = found.await else {
                continue;
            };
            let serves = match request.preferred_replica {
                Some(_) => topic
                    .partition(*partition)
                    .is_some_and(|partition| partition.in_sync.contains(&broker)),
                None => leader_in(&topic, *partition).map_or(true, |leader| leader == broker),
            };
            if !serves {
                return;
            }
        }
        leader_check_at = Instant::now() + LEADER_CHECK_INTERVAL;
    }
}

/// Handles a response, using only the first result for each partition.
fn handle_response(
    shared: &Shared,
    requests: Vec<PartitionRequest>,
    response: fetch::Response,
    mut reservation: Reservation,
) {
    let topics = response.responses.iter();
    let all = topics.flat_map(|topic| topic.partitions.iter().map(move |data| (topic, data)));
    reservation.resize(all.clone().map(|(_, data)| data.records.0.len()).sum());
    let reservation = Arc::new(reservation);
    let mut missing: HashMap<(&str, i32), &PartitionRequest> = requests
        .iter()
        .map(|request| ((&*request.key.0, request.key.1), request))
        .collect();
    for (topic, data) in all {
        if let Some(request) = missing.remove(&(&*topic.topic, data.partition_index)) {
            handle_partition(shared, request, data, &reservation);
        }
    }
    for request in missing.into_values() {
        let error = partition_error(request, ErrorCode::UnknownServerError);
        shared.failed(request, error);
    }
}

fn handle_partition(
    shared: &Shared,
    request: &PartitionRequest,
    data: &fetch::PartitionData,
    reservation: &Arc<Reservation>,
) {
    match data.error_code {
        ErrorCode::None if data.preferred_read_replica != BrokerId::NONE => {
            let until = Instant::now() + shared.client.config().metadata_age_max;
            let replica = data.preferred_read_replica;
            shared.state().redirected(request, replica, until);
        }
        ErrorCode::OffsetOutOfRange if request.preferred_replica.is_some() => {
            shared.state().return_to_leader(request);
        }
        ErrorCode::None => {
            let scan = scan(&data.records.0, request.from, AbortedTransactions::of(data));
            let ends = ends(data, shared.isolation);
            shared.state().add_fetched(request, ends, scan, reservation);
        }
        ErrorCode::OffsetOutOfRange if shared.config.offset_reset == OffsetReset::Error => {
            shared.state().halt(request, out_of_range(request));
        }
        ErrorCode::OffsetOutOfRange => shared.state().out_of_range(request),
        code => shared.failed(request, partition_error(request, code)),
    }
}

fn ends(data: &fetch::PartitionData, isolation: Isolation) -> Ends {
    let is_known = data.last_stable_offset >= Offset::ZERO;
    Ends {
        fetched_at: Instant::now(),
        high_watermark: data.high_watermark,
        readable: match isolation {
            Isolation::ReadCommitted if is_known => data.last_stable_offset,
            _ => data.high_watermark,
        },
    }
}

/// Refreshes the leaders of all assigned partitions, which later fetches then use.
async fn refresh_leaders(shared: Arc<Shared>) {
    let since = Instant::now();
    let assigned = shared.state().assigned().into_iter();
    let topics = assigned.map(|(topic, _)| topic).collect_set();
    let names = Vec::from_iter(topics.iter().map(|it| &**it));
    shared.client.prefetch_topics(&names).await;
    for topic in topics {
        // If this fails, the known leaders stay in use.
        let _ = shared.client.topic_since(&topic, since).await;
    }
}

/// Finds the leaders of these partitions of a topic.
async fn find_leaders(
    shared: Arc<Shared>,
    topic: Arc<str>,
    since: Instant,
    requests: Vec<PartitionRequest>,
) {
    match shared.client.topic_since(&topic, since).await {
        Ok(known) => {
            let (mut state, policy) = (shared.state(), shared.config.offset_reset);
            for request in &requests {
                state.leader_found(request, known.id, policy);
            }
        }
        Err(error) => {
            for request in &requests {
                shared.failed(request, error.clone());
            }
        }
    }
    shared.wake_poll.notify_one();
}

/// Finds the offset at which to continue after an offset out of range.
async fn reset(shared: Arc<Shared>, request: PartitionRequest) {
    let (topic, partition) = &request.key;
    let timestamp = match shared.config.offset_reset {
        OffsetReset::Latest => LATEST_TIMESTAMP,
        OffsetReset::Earliest | OffsetReset::Error => EARLIEST_TIMESTAMP,
    };
    let admin = shared.client.admin().with_isolation(shared.isolation);
    match admin.list_offset(topic, *partition, timestamp).await {
        Ok(offset) => {
            let retry_at = Instant::now() + shared.client.config().backoff(1);
            shared.state().reset(&request, offset, retry_at);
        }
        Err(error) => shared.failed(&request, error),
    }
    shared.wake_poll.notify_one();
}

fn partition_error(request: &PartitionRequest, code: ErrorCode) -> ClientError {
    ClientError::Partition {
        topic: request.key.0.to_string(),
        partition: request.key.1,
        code,
        message: denial::of_topic(code, Operation::Read, &request.key.0),
    }
}
