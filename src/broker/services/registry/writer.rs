//! The writer appends to `_schemas`. Its mailbox puts this node's changes in order.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use super::store::Store;
use super::{Query, TOPIC};
use klamm_client::{Appender, ClientError, ProducerRecord};
use klamm_model::{ErrorCode, Offset};
use klamm_registry::{Answer, ApiError, Record};

/// How long a change is decided again because other nodes were faster.
const TIME_MAX: Duration = Duration::from_secs(20);
/// How long another node's record is waited for before the next attempt.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// Further requests wait for room.
const MAILBOX_CAPACITY: usize = 16;

/// A request that may change something.
pub struct Change {
    query: Arc<Query>,
    reply: oneshot::Sender<Result<Answer, ApiError>>,
}

pub struct WriterHandle(mpsc::Sender<Change>);

/// The mailbox outlives a restart of the writer, so only the change in progress fails.
pub fn mailbox() -> (WriterHandle, mpsc::Receiver<Change>) {
    let (sender, mailbox) = mpsc::channel(MAILBOX_CAPACITY);
    (WriterHandle(sender), mailbox)
}

impl WriterHandle {
    pub async fn change(&self, query: Arc<Query>) -> Result<Answer, ApiError> {
        let (reply, answer) = oneshot::channel();
        // If this fails, it drops `reply`.
        let _ = self.0.send(Change { query, reply }).await;
        let stopped =
            "the registry's writer stopped, so the change may or may not have taken effect";
        answer
            .await
            .unwrap_or_else(|_| Err(ApiError::store(stopped)))
    }
}

/// Makes one change at a time. Once it has begun one, it finishes it even if the caller disconnects.
pub async fn run(store: &Store, mailbox: &mut mpsc::Receiver<Change>) {
    let mut appender = store.client().appender(TOPIC, 0);
    while let Some(Change { query, reply }) = mailbox.recv().await {
        if !reply.is_closed() {
            let _ = reply.send(change(store, &mut appender, &query).await);
        }
    }
}

/// Decides on the current state, and appends the records after it, until a decision is the last one for the request.
async fn change(
    store: &Store,
    appender: &mut Appender,
    query: &Arc<Query>,
) -> Result<Answer, ApiError> {
    let mut deadline = Instant::now() + TIME_MAX;
    let mut first_answer = None;
    while Instant::now() < deadline {
        let (decision, next) = store.decide(query).await?;
        let answer = first_answer.clone().unwrap_or(decision.answer);
        if decision.records.is_empty() {
            return Ok(answer);
        }
        if !store.has_topic()? {
            store.create_topic().await?;
        }
        // A change of several batches is one event.
        let audited = first_answer
            .is_none()
            .then(|| query.begin_change(&store.state, &answer));
        let mut audited = audited.unwrap_or_default().saved().await;
        match append(appender, next, &decision.records).await {
            Ok(next) => {
                audited.finish(ErrorCode::None);
                store.replayed_to(next).await?;
                if !decision.has_more {
                    return Ok(answer);
                }
                first_answer = Some(answer);
                deadline = Instant::now() + TIME_MAX;
            }
            Err(error) if error.code() == Some(ErrorCode::UnexpectedOffset) => {
                audited.withdraw();
                // Another node has written there. Its record can be read once it is committed.
                let _ = timeout(WAIT_MAX, store.replayed_to(Offset(next.0 + 1))).await;
            }
            Err(error) => return Err(ApiError::store(format!("can't write to {TOPIC}: {error}"))),
        }
    }
    Err(ApiError::timeout(
        "timed out, because other nodes kept changing the schemas",
    ))
}

async fn append(
    appender: &mut Appender,
    at: Offset,
    records: &[Record],
) -> Result<Offset, ClientError> {
    let records = records.iter().map(|record| ProducerRecord {
        key: Some(&record.key),
        value: record.value.as_deref(),
        ..ProducerRecord::to(TOPIC)
    });
    let records: Vec<_> = records.collect();
    appender.append(at, &records).await
}
