//! Plans the reads of a Fetch request, and waits until there is enough to read.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{FutureExt, join_all, pending, select_all};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::isolation_of;
use super::requested::{Requested, Rights};
use crate::{Replicas, Session, wait_time};
use klamm_actors::partition::{
    Directory, FirstBatch, LocalTopic, PlannedRead, Rack, Read, ReadFrom, ReadReply, ReadableBytes,
    Reader,
};
use klamm_actors::tier::{PendingDownload, TieredLog};
use klamm_engine::fetch_session::WantedPartition;
use klamm_engine::metadata::MetadataImage;
use klamm_model::{ErrorCode, Isolation, Offset, Operation, Refusal};
use klamm_protocol::fetch::Request;
use klamm_record::BatchHeader;

/// How long a fetch that has nothing else waits for the bucket, even if it asks not to wait. Then it gets an error, since its
/// client would take an empty answer for the end of the records.
const DOWNLOAD_WAIT: Duration = Duration::from_secs(5);

/// The plan for a partition, or the reason why it can't be read.
pub(super) type PlanResult = Result<ReadReply, Refusal>;

/// Waits until there is enough to read, or until the timeout. `bytes_max` is the limit for the whole response.
pub(super) async fn wait(
    replicas: &Replicas,
    session: &Session,
    request: &Request,
    requested: &Requested,
    bytes_max: usize,
) -> Vec<PlanResult> {
    let began = Instant::now();
    let deadline = began + wait_time(request.max_wait_ms);
    let bytes_min = usize::try_from(request.min_bytes).unwrap_or(0);
    let bytes_min = bytes_min.min(bytes_max);
    let rack = Some(&*request.rack_id).filter(|rack| !rack.is_empty());
    let mut round = Round {
        replicas,
        session,
        isolation: isolation_of(request.isolation_level),
        rack: rack.map(|name| Rack {
            name: name.into(),
            listener: session.listener.name,
        }),
        bytes_max,
        is_first: true,
        more: Arc::default(),
        downloads: RefCell::default(),
    };
    loop {
        let rights = Rights::now(session);
        let found = round.plan_all(requested).await;
        let downloads = round.downloads.take();
        let needs_download = !downloads.is_empty()
            && (request.max_wait_ms <= 0 || bytes_min == 0)
            && plans(&found).all(PlannedRead::is_empty);
        if is_enough(&found, bytes_min.max(needs_download.into())).await {
            return found;
        }
        tokio::select! {
            () = round.more.notified() => {}
            () = rights.changed() => {}
            () = any_of(downloads) => {}
            () = sleep_until(if needs_download { began + DOWNLOAD_WAIT } else { deadline }) => {
                return if needs_download { fail_downloads(found) } else { found };
            }
            () = session.stopping().cancelled() => return found,
        }
        round.is_first = false;
        round.more = Arc::default();
    }
}

async fn any_of(downloads: Vec<PendingDownload<'_>>) {
    match downloads.is_empty() {
        true => pending().await,
        false => drop(select_all(downloads).await),
    }
}

fn fail_downloads(mut found: Vec<PlanResult>) -> Vec<PlanResult> {
    for reply in found.iter_mut().flatten() {
        if let Ok(ReadFrom::Bucket(error)) = &mut reply.found {
            error.get_or_insert(ErrorCode::KafkaStorageError);
        }
    }
    found
}

/// A topic that the caller may read.
struct Topic<'a> {
    name: &'a str,
    local: Option<&'a LocalTopic>,
    /// Only a read of a replica that exists counts as an access.
    is_audited: Cell<bool>,
}

/// One round of planning all partitions.
struct Round<'a> {
    replicas: &'a Replicas,
    session: &'a Session,
    isolation: Isolation,
    rack: Option<Rack>,
    bytes_max: usize,
    is_first: bool,
    /// Notified when a partition has more records.
    more: Arc<Notify>,
    /// The downloads that this round's partitions are waiting for.
    downloads: RefCell<Vec<PendingDownload<'a>>>,
}

impl<'a> Round<'a> {
    /// Sends messages only to the replicas that may have something to read.
    async fn plan_all(&self, requested: &Requested) -> Vec<PlanResult> {
        let (mut found, questions) = self.plan_at_once(requested);
        for (index, answer) in join_all(questions).await {
            found[index] = answer;
        }
        found
    }

    /// Returns a result for each partition, and the questions to replicas. An answer replaces the result with its index.
    fn plan_at_once(
        &self,
        requested: &Requested,
    ) -> (
        Vec<PlanResult>,
        Vec<impl Future<Output = (usize, PlanResult)>>,
    ) {
        let mut found = Vec::with_capacity(requested.partitions.len());
        let mut questions = Vec::new();
        let directory = self.replicas.partitions.current();
        let image = self.replicas.cluster.image();
        let topics = requested.readable_topics(self.session);
        let topics = Vec::from_iter(topics.map(|name| self.topic(name?, &directory, &image)));
        for (wanted, topic) in requested.with_topics(&topics) {
            let log = match self.log(topic, wanted.key.partition) {
                Ok(log) => log,
                Err(refusal) => {
                    found.push(Err(refusal));
                    continue;
                }
            };
            let is_behind = self.is_first && log.replica.gauges().has_acknowledged_unsynced();
            let mut read = self.read(wanted, wanted.ask.fetch_offset);
            if !is_behind && let Some(reply) = log.read_at_end(&mut read) {
                found.push(Ok(reply));
                continue;
            }
            let (index, question) = (found.len(), self.plan(log, wanted, read, is_behind));
            questions.push(question.map(move |answer| (index, answer)));
            found.push(Err(ErrorCode::UnknownServerError.into()));
        }
        (found, questions)
    }

    /// This broker's replicas of a topic, unless that is private.
    fn topic<'t>(
        &self,
        name: &'t str,
        directory: &'t Directory,
        image: &MetadataImage,
    ) -> Result<Topic<'t>, Refusal> {
        (self.replicas.cluster).check_not_private(self.session, Operation::Read, name)?;
        let (local, is_audited) = (directory.topic_of(image, name), Cell::new(false));
        Ok(Topic {
            name,
            local,
            is_audited,
        })
    }

    fn log(
        &self,
        topic: &Result<Topic<'_>, Refusal>,
        partition: i32,
    ) -> Result<TieredLog<'a>, Refusal> {
        let topic = topic.as_ref().map_err(Clone::clone)?;
        let replica = topic
            .local
            .and_then(|local| local.partitions.get(&partition));
        let replica = replica.ok_or_else(|| self.replicas.no_replica(topic.name, partition))?;
        if !topic.is_audited.replace(true) {
            self.session.guard.audit_access(Operation::Read, topic.name);
        }
        Ok(self.replicas.tiers.log(replica.clone()))
    }

    async fn plan(
        &self,
        log: TieredLog<'a>,
        wanted: &WantedPartition,
        read: Read,
        is_behind: bool,
    ) -> PlanResult {
        let reply = self.plan_records(&log, wanted, read).await?;
        // A consumer that gets to the end expects what was acknowledged before it asked.
        match plan(&reply).filter(|_| is_behind) {
            Some(plan) if reads_everything(plan).await => {
                Box::pin(async {
                    log.replica.await_acknowledged().await;
                    let read = self.read(wanted, wanted.ask.fetch_offset);
                    self.plan_records(&log, wanted, read).await
                })
                .await
            }
            _ => Ok(reply),
        }
    }

    /// Plans a read that finds records, if there are any: it doesn't end after empty batches, because of a limit or
    /// with its segment.
    async fn plan_records(
        &self,
        log: &TieredLog<'a>,
        wanted: &WantedPartition,
        mut read: Read,
    ) -> PlanResult {
        loop {
            let (reply, download) = log.read(read).await?;
            self.downloads.borrow_mut().extend(download);
            let partial = plan(&reply).filter(|plan| plan.is_limited() || !plan.reaches_end());
            let Some(partial) = partial else {
                return Ok(reply);
            };
            match partial.measure().await.skip_to {
                Some(next) => read = self.read(wanted, next),
                None => return Ok(reply),
            }
        }
    }

    fn read(&self, wanted: &WantedPartition, offset: Offset) -> Read {
        let bytes_max = usize::try_from(wanted.ask.partition_max_bytes).unwrap_or(0);
        Read {
            current_leader_epoch: wanted.ask.current_leader_epoch,
            offset,
            bytes_max: bytes_max.min(self.bytes_max),
            first: FirstBatch::Always,
            isolation: self.isolation,
            rack: self.rack.clone(),
            reader: Some(Reader::new(&self.more)),
        }
    }
}

async fn reads_everything(plan: &PlannedRead) -> bool {
    let readable = plan.measure().await;
    plan.reaches_end() && readable.total <= plan.bytes_max().max(readable.first_batch)
}

/// Whether the response can be sent. Errors are reported at once, and so are records of a closed segment or
/// the bucket. A request without partitions never waits: Java clients end their session with one.
/// The bucket's errors wait, so that clients don't spin.
async fn is_enough(found: &[PlanResult], bytes_min: usize) -> bool {
    let is_served_here = |found: &PlanResult| {
        found.as_ref().is_ok_and(|reply| {
            matches!(
                reply.found,
                Ok(ReadFrom::Here(_) | ReadFrom::Nowhere | ReadFrom::Bucket(_))
            )
        })
    };
    let plans = Vec::from_iter(plans(found));
    if found.is_empty()
        || !found.iter().all(is_served_here)
        || plans
            .iter()
            .any(|plan| !plan.reaches_end() || (plan.is_download() && !plan.is_empty()))
    {
        return true;
    }
    let at_most = plans.iter().map(|plan| plan.bytes_max()).sum::<usize>();
    if at_most < bytes_min || bytes_min <= BatchHeader::LEN {
        // If there are any bytes, they are at least a batch.
        return at_most >= bytes_min;
    }
    let mut bytes = 0;
    for plan in plans {
        let ReadableBytes { total, .. } = plan.measure().await;
        bytes += total.min(plan.bytes_max());
    }
    bytes >= bytes_min
}

/// The plan, if there is anything to read here.
fn plan(reply: &ReadReply) -> Option<&PlannedRead> {
    match &reply.found {
        Ok(ReadFrom::Here(plan)) => Some(plan),
        _ => None,
    }
}

pub(super) fn plans(found: &[PlanResult]) -> impl Iterator<Item = &PlannedRead> {
    found.iter().flatten().filter_map(plan)
}

/// The most that the reads return together. The first batch is returned whole even if it exceeds `bytes_max`.
pub(super) async fn planned_bytes(found: &[PlanResult], bytes_max: usize) -> usize {
    let first_batch = match plans(found).find(|plan| !plan.is_empty()) {
        Some(plan) if plan.is_limited() => plan.measure().await.first_batch,
        _ => 0,
    };
    let all: usize = plans(found).map(PlannedRead::bytes_max).sum();
    all.min(bytes_max).max(first_batch)
}
