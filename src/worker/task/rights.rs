//! The rights of a connector's user, checked by the same [`Guard`] as those of a client
//! (`docs/adr/0042-connector-rights.md`).

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

use klamm_api::Session;
use klamm_connect::{Error, Result};
use klamm_engine::metadata::MetadataImage;
use klamm_model::{Authentication, Caller, Operation, Principal, Resource, ResourceType};
use klamm_protocol::Encoding;
use klamm_security::authentication::{Identity, ListenerSettings};
use klamm_security::Guard;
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
    /// The roles that the user's token named.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    roles: Vec<Principal>,
    /// For a user with a password, the version of the metadata that created it. A later user of the same name has another.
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
    pub(crate) fn is(&self, caller: &Caller, broker: &Broker) -> bool {
        let created = || creation_of(&caller.principal, &broker.context.cluster.image());
        self.principal == caller.principal && (self.created.is_none() || self.created == created())
    }

    pub(crate) fn caller(&self) -> Caller {
        Caller::new(self.principal.clone(), self.address).with_roles(self.roles.iter().cloned())
    }

    fn identity(&self) -> Identity {
        let mut identity = Identity::from(self.principal.clone());
        identity.roles = self.roles.clone();
        identity
    }

    /// For calling the broker's handlers as this user.
    pub(super) fn session(&self, host: &Host, client_id: &str) -> Session {
        let listener = Arc::new(ListenerSettings {
            name: "connect",
            encoding: Encoding::MessagePack,
            authentication: Authentication::default(),
            plain_without_tls: false,
        });
        let mut session = Session::new(host.context(), listener, self.address, false, 0, 0);
        session.set_principal(self.identity());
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
    used: Mutex<BTreeSet<(Operation, ResourceType, String)>>,
}

impl Rights {
    pub fn new(host: &Host, owner: &Owner) -> Rights {
        Rights {
            host: host.clone(),
            owner: owner.clone(),
            used: Mutex::default(),
        }
    }

    fn guard(&self) -> Guard {
        let security = self.host.context().security.clone();
        Guard::new(security, self.owner.identity(), self.owner.address, ACTION)
    }

    fn used(&self) -> MutexGuard<'_, BTreeSet<(Operation, ResourceType, String)>> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fails if the user may not do this. A denial is counted, logged and audited.
    pub fn require(&self, operation: Operation, resource: Resource<'_>) -> Result<()> {
        let guard = self.guard();
        guard.require(operation, resource).map_err(Error::fatal)?;
        if guard.enforces_acls() {
            self.used()
                .insert((operation, resource.kind, resource.name.to_owned()));
        }
        Ok(())
    }

    /// Like [`Rights::require`], right before records are written or read. The audit records the access.
    pub fn access(&self, operation: Operation, topic: &str) -> Result<()> {
        let guard = self.guard();
        guard
            .require(operation, Resource::topic(topic))
            .map_err(Error::fatal)?;
        guard.audit_access(operation, topic);
        Ok(())
    }

    /// Whether a client of the user would find this topic in a listing.
    pub fn may_describe(&self, topic: &str) -> bool {
        self.guard()
            .allows(Operation::Describe, Resource::topic(topic))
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

    /// The ACLs of a deleted topic may be deleted too.
    fn check_used(&self, image: &MetadataImage) -> Result<()> {
        let (guard, mut used) = (self.guard(), self.used());
        used.retain(|(_, kind, name)| {
            *kind != ResourceType::Topic || image.topic_by_name(name).is_some()
        });
        used.iter().try_for_each(|(operation, kind, name)| {
            let resource = Resource { kind: *kind, name };
            guard.require(*operation, resource).map_err(Error::fatal)
        })
    }
}
