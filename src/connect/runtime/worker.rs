//! [`Worker`]: what the REST API and the supervisors of one node share.

use std::num::NonZeroU64;
use std::sync::Arc;

use tokio::runtime::Handle;

use crate::config::{ConnectorConfig, Plugins};
use crate::sandbox;
use crate::secrets::{Passwords, Providers, Redactor};
use crate::state::Membership;
use crate::store::{Store, StoreError};
use crate::supervision::LocalTasks;
use crate::task::Host;
use klamm_connect::{Config, ConfigError, Error, Sandbox};
use klamm_model::{CONNECT_OFFSETS_TOPIC, Incarnation};
use klamm_services::Broker;

/// The parsed `[connect]` of the node's config.
pub struct NodeSettings {
    pub plugins: Plugins,
    providers: Providers,
    sandbox: Sandbox,
    paced_bytes_per_second: Option<NonZeroU64>,
}

impl NodeSettings {
    pub fn new(config: &klamm_config::Config) -> Result<NodeSettings, klamm_config::ConfigError> {
        let (sandbox, providers) = sandbox::from_config(config)?;
        let plugins =
            Plugins::new(config.connect.default_entries().collect()).map_err(|errors| {
                klamm_config::ConfigError::value(
                    "connect.defaults",
                    format!("is invalid: {}", Error::from(errors)),
                )
            })?;
        Ok(NodeSettings {
            plugins,
            providers,
            sandbox,
            paced_bytes_per_second: NonZeroU64::new(config.connect.paced_bytes_per_second),
        })
    }
}

pub struct Worker {
    pub host: Host,
    pub settings: Arc<NodeSettings>,
    pub store: Store,
    pub tasks: LocalTasks,
    incarnation: Incarnation,
}

impl Worker {
    /// To be called on the thread of the services, when the broker is registered.
    pub fn new(broker: &Broker, settings: Arc<NodeSettings>) -> Worker {
        let cluster = &broker.context.cluster;
        let incarnation = cluster
            .image()
            .broker(cluster.node)
            .map(|it| it.incarnation);
        Worker {
            host: Host {
                broker: broker.clone(),
                sandbox: settings.sandbox.clone(),
                paced_bytes_per_second: settings.paced_bytes_per_second,
                runtime: Handle::current(),
            },
            settings,
            store: Store::new(broker),
            tasks: LocalTasks::default(),
            // A broker that isn't registered is never active, so its incarnation doesn't matter.
            incarnation: incarnation.unwrap_or_else(Incarnation::random),
        }
    }

    pub fn membership(&self) -> Membership {
        let cluster = &self.host.context().cluster;
        let image = cluster.image();
        let active = image.brokers().filter(|broker| image.is_active(broker.id));
        Membership {
            me: cluster.node,
            incarnation: self.incarnation,
            version: image.version(),
            active: active
                .map(|broker| (broker.id, broker.incarnation))
                .collect(),
        }
    }

    pub fn passwords(&self, config: &Config) -> Passwords {
        Passwords(self.settings.plugins.keys(config))
    }

    /// The config as users may see it.
    pub fn shown(&self, config: &Config) -> Config {
        self.passwords(config).hide(config)
    }

    /// Resolves the placeholders of a config and parses it, which blocks on files. The errors contain no secret, and the
    /// redactor removes them from later ones.
    pub fn parse(&self, config: &Config) -> Result<(ConnectorConfig, Redactor), Vec<ConfigError>> {
        let (resolved, mut secrets) = self.settings.providers.resolve(config)?;
        secrets.extend(self.passwords(&resolved).values(&resolved));
        let redactor = Redactor::new(secrets, &self.shown(config));
        match self.settings.plugins.parse(&resolved) {
            Ok(parsed) => Ok((parsed, redactor)),
            Err(errors) => Err(redactor.config_errors(errors)),
        }
    }

    /// Creates the topic for the offsets of sources unless it exists.
    pub async fn create_offsets_topic(&self) -> Result<(), StoreError> {
        let created = self
            .host
            .context()
            .ensure_internal_topic(CONNECT_OFFSETS_TOPIC)
            .await;
        created.map_err(|refusal| {
            StoreError::Unavailable(format!("can't create {CONNECT_OFFSETS_TOPIC}: {refusal}"))
        })
    }
}
