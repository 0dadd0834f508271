//! Faults by name, for chaos tests.

use std::time::Duration;

use super::{Admin, check_code, millis};
use crate::ClientError;
use klamm_model::BrokerId;
use klamm_protocol::inject_fault;

impl Admin {
    /// Breaks an actor by its kind and name: `fault` is `stop`, `panic` or `stall`, and `stall` how long it stalls.
    pub async fn inject_fault(
        &self,
        broker: Option<BrokerId>,
        kind: &str,
        name: &str,
        fault: &str,
        stall: Duration,
    ) -> Result<(), ClientError> {
        let amount = millis(stall).into();
        self.inject(broker, [kind, name, fault], amount).await
    }

    /// Limits the room on the broker's disk to this many more bytes. `None` removes the limit.
    pub async fn fill_disk(
        &self,
        broker: Option<BrokerId>,
        room_bytes: Option<u64>,
    ) -> Result<(), ClientError> {
        let fault = if room_bytes.is_some() { "fill" } else { "free" };
        let room = room_bytes.unwrap_or_default();
        let amount = i64::try_from(room).unwrap_or(i64::MAX);
        self.inject(broker, ["disk", "", fault], amount).await
    }

    /// Delays each sync of the broker's disk by this time. Zero ends the delay.
    pub async fn slow_disk(
        &self,
        broker: Option<BrokerId>,
        delay: Duration,
    ) -> Result<(), ClientError> {
        let amount = i64::try_from(delay.as_millis()).unwrap_or(i64::MAX);
        self.inject(broker, ["disk", "", "slow"], amount).await
    }

    /// Sets the wall clock of the broker's process `ahead_ms` milliseconds ahead of its machine's, or behind if that is
    /// negative. A restart resets it.
    pub async fn set_clock(
        &self,
        broker: Option<BrokerId>,
        ahead_ms: i64,
    ) -> Result<(), ClientError> {
        self.inject(broker, ["clock", "", "set"], ahead_ms).await
    }

    async fn inject(
        &self,
        broker: Option<BrokerId>,
        [kind, name, fault]: [&str; 3],
        amount: i64,
    ) -> Result<(), ClientError> {
        let request = inject_fault::Request {
            kind: kind.to_string(),
            name: name.to_string(),
            fault: fault.to_string(),
            amount,
        };
        let response = self.call_broker::<inject_fault::Api>(broker, &request);
        let response = response.await?;
        check_code(
            format!("{kind} {name}"),
            "InjectFault",
            response.error_code,
            response.error_message,
        )
    }
}
