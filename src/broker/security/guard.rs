//! [`Guard`]: checks the rights of one caller, and records what it does.

use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use crate::Security;
use crate::audit::{ChangeEvent, PendingChanges, SeenTopics};
use crate::authentication::Identity;
use crate::authorization::{Decisions, message};
use klamm_engine::group::Viewer;
use klamm_model::Operation::{Alter, AlterConfigs, Create, Delete, Write};
use klamm_model::{
    Caller, ErrorCode, Operation, Refusal, Resource, ResourceType, SQL_PREFIX, TopicId, TopicName,
};

/// What the transactional ids of connectors begin with. Whoever uses one can end a source's transaction, so that takes the
/// right to manage all connectors, whatever the ACLs on transactional ids say.
pub const CONNECTOR_TRANSACTION_PREFIX: &str = "_klamm-connect-";

/// A caller on one connection, and what it is doing. Clones share the cached decisions.
#[derive(Clone)]
pub struct Guard {
    shared: Rc<Shared>,
    /// The name of the request in the log and the audit.
    pub action: &'static str,
}

struct Shared {
    security: Arc<Security>,
    identity: Identity,
    caller: Caller,
    decisions: Decisions,
    seen_topics: SeenTopics,
}

impl Guard {
    /// The guard of a client at this address.
    pub fn new(
        security: Arc<Security>,
        identity: Identity,
        address: IpAddr,
        action: &'static str,
    ) -> Guard {
        let caller = Caller::new(identity.principal.clone(), address);
        let shared = Rc::new(Shared {
            security,
            caller: caller.with_roles(identity.roles.iter().cloned()),
            identity,
            decisions: Decisions::default(),
            seen_topics: SeenTopics::default(),
        });
        Guard { shared, action }
    }

    /// The node's security.
    pub fn security(&self) -> &Arc<Security> {
        &self.shared.security
    }

    /// How the caller has authenticated.
    pub fn identity(&self) -> &Identity {
        &self.shared.identity
    }

    /// The principal, roles and address that the ACLs are matched against.
    pub fn caller(&self) -> &Caller {
        &self.shared.caller
    }

    /// Whether the ACLs are consulted, if only to report denials.
    #[inline]
    pub fn checks_acls(&self) -> bool {
        self.security().authorizer.is_on()
    }

    /// Whether requests that the ACLs deny are refused.
    #[inline]
    pub fn enforces_acls(&self) -> bool {
        self.security().authorizer.enforces()
    }

    /// Fails if the caller may not do this. A denial is counted and logged.
    #[inline]
    pub fn require(&self, operation: Operation, resource: Resource<'_>) -> Result<(), Refusal> {
        if !self.checks_acls() {
            return Ok(());
        }
        let (operation, resource) = match (operation, resource.kind) {
            (Operation::Write, ResourceType::TransactionalId)
                if resource.name.starts_with(CONNECTOR_TRANSACTION_PREFIX) =>
            {
                (Operation::Alter, Resource::CLUSTER)
            }
            // Whoever writes a user's queries has them run with that user's rights.
            (Write | Create | Delete | Alter | AlterConfigs, ResourceType::Topic)
                if resource.name.starts_with(SQL_PREFIX)
                    && !resource
                        .name
                        .starts_with(&self.caller().principal.sql_prefix()) =>
            {
                (Operation::Alter, Resource::CLUSTER)
            }
            _ => (operation, resource),
        };
        if self.is_granted(operation, resource) {
            return Ok(());
        }
        (self.security().authorizer).deny(self.caller(), self.action, operation, resource)
    }

    /// Whether [`Guard::require`] would succeed. Nothing is counted, logged or cached.
    #[inline]
    pub fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let (security, caller) = (self.security(), self.caller());
        !self.enforces_acls()
            || (security.authorizer).grants(&security.access(), caller, operation, resource)
    }

    /// Like [`Guard::require`], but the operation `on_cluster` is enough too.
    pub fn require_unless(
        &self,
        on_cluster: Operation,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), Refusal> {
        match !self.checks_acls() || self.is_granted(on_cluster, Resource::CLUSTER) {
            true => Ok(()),
            false => self.require(operation, resource),
        }
    }

    /// [`Guard::require`] for a topic that a request gives by name, by id or by both. Returns the name that belongs to
    /// the id, if there is one. The error doesn't reveal whether a name exists, or which name an id has.
    pub fn require_topic(
        &self,
        operation: Operation,
        name: &str,
        id: TopicId,
    ) -> Result<Option<TopicName>, Refusal> {
        if id == TopicId::NONE || !name.is_empty() {
            self.require(operation, Resource::topic(name))?;
        }
        if id == TopicId::NONE {
            return Ok(None);
        }
        let known = (self.security().images.borrow().topic(id)).map(|it| it.name.clone());
        let known = known.filter(|known| name.is_empty() || known.as_str() == name);
        let known = known.ok_or(ErrorCode::UnknownTopicId)?;
        if name.is_empty() {
            self.require_unnamed(operation, known.as_str())?;
        }
        Ok(Some(known))
    }

    /// [`Guard::require`] for a topic whose name isn't in the request. Only the log has the name.
    pub fn require_unnamed(&self, operation: Operation, topic: &str) -> Result<(), Refusal> {
        let principal = &self.caller().principal;
        self.require(operation, Resource::topic(topic))
            .map_err(|refusal| Refusal::new(refusal.code, message::unnamed(principal, operation)))
    }

    /// For a producer without transactions, which gets an id if it may write any topic (KIP-679).
    pub fn require_idempotence(&self) -> Result<(), Refusal> {
        let may_write = || {
            let (access, policy) = (
                self.security().access(),
                self.security().authorizer.policy(),
            );
            access.may_any(policy, self.caller(), Operation::Write, ResourceType::Topic)
        };
        match !self.checks_acls() || may_write() {
            true => Ok(()),
            false => self.require(Operation::IdempotentWrite, Resource::CLUSTER),
        }
    }

    /// The caller for a group's coordinator. `None` if it may see all topics, since ACLs aren't enforced.
    pub fn viewer(&self) -> Option<Viewer> {
        let policy = &self.security().authorizer.policy;
        let viewer = || Viewer::new(policy.clone(), self.caller().clone());
        self.enforces_acls().then(viewer)
    }

    /// What the ACLs say, from the connection's cache if possible.
    fn is_granted(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let (security, decisions) = (self.security(), &self.shared.decisions);
        let image = security.images.borrow();
        let access = image.access();
        let decide = || (security.authorizer).grants(access, self.caller(), operation, resource);
        match resource.kind {
            ResourceType::Topic => decisions.get(access, operation, resource.name, decide),
            _ => decide(),
        }
    }

    /// [`Audit::begin_changes`](crate::audit::Audit::begin_changes) for this caller.
    pub fn begin_changes<'a, I>(&'a self, describe: impl FnOnce() -> I) -> PendingChanges<'a>
    where
        I: IntoIterator<Item = ChangeEvent> + 'a,
    {
        (self.security().audit).begin_changes(self.caller(), self.action, describe)
    }

    /// Records that the caller reads or writes this topic, and may do so.
    #[inline]
    pub fn audit_access(&self, operation: Operation, topic: &str) {
        if self.security().audit.is_on() {
            (self.shared.seen_topics).record(self.security(), self.caller(), operation, topic);
        }
    }
}
