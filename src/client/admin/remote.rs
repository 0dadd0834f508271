//! Tiered topics, backups and restores.

use std::time::Duration;

use super::{Admin, check_code};
use crate::ClientError;
use crate::connection::Purpose;
use klamm_model::BrokerId;
use klamm_protocol::{describe_remote, restore, start_backup};

/// One request creates at least a whole topic, with several requests to the store for each partition.
const RESTORE_WAIT: Duration = Duration::from_secs(600);

impl Admin {
    /// What the partitions that a broker leads have in the bucket: those of one topic, or all.
    pub async fn describe_remote(
        &self,
        broker: BrokerId,
        topic: Option<&str>,
    ) -> Result<describe_remote::Response, ClientError> {
        let request = describe_remote::Request {
            topic: topic.map(String::from),
        };
        self.call_broker::<describe_remote::Api>(Some(broker), &request)
            .await
    }

    /// Has a broker upload everything that is waiting. It doesn't wait for the uploads.
    pub async fn start_backup(&self, broker: BrokerId) -> Result<(), ClientError> {
        let response = self
            .call_broker::<start_backup::Api>(Some(broker), &start_backup::Request {})
            .await?;
        check_code(
            format!("broker {broker}"),
            "StartBackup",
            response.error_code,
            response.error_message,
        )
    }

    /// Has a broker create the next topics of a restore.
    pub async fn restore(
        &self,
        broker: BrokerId,
        request: &restore::Request,
    ) -> Result<restore::Response, ClientError> {
        self.client.learn_of(broker).await?;
        let connection = self.client.broker(broker, Purpose::Control).await?;
        let mut response = connection
            .call::<restore::Api>(request, RESTORE_WAIT)
            .await?;
        check_code(
            format!("broker {broker}"),
            "Restore",
            response.error_code,
            response.error_message.take(),
        )?;
        Ok(response)
    }
}
