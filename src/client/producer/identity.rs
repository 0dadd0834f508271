//! The identity by which brokers recognise resent batches (KIP-98).

use crate::denial;
use crate::{Client, ClientError};
use klamm_model::ErrorCode;
use klamm_protocol::init_producer_id;
use klamm_record::ProducerStamp;

/// The producer's id and epoch, assigned by the broker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Identity {
    pub producer_id: i64,
    pub producer_epoch: i16,
}

impl Identity {
    /// A new one, which nobody else has.
    pub async fn request(client: &Client) -> Result<Identity, ClientError> {
        let request = init_producer_id::Request {
            transactional_id: None,
            transaction_timeout_ms: 0,
            ..Default::default()
        };
        let response = client.call_any::<init_producer_id::Api>(&request).await?;
        match response.error_code {
            ErrorCode::None => Ok(Identity {
                producer_id: response.producer_id,
                producer_epoch: response.producer_epoch,
            }),
            code => Err(ClientError::Refused {
                address: "the cluster".into(),
                api: "InitProducerId",
                code,
                message: denial::of_idempotence(code),
            }),
        }
    }

    /// Marks a batch as this producer's, with the sequence number of its first record.
    pub fn stamp(self, base_sequence: i32) -> ProducerStamp {
        ProducerStamp {
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            base_sequence,
        }
    }
}
