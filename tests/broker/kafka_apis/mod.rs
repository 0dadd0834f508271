//! The APIs of Kafka's tools and administrators on the Kafka listener. Where the broker lacks a feature (an
//! authorizer, more than one log directory), each part gets the code and message that Kafka 4.3 gives.

use klamm_harness::wire::{Event, Wire, kafka_frame, kafka_response};

mod cluster;
mod configs;
mod features;
mod log_dirs;
mod offsets;
mod quorum;
mod quotas;
mod security;
mod topics;
mod transactions;
pub mod versions;

/// Asks in a version of its own.
pub fn ask<A: klamm::protocol::Api>(
    wire: &mut Wire,
    version: i16,
    request: &A::Request,
) -> A::Response {
    wire.send_bytes(&kafka_frame::<A>(version, 1, request))
        .unwrap();
    match wire.next_event().unwrap() {
        Event::Frame(frame) => kafka_response::<A>(version, &frame).unwrap().1,
        Event::Closed => panic!("{} {version}: closed", A::KEY.name()),
    }
}
