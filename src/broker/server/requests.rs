//! The requests of a connection that aren't answered yet.

use std::time::Instant;

use tokio::task::AbortHandle;

use super::reader::Charge;
use klamm_api::produce::PendingProduce;
use klamm_protocol::{Envelope, Request};

/// A request that has started.
pub struct InFlight {
    pub ticket: Ticket,
    pub work: Work,
}

/// A request that hasn't started.
pub struct WaitingRequest {
    pub ticket: Ticket,
    pub request: Request,
}

/// The data of a request that its response needs.
#[derive(Clone, Copy)]
pub struct Ticket {
    /// The number of the request on its connection.
    pub number: u64,
    pub envelope: Envelope,
    pub charge: Charge,
    pub arrived: Instant,
}

pub enum Work {
    Produce(PendingProduce),
    /// A task, which is aborted when the connection ends.
    Task(AbortHandle),
}
