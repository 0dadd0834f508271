//! InjectFault: stops, panics or stalls an actor, fills or slows the disk, or sets the clock. Only in builds for chaos tests.

use std::time::Duration;

use crate::{Session, invalid, with_error};
use klamm_actors::chaos::{DiskFault, Fault};
use klamm_actors::status::Registry;
use klamm_model::{Refusal, Timestamp};
use klamm_protocol::inject_fault::{Request, Response};

pub async fn answer(registry: &Registry, request: Request, _: &Session) -> Response {
    with_error!(inject(registry, &request).err(), Response)
}

/// The kinds of faults that aren't about an actor.
const DISK: &str = "disk";
const CLOCK: &str = "clock";

fn inject(registry: &Registry, request: &Request) -> Result<(), Refusal> {
    let amount = u64::try_from(request.amount).unwrap_or(0);
    if request.kind == DISK {
        return inject_into_disk(&request.fault, amount);
    }
    if request.kind == CLOCK {
        return set_clock(&request.fault, request.amount);
    }
    let stall = Duration::from_millis(amount);
    let fault = match request.fault.as_str() {
        "stop" => Fault::Stop,
        "panic" => Fault::Panic,
        "stall" => Fault::Stall(stall),
        other => {
            let message = format!("the fault must be stop, panic or stall, but is {other:?}");
            return Err(invalid(message));
        }
    };
    let found = registry.find(&request.kind, &request.name);
    let injected = found.is_some_and(|status| status.faults.inject(fault));
    if injected {
        return Ok(());
    }
    Err(invalid(format!(
        "there is no {} {:?}",
        request.kind, request.name
    )))
}

fn inject_into_disk(fault: &str, amount: u64) -> Result<(), Refusal> {
    let fault = match fault {
        "fill" => DiskFault::Fill { room_bytes: amount },
        "free" => DiskFault::Free,
        "slow" => DiskFault::Slow { delay_ms: amount },
        other => {
            return Err(invalid(format!(
                "a disk's fault must be fill, free or slow, but is {other:?}"
            )));
        }
    };
    fault.inject();
    Ok(())
}

fn set_clock(fault: &str, ahead_ms: i64) -> Result<(), Refusal> {
    if fault != "set" {
        return Err(invalid(format!(
            "a clock's fault must be set, but is {fault:?}"
        )));
    }
    Timestamp::set_clock_ahead(ahead_ms);
    Ok(())
}
