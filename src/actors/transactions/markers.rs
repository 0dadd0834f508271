//! Writes a transaction's markers: one request to each node that leads some of its partitions, until all are committed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::Transactions;
use crate::partition::{
    AppendKey, AppendMarker, AppendReplies, AppendResult, AppendTicket, MarkerRequest,
};
use klamm_engine::coordinator::Markers;
use klamm_engine::metadata::MetadataImage;
use klamm_model::{BrokerId, ErrorCode, OFFSETS_TOPIC, PartitionId, TopicPartition, Uptime, lock};
use klamm_protocol::peer::Kind;

/// How long one attempt waits for a marker's commit.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between attempts is a tenth of the time since the first, within these bounds. New metadata end it.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// After this time missing markers are logged.
const WARNING_AFTER: Duration = Duration::from_secs(30);

/// A partition whose marker isn't known to be committed, with the reason.
type Missing = (TopicPartition, ErrorCode);

pub(super) async fn write_all(transactions: &Transactions, mut markers: Markers) {
    if markers.has_timed_out {
        log::info!(
            "the transaction of {:?} timed out, aborting it",
            markers.transactional_id
        );
    }
    let began = Instant::now();
    let mut has_warned = false;
    loop {
        let image = transactions.image();
        let missing = attempt(transactions, &image, &markers).await;
        let Some((partition, code)) = missing.first() else {
            return;
        };
        if !has_warned && began.elapsed() > WARNING_AFTER {
            has_warned = true;
            log::warn!(
                "the transaction of {:?} can't be completed, because partition {partition} rejects its marker: {code}",
                markers.transactional_id
            );
        }
        markers.partitions = missing.into_iter().map(|(it, _)| it).collect();
        let pause = sleep((began.elapsed() / 10).clamp(PAUSE_MIN, PAUSE_MAX));
        transactions
            .unless(|now| now.version() != image.version(), pause)
            .await;
    }
}

/// Sends each marker once.
async fn attempt(
    transactions: &Transactions,
    image: &MetadataImage,
    markers: &Markers,
) -> Vec<Missing> {
    let mut by_leader: BTreeMap<BrokerId, Vec<(&TopicPartition, MarkerRequest)>> = BTreeMap::new();
    let mut unknown = Vec::new();
    for name in &markers.partitions {
        match request_for(image, markers, name) {
            Some((leader, request)) => by_leader.entry(leader).or_default().push((name, request)),
            None => unknown.push(name),
        }
    }
    let sent = by_leader.into_iter().map(|(leader, requests)| async move {
        let (names, requests): (Vec<_>, Vec<_>) = requests.into_iter().unzip();
        let mut codes = send(transactions, leader, &requests).await.into_iter();
        let mut code = || codes.next().unwrap_or(ErrorCode::NotLeaderOrFollower);
        let results = names.into_iter().map(|name| (name.clone(), code()));
        results
            .filter(|(_, code)| !is_settled(*code))
            .collect::<Vec<_>>()
    });
    let mut missing = join_all(sent).await.concat();
    missing.extend(not_deleted(transactions, unknown).await);
    missing
}

/// `None` if the metadata don't have the partition.
fn request_for(
    image: &MetadataImage,
    markers: &Markers,
    name: &TopicPartition,
) -> Option<(BrokerId, MarkerRequest)> {
    let topic = image.topic_by_name(name.topic.as_str())?;
    let partition = topic.partition(name.partition)?;
    let request = MarkerRequest {
        partition: PartitionId {
            topic_id: topic.id,
            partition: name.partition,
        },
        leader_epoch: partition.leader_epoch,
        marker: markers.marker,
        version: markers.version,
        position: Some(markers.position),
    };
    Some((partition.leader, request))
}

/// A partition that has a later epoch or transaction of the producer needs no marker for this one.
fn is_settled(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::None | ErrorCode::InvalidProducerEpoch)
}

/// Returns the result for each request, or none if the leader doesn't answer or is replaced meanwhile.
async fn send(
    transactions: &Transactions,
    leader: BrokerId,
    requests: &[MarkerRequest],
) -> Vec<ErrorCode> {
    let has_moved = |image: &MetadataImage| {
        let epoch_of =
            |request: &MarkerRequest| image.partition(request.partition).map(|it| it.leader_epoch);
        requests
            .iter()
            .any(|request| epoch_of(request) != Some(request.leader_epoch))
    };
    let sent = async {
        match leader == transactions.resources.node {
            true => Ok(transactions.append_markers(requests).await),
            false => {
                transactions
                    .call(leader, Kind::WRITE_MARKERS, &requests)
                    .await
            }
        }
    };
    let codes = transactions.unless(has_moved, sent).await;
    codes.and_then(Result::ok).unwrap_or_default()
}

/// Of partitions that this node doesn't know, returns those that may exist: its metadata may lag behind their leaders'.
async fn not_deleted(transactions: &Transactions, unknown: Vec<&TopicPartition>) -> Vec<Missing> {
    if unknown.is_empty() {
        return Vec::new();
    }
    let image = transactions.resources.controller.current_image().await;
    let may_exist = |name: &&TopicPartition| match &image {
        Ok(image) => (image.topic_by_name(name.topic.as_str()))
            .is_some_and(|it| it.partition(name.partition).is_some()),
        Err(_) => true,
    };
    let missing = unknown.into_iter().filter(may_exist);
    missing
        .map(|name| (name.clone(), ErrorCode::UnknownTopicOrPartition))
        .collect()
}

impl Transactions {
    /// Appends markers to partitions that this node leads. Returns the result of each when it is committed.
    pub(super) async fn append_markers(&self, requests: &[MarkerRequest]) -> Vec<ErrorCode> {
        let appended = join_all(requests.iter().map(|it| self.append_marker(*it))).await;
        let codes = appended.into_iter().map(|it| it.err().unwrap_or_default());
        codes.collect()
    }

    /// Appends a marker to a partition that this node leads, and waits for its commit.
    pub async fn append_marker(&self, request: MarkerRequest) -> Result<(), ErrorCode> {
        let image = self.image();
        let topic = image.topic(request.partition.topic_id);
        if topic.ok_or(ErrorCode::UnknownTopicId)?.name.as_str() == OFFSETS_TOPIC {
            let groups = self.resources.groups.coordinators();
            let written = timeout(COMMIT_TIMEOUT, groups.write_marker(request)).await;
            return written.unwrap_or(Err(ErrorCode::RequestTimedOut));
        }
        let partition = self
            .resources
            .partitions
            .current()
            .by_id(&request.partition)
            .cloned();
        let (to, result) = oneshot::channel();
        let key = AppendKey::default();
        partition
            .ok_or(ErrorCode::NotLeaderOrFollower)?
            .append_marker(AppendMarker {
                request,
                deadline: Uptime::after(COMMIT_TIMEOUT),
                ticket: AppendTicket::new(Arc::new(Reply(Mutex::new(Some(to)))), key),
            });
        let result = timeout(COMMIT_TIMEOUT, result)
            .await
            .map_err(|_| ErrorCode::RequestTimedOut)?;
        let result = result.map_err(|_| ErrorCode::NotLeaderOrFollower)?;
        result.map(drop).map_err(|refused| refused.refusal.code)
    }
}

/// Receives the result of one append.
struct Reply(Mutex<Option<oneshot::Sender<AppendResult>>>);

impl AppendReplies for Reply {
    fn deliver(&self, mut results: Vec<(AppendKey, AppendResult)>) {
        let to = lock(&self.0).take();
        if let (Some(to), Some((_, result))) = (to, results.pop()) {
            // An error means that nobody waits for the answer any more.
            let _ = to.send(result);
        }
    }
}
