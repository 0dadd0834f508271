//! The rights of a connector's user, checked by the same [`Guard`] as those of a client
//! (`docs/internals/adr/0042-connector-rights.md`).
//!
//! A task outlasts the token with which its user has logged in, so the roles of that token give it no rights. ACLs that deny
//! something to those roles still apply. Hence each right is checked twice: with the roles, and without them.

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};

use klamm_api::Session;
use klamm_connect::{Error, Result};
use klamm_engine::metadata::MetadataImage;
use klamm_model::{
    Authentication, Caller, Operation, Principal, Refusal, Resource, ResourceType, lock,
};
use klamm_protocol::Encoding;
use klamm_security::Guard;
use klamm_security::authentication::{Identity, ListenerSettings};
use klamm_services::Broker;

use super::Host;

/// Stands for the request in the log and in the audit.
const ACTION: &str = "Connector";

/// The user who has configured a connector. It is stored with the config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// Who has authenticated.
    pub principal: Principal,
    /// Where the request came from, for ACLs with a host.
    address: IpAddr,
    /// The roles that the user's token named. They only restrict the tasks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    roles: Vec<Principal>,
    /// The version of the metadata that created the user, if it has a password. A later user of the same name has another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    created: Option<u64>,
}

impl Owner {
    /// The caller of a request to this broker.
    pub fn new(caller: &Caller, broker: &Broker) -> Owner {
        Owner {
            principal: caller.principal.clone(),
            address: caller.address,
            roles: caller.roles.to_vec(),
            created: creation_of(&caller.principal, &broker.context.cluster.image()),
        }
    }

    /// Whether the caller is this user, and not a later one of the same name.
    pub fn is(&self, caller: &Caller, broker: &Broker) -> bool {
        let created = || creation_of(&caller.principal, &broker.context.cluster.image());
        self.principal == caller.principal && (self.created.is_none() || self.created == created())
    }

    pub fn caller(&self) -> Caller {
        Caller::new(self.principal.clone(), self.address).with_roles(self.roles.iter().cloned())
    }

    /// A session in which the broker's handlers see this user, without the roles of its token.
    pub(super) fn session(&self, host: &Host, client_id: &str) -> Session {
        let listener = Arc::new(ListenerSettings {
            name: "connect",
            encoding: Encoding::MessagePack,
            authentication: Authentication::default(),
            plain_without_tls: false,
            users: Default::default(),
        });
        let mut session = Session::new(host.context(), listener, self.address, false, 0, 0);
        session.set_principal(Identity::from(self.principal.clone()));
        session.set_client_id(Some(client_id.to_owned()));
        session
    }
}

fn creation_of(principal: &Principal, image: &MetadataImage) -> Option<u64> {
    Some(image.access().user(principal.user_name()?)?.created)
}

/// Checks what a task does, and notices when its user loses a right that the task has used.
pub struct Rights {
    host: Host,
    owner: Owner,
    used: Mutex<HashSet<(Operation, ResourceType, String)>>,
}

impl Rights {
    pub fn new(host: &Host, owner: &Owner) -> Rights {
        Rights {
            host: host.clone(),
            owner: owner.clone(),
            used: Mutex::default(),
        }
    }

    fn guard(&self, token_roles: &[Principal]) -> Guard {
        let mut identity = Identity::from(self.owner.principal.clone());
        identity.roles = token_roles.to_vec();
        let security = self.host.context().security.clone();
        Guard::new(security, identity, self.owner.address, ACTION)
    }

    /// Succeeds if the check does both with the roles of the user's token and without them.
    fn check(&self, check: &dyn Fn(&Guard) -> Result<(), Refusal>) -> Result<()> {
        let roles = &self.owner.roles;
        check(&self.guard(roles)).map_err(Error::fatal)?;
        if roles.is_empty() {
            return Ok(());
        }
        let hint =
            "the roles of a token give connectors no rights, unlike those from `klamm role add`";
        check(&self.guard(&[])).map_err(|refusal| Error::fatal(refusal).context(hint))
    }

    /// Fails if the user may not do this. A denial is counted, logged and audited.
    pub fn require(&self, operation: Operation, resource: Resource<'_>) -> Result<()> {
        self.check(&|guard| guard.require(operation, resource))?;
        if self.guard(&[]).enforces_acls() {
            lock(&self.used).insert((operation, resource.kind, resource.name.to_owned()));
        }
        Ok(())
    }

    /// Fails if the user may not create this topic.
    pub fn require_creation(&self, topic: &str) -> Result<()> {
        let (create, topic) = (Operation::Create, Resource::topic(topic));
        self.check(&|guard| guard.require_unless(create, create, topic))
    }

    /// Like [`Rights::require`], right before records are written or read. The audit records the access.
    pub fn access(&self, operation: Operation, topic: &str) -> Result<()> {
        self.check(&|guard| guard.require(operation, Resource::topic(topic)))?;
        self.guard(&[]).audit_access(operation, topic);
        Ok(())
    }

    /// Whether the user would find this topic in a listing.
    pub fn may_describe(&self, topic: &str) -> bool {
        let allows = |roles| {
            self.guard(roles)
                .allows(Operation::Describe, Resource::topic(topic))
        };
        allows(&[]) && allows(&self.owner.roles)
    }

    /// Fails if the user was deleted. Afterwards this node knows all users, ACLs and topics that existed before the call.
    pub async fn check_user(&self) -> Result<()> {
        self.check_exists(&*self.host.current_image().await?)
    }

    fn check_exists(&self, image: &MetadataImage) -> Result<()> {
        let Owner {
            principal, created, ..
        } = &self.owner;
        match created.is_none() || *created == creation_of(principal, image) {
            true => Ok(()),
            false => Err(Error::fatal(format!(
                "the connector's user {principal} was deleted; submit its config again as another user"
            ))),
        }
    }

    /// Returns when the user is deleted, or has lost a right that [`Rights::require`] has granted.
    pub async fn revoked(&self) -> Error {
        let mut changes = self.host.image_changes();
        let mut image = self.host.image();
        loop {
            if let Err(error) = self
                .check_exists(&image)
                .and_then(|()| self.check_used(&image))
            {
                return error;
            }
            let checked = image.access().clone();
            while Arc::ptr_eq(&checked, image.access()) {
                image = changes.next().await;
            }
        }
    }

    /// Checks the rights that the task has used again. It skips deleted topics, whose ACLs may be deleted too.
    fn check_used(&self, image: &MetadataImage) -> Result<()> {
        let mut used = lock(&self.used);
        used.retain(|(_, kind, name)| {
            *kind != ResourceType::Topic || image.topic_by_name(name).is_some()
        });
        used.iter().try_for_each(|(operation, kind, name)| {
            let resource = Resource { kind: *kind, name };
            self.check(&|guard| guard.require(*operation, resource))
        })
    }
}
