//! Who a caller is ([`authentication`]), what it may do ([`authorization`]), what it has done ([`audit`]), and how fast
//! it may do it ([`quotas`]).
//!
//! A node has one [`Security`], which all its listeners and services share. Requests are checked and audited through the
//! [`Guard`] of their caller.

pub mod audit;
pub mod authentication;
pub mod authorization;
mod guard;
pub mod quotas;

use std::io;
use std::sync::Arc;

use tokio::sync::watch;

use klamm_engine::access::Access;
use klamm_engine::metadata::MetadataImage;
use klamm_model::ClusterId;

pub use guard::{CONNECTOR_TRANSACTION_PREFIX, Guard};

use audit::Audit;
use authentication::{AuthenticationSettings, Authenticator};
use authorization::Authorizer;
use quotas::QuotaBuckets;

/// The security of a node.
pub struct Security {
    /// Finds out who a caller is.
    pub authenticator: Authenticator,
    /// Decides what a caller may do.
    pub authorizer: Authorizer,
    /// Records what callers do.
    pub audit: Audit,
    /// How much of their quotas the clients have used.
    pub quotas: Arc<QuotaBuckets>,
    images: watch::Receiver<Arc<MetadataImage>>,
}

impl Security {
    /// Users, ACLs and quotas come from `images`. The caller must run [`Authenticator::follow_metadata`] and
    /// [`Authenticator::follow_issuer`].
    pub fn start(
        authentication: AuthenticationSettings,
        authorizer: Authorizer,
        audit: Audit,
        cluster_id: ClusterId,
        images: watch::Receiver<Arc<MetadataImage>>,
    ) -> io::Result<Security> {
        Ok(Security {
            authenticator: Authenticator::start(authentication, cluster_id, images.clone())?,
            authorizer: authorizer.with_audit(audit.clone()),
            audit,
            quotas: Arc::default(),
            images,
        })
    }

    /// The current users, roles and ACLs.
    pub fn access(&self) -> Arc<Access> {
        self.images.borrow().access().clone()
    }
}
