//! Produce: checks the batches, sends them to their partitions, and collects the results.
//!
//! Compressed batches may become very large, so only a few are checked at once. The others are checked by the threads
//! of [`Replicas::checkers`](crate::Replicas::checkers), which also decode records for schema validation, and recompress batches for topics
//! with another `compression.type`. All batches of the same read of the connection wait for them, so that each partition
//! gets a connection's batches in order.

mod appends;
mod mirrors;
mod rights;
mod rules;
mod schemas;
mod unconfirmed;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use smallvec::SmallVec;

use super::current_leaders::CurrentLeaders;
use crate::activity::RequestTrace;
use crate::{ApiContext, Session, wait_time};
use klamm_actors::partition::{
    AppendKey, AppendRefusal, AppendReplies, AppendResult, AppendTicket, Directory, LocalTopic,
    PartitionHandle,
};
use klamm_engine::metadata::internal_topics::is_coordinator_topic;
use klamm_engine::replica::Acks;
use klamm_model::{ErrorCode, Offset, Refusal, Timestamp, TopicId, TopicName, Uptime, cut_message};
use klamm_protocol::describe_traces::Trace;
use klamm_protocol::produce::{
    BatchIndexAndErrorMessage, PartitionProduceData, PartitionProduceResponse, Request, Response,
    TopicProduceData, TopicProduceResponse,
};
use klamm_record::{self as record, RefusedRecord};

pub use appends::Appends;
pub use schemas::{InvalidRecords, SchemaValidator};

pub(crate) use unconfirmed::UnconfirmedBatches;

use appends::{Item, report_refusal};
use rules::{BatchRules, Stage, refusal};
use unconfirmed::Sequenced;

/// First version with TRANSACTION_ABORTABLE.
const ABORTABLE_VERSION: i16 = 11;
/// First version that adds a partition to the transaction, without AddPartitionsToTxn (KIP-890).
const ADDS_PARTITIONS_VERSION: i16 = 12;

fn record_error(record: &RefusedRecord) -> BatchIndexAndErrorMessage {
    BatchIndexAndErrorMessage {
        batch_index: record.index,
        batch_index_error_message: Some(record.fault.to_string()),
    }
}

/// A Produce request that waits for the results of its batches.
pub struct PendingProduce {
    acks: Result<Acks, ErrorCode>,
    /// Whether the request's version is below [`ABORTABLE_VERSION`].
    predates_abortable: bool,
    response: Response,
    batches: SmallVec<[PendingBatch; 1]>,
    waiting_for: usize,
    unconfirmed: Rc<UnconfirmedBatches>,
    /// Only a sampled request has one.
    trace: Option<Box<RequestTrace>>,
}

/// A batch of such a request.
#[derive(Clone, Copy)]
struct PendingBatch {
    /// The indexes of its topic and partition in the response.
    place: (usize, usize),
    sequenced: Option<Sequenced>,
}

/// The reaction to a completed request.
pub enum Answer {
    /// Send this response.
    Response(Response),
    /// Send nothing, since the request has acks=0.
    Nothing,
    /// Close the connection. With acks=0 this is the only way to report an error, as in Kafka.
    Disconnect,
}

/// The destination of a request's batches.
pub struct RequestAppends<'a> {
    /// The number of the request on its connection.
    pub request: u64,
    /// When the request was read.
    pub arrived: Instant,
    /// Receives the results, each with the numbers of the request and of the batch in it.
    pub replies: &'a Arc<dyn AppendReplies>,
    /// Collects the batches of all requests of a read.
    pub appends: &'a mut Appends,
}

/// Checks a request, and adds its batches to `to.appends`.
pub fn begin(
    context: &ApiContext,
    request: Request,
    session: &Session,
    to: RequestAppends<'_>,
) -> PendingProduce {
    let RequestAppends {
        request: id,
        arrived,
        replies,
        appends,
    } = to;
    let now = Timestamp::now();
    let deadline = Uptime::after(wait_time(request.timeout_ms));
    let topics = request.topic_data.iter();
    let batches = topics.map(|topic| topic.partition_data.len()).sum();
    let mut pending = PendingProduce {
        acks: Acks::from_code(request.acks),
        predates_abortable: session.predates(ABORTABLE_VERSION),
        response: Response {
            responses: Vec::with_capacity(request.topic_data.len()),
            ..Default::default()
        },
        batches: SmallVec::with_capacity(batches),
        waiting_for: 0,
        unconfirmed: session.unconfirmed.clone(),
        trace: RequestTrace::sample(arrived, batches),
    };
    let of_transaction = rights::check_transaction(session, &request);
    let version = session.transaction_version(ADDS_PARTITIONS_VERSION);
    let transactions = &context.coordinators.transactions;
    let verifier =
        (request.transactional_id).map(|id| transactions.verifier_for(id.into(), version));
    let directory = context.replicas.partitions.current();
    for topic in request.topic_data {
        let name = of_transaction.clone();
        let name = name.and_then(|()| rights::check_topic(&context.cluster, session, &topic));
        let name = name.and_then(|name| mirrors::check_right(session, &topic, name));
        let target = name.and_then(|name| Target::find(context, &directory, &topic, name, now));
        pending.begin_topic(topic.name, topic.topic_id, topic.partition_data.len());
        for data in topic.partition_data {
            let key = AppendKey {
                request: id,
                batch: pending.begin_batch(&data),
            };
            let expected_offset = data.expected_offset;
            let needs_known_producer = pending.follows_unconfirmed(key.batch);
            let budget = &mut appends.inline_bytes_left;
            match prepare(context, &pending, &target, data, budget) {
                Ok(prepared) => appends.push(
                    prepared.partition,
                    Item {
                        stage: prepared.stage,
                        rules: prepared.rules,
                        expected_offset,
                        needs_known_producer,
                        verifier: verifier.clone(),
                        acks: prepared.acks,
                        deadline,
                        ticket: AppendTicket::new(replies.clone(), key)
                            .traced(pending.trace.as_mut().map(|it| it.add_batch(key.batch))),
                    },
                ),
                Err(refusal) => pending.set_result(key.batch, Err(refusal)),
            }
        }
    }
    pending
}

/// The topic of some batches.
struct Target<'a> {
    /// The name, if the request only has the ID.
    name: Option<TopicName>,
    /// This broker's replicas of the topic, and the rules for batches.
    local: Option<(&'a LocalTopic, BatchRules)>,
    /// Whether the batches are a mirror's.
    has_copies: bool,
}

impl Target<'_> {
    fn find<'a>(
        context: &ApiContext,
        directory: &'a Directory,
        topic: &TopicProduceData,
        name: Option<TopicName>,
        now: Timestamp,
    ) -> Result<Target<'a>, Refusal> {
        let topic_name = name.as_ref().map_or(&*topic.name, TopicName::as_str);
        if is_coordinator_topic(topic_name) {
            let message = "clients can't write to an internal topic";
            return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
        }
        let local = directory.topic_of(&context.cluster.image(), topic_name);
        if let Some(local) = local {
            mirrors::check_writer(topic_name, &local.config, topic)?;
        }
        let rules = |config| BatchRules::new(&context.replicas, topic_name, config, now);
        let local = local.map(|local| (local, rules(&local.config)));
        let has_copies = topic.mirror_source.is_some();
        Ok(Target {
            name,
            local,
            has_copies,
        })
    }
}

/// A batch without errors so far.
struct Prepared<'a> {
    partition: &'a PartitionHandle,
    stage: Stage,
    rules: BatchRules,
    acks: Acks,
}

fn prepare<'a>(
    context: &ApiContext,
    pending: &PendingProduce,
    target: &Result<Target<'a>, Refusal>,
    data: PartitionProduceData,
    inline_bytes_left: &mut usize,
) -> Result<Prepared<'a>, AppendRefusal> {
    let acks = match (target, pending.acks) {
        (Err(refusal), _) if refusal.code.is_denial() => Err(refusal.clone()),
        (_, acks) => acks.map_err(Refusal::from),
    }?;
    let Target {
        name,
        local,
        has_copies,
    } = target.as_ref().map_err(Clone::clone)?;
    let no_replica = || {
        let name = name
            .as_ref()
            .map_or(pending.topic_name(), TopicName::as_str);
        context.replicas.no_replica(name, data.index)
    };
    let (local, rules) = local.as_ref().ok_or_else(no_replica)?;
    let partition = local.partitions.get(&data.index).ok_or_else(no_replica)?;
    let stage = if *has_copies {
        let size_max = context.replicas.settings.batch_bytes_max;
        record::validate_copy(data.records.0, data.expected_offset, size_max).map(Stage::Accepted)
    } else {
        let batch = record::validate_within(data.records.0, &rules.limits, inline_bytes_left);
        batch.map(|batch| rules.check_at_once(batch, &*context.replicas.schemas))
    };
    let stage = stage.map_err(|error| refusal(&error));
    let stage = stage.inspect_err(|refused| report_refusal(partition, refused))?;
    Ok(Prepared {
        partition,
        stage,
        rules: rules.clone(),
        acks,
    })
}

impl PendingProduce {
    fn begin_topic(&mut self, name: String, topic_id: TopicId, batches: usize) {
        self.response.responses.push(TopicProduceResponse {
            name,
            topic_id,
            partition_responses: Vec::with_capacity(batches),
        });
    }

    /// Adds the next batch of the last topic to the response.
    fn begin_batch(&mut self, data: &PartitionProduceData) -> usize {
        let index = data.index;
        if let Some(topic) = self.response.responses.last_mut() {
            topic.partition_responses.push(PartitionProduceResponse {
                index,
                error_code: ErrorCode::UnknownServerError,
                base_offset: Offset::NONE,
                log_append_time_ms: Timestamp::NONE,
                log_start_offset: Offset::NONE,
                error_message: None,
                ..Default::default()
            });
            let partition = topic.partition_responses.len() - 1;
            let topic = (&*topic.name, topic.topic_id);
            let sequenced = self.unconfirmed.note(topic, index, &data.records.0);
            let place = (self.response.responses.len() - 1, partition);
            self.batches.push(PendingBatch { place, sequenced });
        }
        self.waiting_for += 1;
        self.batches.len() - 1
    }

    fn follows_unconfirmed(&self, batch: usize) -> bool {
        let sequenced = self.batches.get(batch).and_then(|batch| batch.sequenced);
        sequenced.is_some_and(|batch| batch.follows_unconfirmed)
    }

    /// The name of the last topic in the request.
    fn topic_name(&self) -> &str {
        self.response.responses.last().map_or("", |t| &t.name)
    }

    /// Stores the result of a batch.
    pub fn set_result(&mut self, batch: usize, result: AppendResult) {
        let Some(&batch) = self.batches.get(batch) else {
            return;
        };
        let (topic, partition) = batch.place;
        let place = &mut self.response.responses[topic].partition_responses[partition];
        match result {
            Ok(receipt) => {
                place.error_code = ErrorCode::None;
                place.base_offset = receipt.base_offset;
                place.log_append_time_ms = receipt.log_append_time;
                place.log_start_offset = receipt.log_start_offset;
                if let Some(sequenced) = batch.sequenced {
                    self.unconfirmed.confirm(sequenced);
                }
            }
            Err(AppendRefusal { refusal, records }) => {
                place.error_code = match refusal.code {
                    ErrorCode::TransactionAbortable if self.predates_abortable => {
                        ErrorCode::InvalidTxnState
                    }
                    code => code,
                };
                place.error_message = refusal.into_message();
                place.record_errors = records.iter().map(record_error).collect();
            }
        }
        self.waiting_for -= 1;
    }

    /// Adds the current leaders of partitions that this broker doesn't lead (KIP-951).
    fn add_leaders(&mut self, context: &ApiContext, session: &Session) {
        let mut leaders = CurrentLeaders::new(&context.cluster, session);
        for topic in &mut self.response.responses {
            for place in &mut topic.partition_responses {
                let (code, index) = (place.error_code, place.index);
                place.current_leader =
                    leaders.after_error(code, &topic.name, topic.topic_id, index);
            }
        }
        self.response.node_endpoints = leaders.into_endpoints();
    }

    /// Whether the results of all batches are known.
    pub fn is_complete(&self) -> bool {
        self.waiting_for == 0
    }

    /// What the trace of a batch says besides its times.
    fn describe(&self, batch: usize, context: &ApiContext, session: &Session) -> Trace {
        let (topic, partition) = self.batches[batch].place;
        let topic = &self.response.responses[topic];
        let (image, result) = (
            context.cluster.image(),
            &topic.partition_responses[partition],
        );
        let name = image
            .topic(topic.topic_id)
            .map_or(&*topic.name, |it| it.name.as_str());
        Trace {
            time: Timestamp::now(),
            client_id: cut_message(&session.client_id()).to_string(),
            partition: format!("{name}-{}", result.index),
            batches: self.batches.len() as u64,
            error_code: result.error_code,
            ..Trace::default()
        }
    }

    /// Returns the response. All results must be known.
    pub fn finish(mut self, context: &ApiContext, session: &Session) -> Answer {
        if let Some(trace) = self.trace.take() {
            trace.finish(&context.activity, |batch| {
                self.describe(batch, context, session)
            });
        }
        if self.acks != Ok(Acks::None) {
            if self.has_errors() {
                self.add_leaders(context, session);
            }
            return Answer::Response(self.response);
        }
        match self.has_errors() {
            true => Answer::Disconnect,
            false => Answer::Nothing,
        }
    }

    fn has_errors(&self) -> bool {
        let topics = self.response.responses.iter();
        let mut results = topics.flat_map(|topic| &topic.partition_responses);
        results.any(|result| !result.error_code.is_ok())
    }
}
