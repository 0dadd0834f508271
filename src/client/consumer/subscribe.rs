//! The consumer's API for groups.

use super::group::{Group, TopicSet};
use super::{Consumer, GroupConfig, RebalanceListener, SentOffsets};
use crate::groups::TransactionStamp;
use crate::{ClientError, GroupOffsets};

#[cfg(doc)]
use super::{Commits, ConsumerConfig};

impl Consumer {
    /// Joins a group, which spreads the partitions of these topics over its members. The assignment changes during
    /// [`Consumer::poll`]. Each partition is read from its committed offset on, or from where
    /// [`ConsumerConfig::offset_reset`] says if there is none.
    ///
    /// Records are delivered at least once: a partition's next owner gets those again that weren't committed.
    pub fn subscribe<'a>(
        &mut self,
        topics: impl IntoIterator<Item = &'a str>,
        group: impl Into<GroupConfig>,
    ) -> Result<(), ClientError> {
        self.join(each_alone(topics), group.into(), None)
    }

    /// Like [`Consumer::subscribe`], with a listener for changes of the assignment.
    pub fn subscribe_with<'a>(
        &mut self,
        topics: impl IntoIterator<Item = &'a str>,
        group: impl Into<GroupConfig>,
        listener: impl RebalanceListener + 'static,
    ) -> Result<(), ClientError> {
        self.join(each_alone(topics), group.into(), Some(Box::new(listener)))
    }

    /// Like [`Consumer::subscribe_with`]. If this member leads the group, the partitions with the same number in the topics of a
    /// set go to the same member.
    #[doc(hidden)]
    pub fn subscribe_copartitioned(
        &mut self,
        sets: Vec<TopicSet>,
        group: GroupConfig,
        listener: impl RebalanceListener + 'static,
    ) -> Result<(), ClientError> {
        self.join(sets, group, Some(Box::new(listener)))
    }

    /// Declares that the polled records of partitions that have moved were discarded, so transactions need no [`Consumer::rewind`].
    #[doc(hidden)]
    pub fn forget_lost_records(&mut self) {
        self.shared.state().forget_lost_records();
    }

    fn join(
        &mut self,
        topics: Vec<TopicSet>,
        group: GroupConfig,
        listener: Option<Box<dyn RebalanceListener>>,
    ) -> Result<(), ClientError> {
        if self.group.is_some() || !self.shared.state().assigned().is_empty() {
            let message = "the consumer is already in a group, or has manually assigned partitions";
            return Err(ClientError::Invalid(message.into()));
        }
        self.group = Some(Group::join(&self.shared, topics, group, listener)?);
        self.forget_lost_records();
        self.drive();
        Ok(())
    }

    /// Leaves the group, and stops reading its partitions. First commits all records that were returned, unless
    /// [commits are explicit](Commits::Explicit).
    pub async fn unsubscribe(&mut self) -> Result<(), ClientError> {
        match self.group.take() {
            Some(group) => group.close(&self.shared).await,
            None => Ok(()),
        }
    }

    /// Closes the consumer, after [`Consumer::unsubscribe`] if it is in a group. A dropped consumer only
    /// [leaves](Consumer::leave) its group, in the background.
    pub async fn close(mut self) -> Result<(), ClientError> {
        self.unsubscribe().await
    }

    /// Leaves the group without a commit, for an application that couldn't process its records. The next owners of
    /// the partitions get them again.
    pub async fn leave(mut self) {
        if let Some(group) = self.group.take() {
            group.leave().await;
        }
    }

    /// Commits all records that `poll` has returned.
    ///
    /// Fails with UNKNOWN_MEMBER_ID or ILLEGAL_GENERATION if the group has removed the consumer, because its
    /// heartbeats didn't arrive. Then its partitions have other owners, which get the uncommitted records again.
    pub async fn commit(&mut self) -> Result<(), ClientError> {
        self.in_group()?.commit().await
    }

    /// Commits these offsets of assigned partitions. Each is the offset of the next record to be read. For errors
    /// see [`Consumer::commit`].
    pub async fn commit_offsets(&mut self, offsets: &GroupOffsets) -> Result<(), ClientError> {
        self.in_group()?.commit_offsets(offsets).await
    }

    /// Moves each partition back to its committed offset, or else to where this consumer began to read it, so that
    /// `poll` returns the uncommitted records again. Call it after a [transaction](crate::Transaction) with polled records
    /// has failed or was aborted. Once a partition with such records has moved to another member, no transaction
    /// accepts the consumer's offsets before this call.
    ///
    /// A [seek](Consumer::seek) changes where the consumer began only if `poll` hasn't returned records of the partition.
    ///
    /// It waits for the outcome of transactions that have offsets of these partitions, up to
    /// [`GroupConfig::max_poll_interval`]. So it also continues at the right place after a commit with an unknown outcome.
    pub async fn rewind(&mut self) -> Result<(), ClientError> {
        self.in_group()?.rewind().await
    }

    /// Sends these offsets, or else the positions, to a transaction.
    pub(crate) async fn commit_in(
        &self,
        transaction: &TransactionStamp,
        chosen: Option<&GroupOffsets>,
    ) -> Result<SentOffsets, ClientError> {
        self.in_group()?.commit_in(transaction, chosen).await
    }

    fn in_group(&self) -> Result<&Group, ClientError> {
        let group = self.group.as_ref();
        group.ok_or_else(|| ClientError::Invalid("the consumer is not in a group".into()))
    }
}

fn each_alone<'a>(topics: impl IntoIterator<Item = &'a str>) -> Vec<TopicSet> {
    topics
        .into_iter()
        .map(|topic| [topic.into()].into())
        .collect()
}
