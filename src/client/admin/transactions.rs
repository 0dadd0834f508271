//! Transactions as their coordinators know them (KIP-664).

mod partitions;

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Admin, check_code, millis, only_result};
use crate::coordinator::{Coordinator, Retries};
use crate::{ClientError, TopicPartition};
use klamm_model::{
    BrokerId, Collect, ErrorCode, LeaderEpoch, ProducerIdentity, TRANSACTIONS_TOPIC, Timestamp,
};
use klamm_protocol::{describe_transactions, init_producer_id, list_transactions};

pub use partitions::OpenTransaction;

/// The states of a transaction that has begun and isn't complete.
const OPEN_STATES: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];
/// How many transactional ids one request describes.
const DESCRIBED_AT_ONCE_MAX: usize = 500;
/// How long a request is retried while coordinators or leaders move.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);

/// A transactional id, with its open or last transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionDescription {
    /// The producer's name.
    pub transactional_id: String,
    /// The broker that coordinates it.
    pub coordinator: BrokerId,
    /// Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit or CompleteAbort.
    pub state: String,
    /// The producer that has the name now.
    pub producer: ProducerIdentity,
    /// How long a transaction may be open.
    pub timeout: Duration,
    /// When the transaction began, by the coordinator's clock. `None` if there has been none.
    pub started_at: Option<Timestamp>,
    /// The partitions of an open transaction.
    pub partitions: BTreeSet<TopicPartition>,
    /// Whether the last abort was caused by the timeout.
    pub timed_out: bool,
}

impl TransactionDescription {
    /// Whether a transaction has begun, and isn't complete in all its partitions.
    pub fn is_open(&self) -> bool {
        OPEN_STATES.contains(&&*self.state)
    }

    /// `None` if the coordinator doesn't know the id.
    fn from_wire(
        coordinator: BrokerId,
        state: describe_transactions::TransactionState,
    ) -> Result<Option<TransactionDescription>, ClientError> {
        if state.error_code == ErrorCode::TransactionalIdNotFound {
            return Ok(None);
        }
        let by = format!("broker {coordinator}");
        check_code(by, "DescribeTransactions", state.error_code, None)?;
        let partitions = state.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions.map(|partition| (topic.topic.as_str().into(), *partition))
        });
        let started_at = state.transaction_start_time_ms;
        Ok(Some(TransactionDescription {
            partitions: partitions.collect_set(),
            transactional_id: state.transactional_id,
            coordinator,
            state: state.transaction_state,
            producer: ProducerIdentity {
                id: state.producer_id,
                epoch: state.producer_epoch,
            },
            timeout: Duration::from_millis(state.transaction_timeout_ms.max(0) as u64),
            started_at: (started_at.0 >= 0).then_some(started_at),
            timed_out: state.timed_out,
        }))
    }
}

impl Admin {
    /// All transactional ids, sorted. With `open_for` only those whose transaction has been open for longer than that.
    /// Fails if any coordinator can't be asked.
    pub async fn list_transactions(
        &self,
        open_for: Option<Duration>,
    ) -> Result<Vec<TransactionDescription>, ClientError> {
        let mut request = list_transactions::Request::default();
        if let Some(open_for) = open_for {
            request.state_filters = OPEN_STATES.map(str::to_owned).into();
            request.duration_filter = i64::try_from(open_for.as_millis()).unwrap_or(i64::MAX);
        }
        let mut listed = self.ask_coordinators(&request).await?;
        listed.retain(|it| open_for.is_none() || it.is_open());
        Ok(listed)
    }

    /// The transactional ids that have these producer ids, sorted.
    pub async fn transactions_of(
        &self,
        producer_ids: &BTreeSet<i64>,
    ) -> Result<Vec<TransactionDescription>, ClientError> {
        if producer_ids.is_empty() {
            return Ok(Vec::new());
        }
        let request = list_transactions::Request {
            producer_id_filters: producer_ids.iter().copied().collect(),
            ..Default::default()
        };
        self.ask_coordinators(&request).await
    }

    /// `None` if the cluster doesn't know the id.
    pub async fn describe_transaction(
        &self,
        transactional_id: &str,
    ) -> Result<Option<TransactionDescription>, ClientError> {
        // Asking for a coordinator would create the topic.
        if self.state_leaders().await?.is_empty() {
            return Ok(None);
        }
        let coordinator = Coordinator::of_transactions(self.client.clone(), transactional_id);
        let request = describe_transactions::Request {
            transactional_ids: vec![transactional_id.to_owned()],
        };
        let describe = || async {
            let (broker, connection) = coordinator.connect().await?;
            let call = connection.begin::<describe_transactions::Api>(&request, Duration::ZERO);
            let response = coordinator.answer(broker, call.await?).await?;
            let state = only_result(response.transaction_states, "DescribeTransactions")?;
            if state.error_code != ErrorCode::TransactionalIdNotFound {
                coordinator.check("DescribeTransactions", state.error_code)?;
            }
            TransactionDescription::from_wire(broker, state)
        };
        Retries::new(&self.client, RETRY_TIMEOUT)
            .run(describe)
            .await
    }

    /// Takes a transactional id from its producer, as a newer producer would. That aborts its open transaction, unless
    /// the commit has begun. Returns when the transaction is complete.
    pub async fn fence_producer(&self, of: &TransactionDescription) -> Result<(), ClientError> {
        let coordinator = Coordinator::of_transactions(self.client.clone(), &of.transactional_id);
        let request = init_producer_id::Request {
            transactional_id: Some(of.transactional_id.clone()),
            // No transaction follows, and the producer's own timeout may exceed today's limit.
            transaction_timeout_ms: millis(of.timeout.min(Duration::from_secs(1))),
            ..Default::default()
        };
        let fence = || async {
            let code = |response: &init_producer_id::Response| Some(response.error_code);
            let call = coordinator.call::<init_producer_id::Api>(&request, Duration::ZERO, code);
            coordinator.check("InitProducerId", call.await?.error_code)
        };
        let timeout = self.client.config().request_timeout;
        Retries::new(&self.client, timeout).run(fence).await
    }

    /// Repeats the request until no coordinator has moved meanwhile, since its ids could be missing.
    async fn ask_coordinators(
        &self,
        request: &list_transactions::Request,
    ) -> Result<Vec<TransactionDescription>, ClientError> {
        let ask = || async {
            let leaders = self.state_leaders().await?;
            let brokers: Option<BTreeSet<BrokerId>> = leaders.iter().map(|it| it.0).collect();
            let mut all = Vec::new();
            for broker in brokers.ok_or_else(|| unavailable("a partition has no leader"))? {
                all.extend(self.ask_coordinator(broker, request).await?);
            }
            if !leaders.is_empty() && self.state_leaders().await? != leaders {
                return Err(unavailable("its leaders are changing"));
            }
            all.sort_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
            Ok(all)
        };
        Retries::new(&self.client, RETRY_TIMEOUT).run(ask).await
    }

    async fn ask_coordinator(
        &self,
        broker: BrokerId,
        request: &list_transactions::Request,
    ) -> Result<Vec<TransactionDescription>, ClientError> {
        let listed = self.call_broker::<list_transactions::Api>(Some(broker), request);
        let listed = listed.await?;
        let by = format!("broker {broker}");
        check_code(by, "ListTransactions", listed.error_code, None)?;
        let mut described = Vec::new();
        for some in listed.transaction_states.chunks(DESCRIBED_AT_ONCE_MAX) {
            let request = describe_transactions::Request {
                transactional_ids: some.iter().map(|it| it.transactional_id.clone()).collect(),
            };
            let call = self.call_broker::<describe_transactions::Api>(Some(broker), &request);
            for state in call.await?.transaction_states {
                described.extend(TransactionDescription::from_wire(broker, state)?);
            }
        }
        Ok(described)
    }

    /// The leader of each partition of [`TRANSACTIONS_TOPIC`].
    async fn state_leaders(&self) -> Result<Vec<(Option<BrokerId>, LeaderEpoch)>, ClientError> {
        match self.describe_topic(TRANSACTIONS_TOPIC).await {
            Ok(topic) => {
                let partitions = topic.partitions.iter();
                Ok(partitions.map(|it| (it.leader, it.leader_epoch)).collect())
            }
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                Ok(Vec::new())
            }
            Err(error) => Err(error),
        }
    }
}

fn unavailable(why: &str) -> ClientError {
    ClientError::Topic {
        topic: TRANSACTIONS_TOPIC.to_owned(),
        code: ErrorCode::CoordinatorNotAvailable,
        message: why.to_owned(),
    }
}
