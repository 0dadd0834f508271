//! Commits of a member. They run one after the other, so that none overtakes another. Each uses the member's
//! current identity, and is retried while the coordinator moves or the group rebalances.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::channel::{MemberChannel, OwnershipEpoch};
use super::membership::Identity;
use super::{GroupConfig, TopicPartition};
use crate::ClientError;
use crate::consumer::Shared;
use crate::consumer::state::State;
use crate::coordinator::{Coordinator, refused};
use crate::groups::{TransactionStamp, first_error, offset_commit_topics};
use klamm_model::{ErrorCode, Offset};
use klamm_protocol::offset_commit;

/// Longer pauses would only delay a failover.
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// The offsets of the next records to be read.
pub(super) type Offsets = BTreeMap<TopicPartition, Offset>;

/// Whether offsets count at once, or with a transaction.
#[derive(Clone, Copy)]
pub(super) enum Destination<'a> {
    Group,
    Transaction(&'a TransactionStamp),
}

#[derive(Debug)]
pub(super) struct Committer {
    pub shared: Arc<Shared>,
    pub channel: Arc<MemberChannel>,
    pub coordinator: Arc<Coordinator>,
    pub config: Arc<GroupConfig>,
    lock: tokio::sync::Mutex<()>,
}

impl Committer {
    pub fn new(
        shared: Arc<Shared>,
        channel: Arc<MemberChannel>,
        coordinator: Arc<Coordinator>,
        config: Arc<GroupConfig>,
    ) -> Committer {
        Committer {
            shared,
            channel,
            coordinator,
            config,
            lock: tokio::sync::Mutex::new(()),
        }
    }

    /// Commits the offsets from `offsets_to_commit`. They are computed anew for each attempt, since partitions may be revoked
    /// meanwhile. Retries until the timeout or the end of the epoch in which the records were read.
    pub async fn commit(
        &self,
        epoch: OwnershipEpoch,
        timeout: Duration,
        offsets_to_commit: impl Fn(&State) -> Result<Offsets, ClientError>,
    ) -> Result<(), ClientError> {
        let committed = self.commit_to(Destination::Group, epoch, timeout, offsets_to_commit);
        committed.await.map(drop)
    }

    /// Like [`Committer::commit`]. Returns the offsets of the last attempt.
    pub async fn commit_to(
        &self,
        to: Destination<'_>,
        epoch: OwnershipEpoch,
        timeout: Duration,
        offsets_to_commit: impl Fn(&State) -> Result<Offsets, ClientError>,
    ) -> Result<Offsets, ClientError> {
        let _lock = self.lock.lock().await;
        let deadline = Instant::now() + timeout;
        let mut failures = 0;
        loop {
            // Read before the epoch: after a loss, the member's new identity must not be used.
            let status = self.channel.status();
            let offsets = offsets_to_commit(&self.shared.state())?;
            if offsets.is_empty() {
                return Ok(offsets);
            }
            if self.channel.has_ended(epoch) {
                return Err(self.refused(to, ErrorCode::UnknownMemberId));
            }
            let error = match status.identity {
                Some(identity) => match self.commit_once(to, &identity, &offsets).await {
                    Ok(()) => return Ok(offsets),
                    Err(error) => self.check_retriable(&identity, error)?,
                },
                None => {
                    let error = self.refused(to, ErrorCode::UnknownMemberId);
                    match status.is_joining {
                        true => error,
                        false => return Err(error),
                    }
                }
            };
            failures += 1;
            let config = self.shared.client.config();
            let pause = PAUSE_MAX.min(match to {
                Destination::Group => config.backoff(failures),
                Destination::Transaction(_) => config.quick_backoff(failures),
            });
            if Instant::now() + pause > deadline {
                return Err(error);
            }
            sleep(pause).await;
        }
    }

    async fn commit_once(
        &self,
        to: Destination<'_>,
        identity: &Identity,
        offsets: &Offsets,
    ) -> Result<(), ClientError> {
        let named = offsets.iter().map(|((t, p), offset)| (&**t, *p, *offset));
        let request = offset_commit::Request {
            group_id: self.config.group_id.clone(),
            generation_id_or_member_epoch: identity.generation,
            member_id: identity.member_id.clone(),
            group_instance_id: self.config.instance_id.clone(),
            topics: offset_commit_topics(named),
            ..Default::default()
        };
        if let Destination::Transaction(transaction) = to {
            transaction.commit_once(&self.coordinator, request).await?;
            let mut state = self.shared.state();
            offsets
                .iter()
                .for_each(|(key, offset)| state.offset_sent(key, *offset));
            return Ok(());
        }
        let answer =
            self.coordinator
                .call::<offset_commit::Api>(&request, Duration::ZERO, first_error);
        let response = answer.await?;
        self.mark_committed(offsets, &response);
        match first_error(&response) {
            None => Ok(()),
            Some(code) => Err(self.refused(to, code)),
        }
    }

    /// Some partitions may have succeeded although others failed.
    fn mark_committed(&self, offsets: &Offsets, response: &offset_commit::Response) {
        let mut state = self.shared.state();
        for topic in &response.topics {
            let name: Arc<str> = topic.name.as_str().into();
            let done = topic.partitions.iter().filter(|it| it.error_code.is_ok());
            for partition in done {
                let key = (name.clone(), partition.partition_index);
                if let Some(offset) = offsets.get(&key) {
                    state.offset_sent(&key, *offset);
                    state.committed(&key, *offset);
                }
            }
        }
    }

    /// Returns the error as `Ok` if the commit can be retried.
    fn check_retriable(
        &self,
        identity: &Identity,
        error: ClientError,
    ) -> Result<ClientError, ClientError> {
        match error.code() {
            Some(ErrorCode::RebalanceInProgress) => Ok(error),
            Some(
                ErrorCode::IllegalGeneration
                | ErrorCode::UnknownMemberId
                | ErrorCode::GroupIdNotFound,
            ) => {
                let status = self.channel.status();
                if status.is_joining || status.identity.as_ref() != Some(identity) {
                    return Ok(error);
                }
                self.channel.request_heartbeat();
                Err(error)
            }
            Some(ErrorCode::FencedInstanceId) => {
                self.channel.request_heartbeat();
                Err(error)
            }
            // Not retriable here: the partition was read before, so the topic was deleted.
            Some(ErrorCode::UnknownTopicOrPartition) => Err(error),
            _ if error.is_retriable() => Ok(error),
            _ => Err(error),
        }
    }

    fn refused(&self, to: Destination<'_>, code: ErrorCode) -> ClientError {
        let api = match to {
            Destination::Group => "OffsetCommit",
            Destination::Transaction(_) => "TxnOffsetCommit",
        };
        refused(&self.config.group_id, api, code)
    }
}
