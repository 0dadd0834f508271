//! The sender of one partition in one transaction.
//!
//! It retries like any other, but never changes its identity: a batch that is given up fails the transaction. Its first
//! batch is sent alone too, since a partition that doesn't know the producer id accepts any sequence number.

use std::sync::Arc;

use super::Sender;
use crate::ProduceError;
use crate::producer::attempt::Failure;
use crate::producer::transaction::Progress;
use klamm_model::ErrorCode;

impl Sender {
    /// Runs until the transaction is flushed or has failed, and reports the outcome of every batch.
    pub(in crate::producer) async fn run_in(mut self, transaction: Arc<Progress>) {
        self.transaction = Some(transaction.clone());
        tokio::select! {
            biased;
            () = transaction.failed() => {}
            () = self.send_all() => return,
        }
        let error = Progress::undelivered(&self.partition);
        self.partition.close(error.clone());
        self.fail_all(&error);
    }

    /// The error with which this failure ends the transaction, if no retry can help.
    pub(super) fn ends_transaction(&self, failure: &Failure) -> Option<ProduceError> {
        self.transaction.as_ref()?;
        let (topic, partition) = (self.partition.topic.to_string(), self.partition.index);
        let fatal = |code, message: &String| ProduceError::Fatal {
            topic: topic.clone(),
            partition,
            code,
            message: message.clone(),
        };
        match failure {
            Failure::Retry { .. } | Failure::NotAppended { .. } => None,
            Failure::NotSendable(error) => Some(error.clone().into()),
            Failure::UnknownProducer(message) => Some(fatal(ErrorCode::UnknownProducerId, message)),
            Failure::Fatal(code, message) => Some(fatal(*code, message)),
            Failure::Refused(code, message) => Some(ProduceError::Refused {
                topic,
                partition,
                code: *code,
                message: message.clone(),
            }),
        }
    }
}
