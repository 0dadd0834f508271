//! The error codes of transaction coordinators for clients of earlier versions.

use crate::Session;
use klamm_model::{ErrorCode, Refusal};

/// First version of AddPartitionsToTxn, AddOffsetsToTxn and EndTxn with PRODUCER_FENCED.
pub const FENCED_VERSION: i16 = 2;

/// `fenced_version` is the API's first version with PRODUCER_FENCED.
pub fn code_for_client(refusal: &Refusal, session: &Session, fenced_version: i16) -> ErrorCode {
    match refusal.code {
        ErrorCode::ProducerFenced if session.predates(fenced_version) => {
            ErrorCode::InvalidProducerEpoch
        }
        code => code,
    }
}
