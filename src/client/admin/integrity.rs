//! Whether the replicas' logs are intact and agree.

use super::{Admin, check_code};
use crate::ClientError;
use klamm_model::BrokerId;
use klamm_protocol::{describe_integrity, verify_log};

impl Admin {
    /// What a broker knows to be wrong with its logs, and when it last scrubbed them.
    pub async fn describe_integrity(
        &self,
        broker: BrokerId,
    ) -> Result<describe_integrity::Response, ClientError> {
        let request = describe_integrity::Request {};
        let mut response = self
            .call_broker::<describe_integrity::Api>(Some(broker), &request)
            .await?;
        let (code, message) = (response.error_code, response.error_message.take());
        check_code(
            format!("broker {broker}"),
            "DescribeIntegrity",
            code,
            message,
        )?;
        Ok(response)
    }

    /// Has a broker verify the next part of a partition on all replicas. Any broker can, but only the leader notices an
    /// in-sync replica that is too short.
    pub async fn verify_log(
        &self,
        broker: Option<BrokerId>,
        request: &verify_log::Request,
    ) -> Result<verify_log::Response, ClientError> {
        let mut response = self.call_broker::<verify_log::Api>(broker, request).await?;
        let (code, message) = (response.error_code, response.error_message.take());
        check_code(
            format!("{}-{}", request.topic, request.partition),
            "VerifyLog",
            code,
            message,
        )?;
        Ok(response)
    }
}
