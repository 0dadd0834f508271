//! Which topics a member may see, for its regular expression.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::super::MemberId;
use crate::access::{Access, Policy};
use klamm_model::{Caller, Operation, Resource};

/// Who has sent the members' last heartbeats. This isn't stored: a new coordinator learns it from the next ones. Empty
/// if ACLs aren't enforced.
pub(in super::super) type Viewers = BTreeMap<MemberId, Viewer>;

/// The sender of a heartbeat, if ACLs are enforced.
#[derive(Clone)]
pub struct Viewer {
    policy: Arc<Policy>,
    caller: Arc<Caller>,
}

impl Viewer {
    /// All viewers of a broker have the same policy.
    pub fn new(policy: Arc<Policy>, caller: Caller) -> Viewer {
        let caller = Arc::new(caller);
        Viewer { policy, caller }
    }

    /// Equal for viewers that see the same topics. The address matters only if an ACL names one.
    pub(super) fn key(&self, by_address: bool) -> impl Ord + '_ {
        (
            &self.caller.principal,
            &self.caller.roles,
            by_address.then_some(self.caller.address),
        )
    }

    pub(super) fn may_describe(&self, access: &Access, topic: &str) -> bool {
        let topic = Resource::topic(topic);
        let decision = access.decide(&self.policy, &self.caller, Operation::Describe, topic);
        decision.is_allowed()
    }
}

impl PartialEq for Viewer {
    fn eq(&self, other: &Viewer) -> bool {
        self.caller == other.caller
    }
}

impl fmt::Debug for Viewer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.caller.fmt(f)
    }
}
