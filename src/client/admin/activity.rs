//! What brokers have measured: usage, history, actors and traces. For Klamm's own tools, so the types may change.

use super::{Admin, check_code};
use crate::ClientError;
use klamm_model::BrokerId;
use klamm_protocol::{
    describe_client_metrics, describe_group_history, describe_history, describe_traces,
    describe_usage, inspect_actors, list_lags,
};

#[doc(hidden)]
impl Admin {
    /// The usage of all topics on this broker, or of one with its partitions.
    pub async fn describe_usage(
        &self,
        broker: BrokerId,
        topic: Option<&str>,
    ) -> Result<describe_usage::Response, ClientError> {
        let request = describe_usage::Request {
            topic: topic.map(str::to_owned),
        };
        self.call_broker::<describe_usage::Api>(Some(broker), &request)
            .await
    }

    /// The traffic of this broker, or of one topic on it.
    pub async fn describe_history(
        &self,
        broker: BrokerId,
        request: &describe_history::Request,
    ) -> Result<describe_history::Response, ClientError> {
        let response = self.call_broker::<describe_history::Api>(Some(broker), request);
        let mut response = response.await?;
        let (code, message) = (response.error_code, response.error_message.take());
        check_code(format!("broker {broker}"), "DescribeHistory", code, message)?;
        Ok(response)
    }

    /// A group's lag over time.
    pub async fn describe_group_history(
        &self,
        group: &str,
        seconds: i32,
    ) -> Result<describe_group_history::Response, ClientError> {
        let request = describe_group_history::Request {
            group_id: group.to_owned(),
            seconds,
        };
        let code = |response: &describe_group_history::Response| Some(response.error_code);
        let response = self.call_coordinator::<describe_group_history::Api>(group, &request, code);
        let mut response = response.await?;
        let (code, message) = (response.error_code, response.error_message.take());
        check_code(
            format!("group {group}"),
            "DescribeGroupHistory",
            code,
            message,
        )?;
        Ok(response)
    }

    /// The lags of this broker's groups, as of its last sample.
    pub async fn list_lags(
        &self,
        broker: BrokerId,
    ) -> Result<Vec<list_lags::SampledGroup>, ClientError> {
        let response = self.call_broker::<list_lags::Api>(Some(broker), &list_lags::Request {});
        Ok(response.await?.groups)
    }

    /// The busiest actors of this broker, by kind.
    pub async fn inspect_actors(
        &self,
        broker: BrokerId,
        request: &inspect_actors::Request,
    ) -> Result<Vec<inspect_actors::ActorKind>, ClientError> {
        let response = self.call_broker::<inspect_actors::Api>(Some(broker), request);
        let response = response.await?;
        let (code, message) = (response.error_code, response.error_message);
        check_code(format!("broker {broker}"), "InspectActors", code, message)?;
        Ok(response.kinds)
    }

    /// The slowest and the latest of the Produce requests that this broker has sampled.
    pub async fn describe_traces(
        &self,
        broker: BrokerId,
    ) -> Result<describe_traces::Response, ClientError> {
        let request = describe_traces::Request {};
        let response = self.call_broker::<describe_traces::Api>(Some(broker), &request);
        let mut response = response.await?;
        let (code, message) = (response.error_code, response.error_message.take());
        check_code(format!("broker {broker}"), "DescribeTraces", code, message)?;
        Ok(response)
    }

    /// The clients that send their metrics to this broker, with the values of the one that has this instance id.
    pub async fn describe_client_metrics(
        &self,
        broker: BrokerId,
        instance_id: &str,
    ) -> Result<Vec<describe_client_metrics::ClientReport>, ClientError> {
        let request = describe_client_metrics::Request {
            instance_id: instance_id.to_owned(),
        };
        let response = self
            .call_broker::<describe_client_metrics::Api>(Some(broker), &request)
            .await?;
        check_code(
            format!("broker {broker}"),
            "DescribeClientMetrics",
            response.error_code,
            response.error_message,
        )?;
        Ok(response.clients)
    }
}
