//! [`Query`]: a request to the registry with its caller, whose rights are checked at each decision.

use std::sync::{Arc, Once};

use super::{SharedState, audit};
use klamm_engine::access::{Access, Policy};
use klamm_model::{Authorization, Caller, Operation, Resource};
use klamm_registry::{Answer, ApiError, Decision, Denial, Registry, Request, Rights};
use klamm_security::Security;
use klamm_security::audit::PendingChanges;

/// For the log and the audit.
const ACTION: &str = "the schema registry";

/// A request may be decided several times, on later and later states.
pub struct Query {
    pub request: Request,
    caller: Caller,
    /// The same caller without the roles of its token, if it needs each right in that form too.
    without_token: Option<Caller>,
    security: Arc<Security>,
    /// A denial is logged and counted only once.
    reported: Once,
}

/// The ACLs as they are now, also in the mode `report`, in which the authorizer allows everything.
struct Acls<'a> {
    access: Arc<Access>,
    policy: &'a Policy,
    callers: [Option<&'a Caller>; 2],
}

impl Acls<'_> {
    fn denied_caller(&self, operation: Operation, resource: Resource<'_>) -> Option<&Caller> {
        let decide = |caller| self.access.decide(self.policy, caller, operation, resource);
        self.callers
            .into_iter()
            .flatten()
            .find(|it| !decide(it).is_allowed())
    }
}

impl Rights for Acls<'_> {
    fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.denied_caller(operation, resource).is_none()
    }
}

impl Query {
    pub fn new(request: Request, caller: Caller, security: Arc<Security>) -> Query {
        Query {
            request,
            caller,
            without_token: None,
            security,
            reported: Once::new(),
        }
    }

    /// For a caller that outlasts its token: the token's roles can deny it something, but allow it nothing.
    pub fn outlasting_token(self) -> Query {
        let without_token = Some(self.caller.clone().with_roles([]));
        Query {
            without_token,
            ..self
        }
    }

    /// Checks the rights and decides on the same state, so that no alias can change in between.
    pub fn decide(&self, registry: &Registry) -> Result<Decision, ApiError> {
        let Some(acls) = self.acls() else {
            return registry.decide(&self.request);
        };
        let allowed = registry.authorize(&self.request, &acls);
        if let Err(denial) = &allowed {
            self.reported.call_once(|| self.report(&acls, denial));
        }
        if self.security.authorizer.mode() == Authorization::Acls {
            allowed.map_err(|denial| denial.error)?;
        }
        self.decide_allowed(registry, &acls)
    }

    /// The same on a state that may be out of date. `None` instead of any error, and nothing is reported.
    pub fn try_decide(&self, registry: &Registry) -> Option<Decision> {
        let Some(acls) = self.acls() else {
            return registry.decide(&self.request).ok();
        };
        registry.authorize(&self.request, &acls).ok()?;
        self.decide_allowed(registry, &acls).ok()
    }

    /// For the audit, before the records of a decision with this answer are appended.
    pub fn begin_change(&self, state: &SharedState, answer: &Answer) -> PendingChanges<'_> {
        let describe = || [audit::describe(&state.read(), &self.request, answer)];
        (self.security.audit).begin_changes(&self.caller, ACTION, describe)
    }

    fn decide_allowed(&self, registry: &Registry, acls: &Acls<'_>) -> Result<Decision, ApiError> {
        match self.security.authorizer.mode() {
            Authorization::Acls => registry.decide_for(&self.request, acls),
            Authorization::Report | Authorization::Off => registry.decide(&self.request),
        }
    }

    /// `None` if authorization is off.
    fn acls(&self) -> Option<Acls<'_>> {
        let authorizer = &self.security.authorizer;
        (authorizer.mode() != Authorization::Off).then(|| Acls {
            access: self.security.access(),
            policy: authorizer.policy(),
            callers: [Some(&self.caller), self.without_token.as_ref()],
        })
    }

    fn report(&self, acls: &Acls<'_>, denial: &Denial) {
        match denial.missing() {
            // It isn't counted: `klamm acl suggest` would turn it into the right to read the topic's records.
            None | Some((Operation::Read, _)) => {
                log::debug!("{} lacks a right to read a schema", self.caller.principal);
                if let Some((operation, resource)) = denial.missing() {
                    let is_refused = self.security.authorizer.mode() == Authorization::Acls;
                    let audit = &self.security.audit;
                    audit.denial(&self.caller, ACTION, operation, resource, is_refused);
                }
            }
            Some((operation, resource)) => {
                let authorizer = &self.security.authorizer;
                let caller = acls
                    .denied_caller(operation, resource)
                    .unwrap_or(&self.caller);
                // The caller gets the denial's own message, which names nothing that is hidden from it.
                let _ = authorizer.require(&acls.access, caller, ACTION, operation, resource);
            }
        }
    }
}
