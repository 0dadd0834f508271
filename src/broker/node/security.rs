//! Turns the config's keys about security into what listeners and requests use.

use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use actix::{Arbiter, ArbiterHandle};

use super::process::runtime;
use super::{NodeError, certificate, token_issuer};
use klamm_actors::service::Services;
use klamm_client::Security as ClientSecurity;
use klamm_config::{Config, ConfigError, TlsMode};
use klamm_engine::access::Policy;
use klamm_protocol::sasl::node::NodeKey;
use klamm_security::authentication::AuthenticationSettings;
use klamm_security::authorization::Authorizer;
use klamm_server::ListenerTls;
use klamm_storage::data_dir::DataDir;
use klamm_storage::fs::{RealFs, create_dir_durably};
use klamm_transport::ServerTls;

/// A node's security. It is checked before the data directory is opened, so that a mistake in it changes nothing.
pub struct Security {
    pub authentication: AuthenticationSettings,
    /// With the thread for handshakes. `None` if no listener has TLS.
    tls: Option<(Arc<ServerTls>, Arbiter)>,
}

impl Security {
    pub fn start(config: &Config, services: &Services) -> Result<Security, NodeError> {
        let authentication = authentication(config)?;
        let tls =
            certificate::start(config, services)?.map(|it| (it, Arbiter::with_tokio_rt(runtime)));
        Ok(Security {
            authentication,
            tls,
        })
    }

    /// The certificate, and the thread for handshakes.
    pub fn tls(&self) -> Option<(Arc<ServerTls>, ArbiterHandle)> {
        let (server, thread) = self.tls.as_ref()?;
        Some((server.clone(), thread.handle()))
    }

    pub fn listener_tls(&self, mode: TlsMode) -> Option<ListenerTls> {
        let (server, thread) = self.tls().filter(|_| mode != TlsMode::Off)?;
        Some(ListenerTls {
            server,
            is_required: mode == TlsMode::Required,
            thread,
        })
    }

    /// How this node connects to the native listeners of its cluster.
    pub fn own_client(&self, config: &Config) -> ClientSecurity {
        let key = self.authentication.node_key.clone();
        match config.listeners.native.tls {
            TlsMode::Off => ClientSecurity::of_node(key),
            mode => ClientSecurity::of_node_with_tls(key, mode == TlsMode::Required),
        }
    }
}

/// Fails for an invalid setting, and warns of risky ones.
pub fn authentication(config: &Config) -> Result<AuthenticationSettings, NodeError> {
    check_open_listeners(config)?;
    for name in config.plaintext_password_listeners() {
        log::warn!(
            "listener {name} accepts passwords without TLS (listeners.{name}.plain_without_tls): whoever can read \
                 its traffic can read them"
        );
    }
    let security = &config.security;
    let mapping_rules = security.principal_mapping_rules.parse();
    let mapping_rules = mapping_rules.map_err(|reason| ConfigError::Value {
        key: "security.principal_mapping_rules".into(),
        reason: format!("is invalid: {reason}"),
    })?;
    let secret = config.cluster.secret.as_ref();
    Ok(AuthenticationSettings {
        node_key: secret.map_or_else(NodeKey::random, |it| NodeKey::new(it.as_bytes())),
        mapping_rules,
        session_lifetime: Some(Duration::from_millis(security.session_lifetime_ms))
            .filter(|lifetime| !lifetime.is_zero()),
        accepts_tokens: config.has_token_listener(),
        issuer: token_issuer::of_config(&security.oauth)?,
    })
}

/// A broker that predates authentication still starts after its upgrade, since its config couldn't have the key. That
/// ends once it has any security, because an open listener is then probably an oversight.
fn check_open_listeners(config: &Config) -> Result<(), ConfigError> {
    config.check_open_listeners().or_else(|error| {
        if config.has_security()
            || !DataDir::predates_authentication(&RealFs, &config.node.data_dir)
        {
            return Err(error);
        }
        log::warn!(
            "{error}. This broker starts without it, since an earlier build has created its data \
             directory"
        );
        Ok(())
    })
}

pub fn authorizer(config: &Config) -> Authorizer {
    let security = &config.security;
    let policy = Policy {
        super_users: security.super_users.0.clone(),
        allow_everyone_if_no_acl_found: security.allow_everyone_if_no_acl_found,
    };
    Authorizer::new(security.authorization, policy)
}

/// Keeps the machine's other users out of a missing or empty data directory. One that has files keeps its permissions, since
/// backups or other programs may depend on them.
pub fn protect_new_data(dir: &Path) {
    // Opening the directory reports why it can't be created.
    let Ok(metadata) = create_dir_durably(&RealFs, dir).and_then(|()| dir.metadata()) else {
        return;
    };
    let mode = metadata.permissions().mode();
    if mode & 0o007 == 0 {
        return;
    }
    let is_empty =
        (dir.read_dir()).is_ok_and(|it| it.flatten().all(|it| it.file_name() == "lost+found"));
    if !is_empty || set_permissions(dir, Permissions::from_mode(mode & !0o077)).is_err() {
        log::warn!(
            "{} is open to other users of this machine; chmod 700 closes it",
            dir.display()
        );
    }
}

/// Keeps the machine's other users out of the metadata, which contain the verifiers of passwords.
pub fn protect_metadata(dir: &Path) {
    if let Err(error) = set_permissions(dir, Permissions::from_mode(0o700)) {
        log::warn!("can't restrict {} to its owner: {error}", dir.display());
    }
}
