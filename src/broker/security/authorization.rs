//! Decides what a caller may do, by the ACLs in the metadata.
//!
//! There are two kinds of checks. [`Guard::require`] is for what a request names: a denial is an error for the
//! client, and is counted and logged. [`Guard::allows`] is a question, such as whether a listing shows a topic, and
//! leaves no trace. Where several rights would do, only the narrowest is required. So the counted denials are the ACLs
//! that the clients lack, and no more.
//!
//! The dispatcher checks rights on the cluster ([`Needs::Cluster`](klamm_protocol::api::Needs)), and the handlers all
//! others, before they look at anything else.

mod decisions;
mod denials;
pub(crate) mod message;

use std::sync::Arc;

use klamm_engine::access::{Access, Policy};
use klamm_model::{Authorization, Caller, ErrorCode, Operation, Refusal, Resource, ResourceType};

pub use decisions::Decisions;
pub use denials::Denial;

#[cfg(doc)]
use crate::Guard;
use crate::audit::Audit;
use denials::Denials;

/// The settings of authorization, and the denials of this broker.
pub struct Authorizer {
    mode: Authorization,
    pub(crate) policy: Arc<Policy>,
    denials: Denials,
    audit: Audit,
}

impl Authorizer {
    /// An authorizer that hasn't denied anything yet.
    pub fn new(mode: Authorization, policy: Policy) -> Authorizer {
        Authorizer {
            mode,
            policy: Arc::new(policy),
            denials: Denials::default(),
            audit: Audit::default(),
        }
    }

    /// Also records each denial there.
    pub(crate) fn with_audit(self, audit: Audit) -> Authorizer {
        Authorizer { audit, ..self }
    }

    /// `security.authorization`.
    pub fn mode(&self) -> Authorization {
        self.mode
    }

    /// The rules besides the ACLs.
    pub fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Whether the ACLs are looked at.
    pub fn is_on(&self) -> bool {
        self.mode != Authorization::Off
    }

    /// Whether what the ACLs deny is refused.
    pub(crate) fn enforces(&self) -> bool {
        self.mode == Authorization::Acls
    }

    /// Fails if the caller may not do this. A denial is counted and logged, also if the mode is `report`. `action` is
    /// for the log: the name of an API, or the method and route of an HTTP request.
    pub fn require(
        &self,
        access: &Access,
        caller: &Caller,
        action: &str,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), Refusal> {
        match !self.is_on() || self.grants(access, caller, operation, resource) {
            true => Ok(()),
            false => self.deny(caller, action, operation, resource),
        }
    }

    /// The denials since the start, ordered by principal, and the number of those that didn't fit in the table.
    pub fn denials(&self) -> (Vec<Denial>, u64) {
        self.denials.list()
    }

    /// What the ACLs say, whatever the mode is.
    pub(crate) fn grants(
        &self,
        access: &Access,
        caller: &Caller,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        let decision = access.decide(&self.policy, caller, operation, resource);
        decision.is_allowed()
    }

    /// The ACLs don't allow this.
    #[cold]
    pub(crate) fn deny(
        &self,
        caller: &Caller,
        action: &str,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), Refusal> {
        (self.audit).denial(caller, action, operation, resource, self.enforces());
        let message = || message::denied(&caller.principal, operation, resource);
        if self.denials.count(&caller.principal, operation, resource) {
            let verb = match self.enforces() {
                true => "is",
                false => "would be",
            };
            let address = caller.address;
            log::info!("{action} from {address} {verb} denied: {}", message());
        }
        match self.enforces() {
            true => Err(Refusal::new(code_of(resource.kind), message())),
            false => Ok(()),
        }
    }
}

fn code_of(kind: ResourceType) -> ErrorCode {
    match kind {
        ResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
        ResourceType::Group => ErrorCode::GroupAuthorizationFailed,
        ResourceType::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
        // Kafka's code for the other two belongs to the APIs of delegation tokens.
        ResourceType::Cluster | ResourceType::DelegationToken | ResourceType::User => {
            ErrorCode::ClusterAuthorizationFailed
        }
    }
}
