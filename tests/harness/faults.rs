//! Breaks a broker's actors and disks by name.

use klamm_model::ErrorCode;
use klamm_protocol::inject_fault;

use crate::eventually;
use crate::wire::Wire;

impl Wire {
    /// `amount`: milliseconds of a stall, bytes of a disk.
    pub fn inject(&mut self, kind: &str, name: &str, fault: &str, amount: i32) -> ErrorCode {
        let request = inject_fault::Request {
            kind: kind.into(),
            name: name.into(),
            fault: fault.into(),
            amount: amount.into(),
        };
        self.call::<inject_fault::Api>(&request).error_code
    }

    /// Stalls a service until it is killed.
    pub fn stall_service(&mut self, name: &str) {
        assert!(self.inject("service", name, "stall", i32::MAX).is_ok());
    }

    /// Makes a service panic, and waits until it runs again.
    pub fn kill_service(&mut self, name: &str) {
        let before = self.actor("service", name).restarts;
        assert!(self.inject("service", name, "panic", 0).is_ok(), "{name}");
        eventually(&format!("{name} runs again"), || {
            let service = self.actor("service", name);
            service.restarts > before && service.state == "running"
        });
    }
}
